//! Repeats a server's panic in a [`TestRoom`].

use std::fmt::Display;

use serde::Deserialize;

use super::{room::now, seen::Seen};
use crate::{
    game::{Room, TestRoom, input},
    model::{KeptLogin, PlayerSnapshot},
    protocol::lenient,
    room::{HookInput, PanickedCall, Player, RoomHooks, Step},
};

impl<R: Room> TestRoom<R> {
    /// Calls the hook of a [panic's report](crate::guide::runbook#a-hook-panics) again, with the same player and
    /// input: `TestRoom::<Arena>::from_saved(report).repeat_panic(report)`. `report` is a `Value` or JSON text.
    ///
    /// # Panics
    /// If the bug is still there, or the report has no input.
    pub fn repeat_panic(&mut self, report: impl Display) {
        let report = lenient::parse(report.to_string().as_bytes()).unwrap_or_default();
        let PanickedCall { input, message_type, player, login, .. } = PanickedCall::deserialize(&report["panic"])
            .unwrap_or_else(|error| panic!("this is not the report of a panic: {error}"));
        let kind = message_type.unwrap_or_default();
        let player = player.map(|player| self.sender(player, login));
        let read = |data| input::read::<R::Input>(&kind, data).unwrap_or_else(|error| panic!("{error}"));
        match (input, player) {
            (Some(HookInput::Join { admission }), Some(player)) => {
                player.set_admission(Some(admission));
                _ = self.call(|hosted, ctx| now(hosted.on_join(ctx, &player)));
            }
            (Some(HookInput::Leave { reason }), Some(player)) => self.call(|_, _| player.leave(&reason)),
            (Some(HookInput::Disconnect), Some(player)) => self.disconnect(player.id()),
            (Some(HookInput::Reconnect), Some(player)) => self.reconnect(player.id()),
            (Some(HookInput::Message(data)), Some(player)) => self.say(player.id(), read(data)),
            // The state lists the request as open, so `request` could take it for a duplicate.
            (Some(HookInput::Request(data)), Some(player)) => {
                _ = self.call(|hosted, ctx| hosted.room.on_request(ctx, &player, read(data)));
            }
            (Some(HookInput::Step { input, seen }), Some(player)) => {
                _ = self.call(|hosted, ctx| hosted.room.on_step(ctx, &player, Step::new(input, seen)));
            }
            (Some(HookInput::MissedStep), Some(player)) => {
                self.call(|hosted, ctx| hosted.room.on_missed_step(ctx, &player));
            }
            (Some(HookInput::RemoteMessage(data)), _) => {
                self.call(|hosted, ctx| hosted.room.on_remote_message(ctx, &kind, data));
            }
            (Some(HookInput::RemoteRequest(data)), _) => _ = self.remote_request(&kind, data),
            (Some(HookInput::Tick { dt }), _) => self.call(|hosted, ctx| hosted.room.on_tick(ctx, dt)),
            (Some(HookInput::Timer { name, data }), _) => {
                self.call(|hosted, ctx| hosted.room.on_timer(ctx, &name, data));
            }
            _ => panic!("the report has no input: call the hook yourself"),
        }
    }

    /// Returns the player who caused the panic. One who was joining or leaving is not in the saved state.
    fn sender(&mut self, PlayerSnapshot { id, seat_id, data }: PlayerSnapshot, login: KeptLogin) -> Player {
        let player = self.context().player(&id).unwrap_or_else(|| {
            let (player, queue) = self.stage.enter(id.clone(), data, seat_id.team());
            self.players.insert(id, Seen::new(queue));
            player
        });
        player.set_login(login);
        player
    }
}
