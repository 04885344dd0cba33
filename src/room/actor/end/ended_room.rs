//! Calls the closures of `wait_for` after the room has ended on this server, so that retries go on.
//!
//! The room's players, name and place on the server are already free.

use std::sync::Arc;

use tokio::sync::mpsc::UnboundedReceiver;

use crate::{
    room::{
        Effect, Ended,
        actor::{
            Game, HookOf, RoomActor, RunningWork, WorkOutput,
            gate::{requests::ask_in_background, room_messages::RoomMessages},
            guard_call,
            hooks::running_work::work_expired,
        },
    },
    util::{log_limit::log_limited, task::spawn},
};

pub(crate) struct EndedRoom {
    game: Game,
    effects: UnboundedReceiver<Effect>,
    work: RunningWork,
    room_messages: RoomMessages,
    /// Whether the registry has removed the room. Otherwise the room continues from its snapshot, without the changes
    /// that closures make here.
    is_removed: bool,
}

impl RoomActor {
    /// Keeps what the remaining closures need. Returns `None` if there are none, or if this server has lost the room.
    pub(super) fn into_ended(mut self, ended: &Ended) -> Option<Box<EndedRoom>> {
        if self.work.of_hooks.is_empty() || matches!(ended, Ended::Lost(_)) {
            return None;
        }
        // A closure may hold a `Player` whose connection is in another room by now.
        self.core().outbox.close();
        while self.receivers.effects.try_recv().is_ok() {}
        Some(Box::new(EndedRoom {
            is_removed: matches!(ended, Ended::Disposed(_)) && !self.gate.is_holding(),
            game: self.game,
            effects: self.receivers.effects,
            work: self.work.of_hooks,
            room_messages: self.gate.room_messages,
        }))
    }
}

impl EndedRoom {
    /// Returns when all work is finished or given up.
    pub(crate) async fn finish_work(&mut self) {
        while let Some(output) = self.work.next().await {
            tokio::select! {
                biased;
                () = work_expired(&self.game.env, &self.game.core) => return,
                () = self.game.env.host.lease.renewed() => {}
            }
            self.call_closure(*output);
        }
    }

    fn call_closure(&mut self, WorkOutput { outcome, mut progress }: WorkOutput) {
        let core = Arc::clone(&self.game.core);
        let hook = HookOf(&core.room_type, "on_work_done");
        self.game.context.blame.set_cause(progress.cause.take());
        let called = outcome
            .and_then(|output| guard_call(hook, || self.game.room.on_work_done(&mut self.game.context, output))?);
        _ = self.game.context.blame.hook_ended(hook.1, &called);
        let effects = std::iter::from_fn(|| self.effects.try_recv().ok()).collect();
        match called {
            Ok(()) => {
                progress.finish();
                self.apply(effects);
            }
            Err(error) => log_limited!(error, room = %core.room_id, %error, "work has failed after its room had ended"),
        }
    }

    fn apply(&mut self, effects: Vec<Effect>) {
        let core = &self.game.core;
        for effect in Effect::after_end(effects, self.is_removed) {
            match effect {
                Effect::Work(work) => self.work.start(work),
                Effect::SendToRoom(message) => self.room_messages.send(vec![message], &core.effects),
                Effect::Request(open) => {
                    open.release();
                    let asking = ask_in_background(&self.game.env, core, &open);
                    // Keep `open` until the answer, because a player's leave may wait for it.
                    spawn(async move { drop((asking.await, open)) });
                }
                Effect::Answer(answer) => self.game.env.calls.peers.answer(answer),
                _ => {}
            }
        }
    }
}
