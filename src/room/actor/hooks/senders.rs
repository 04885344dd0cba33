//! Attributes each hook to a sender, and charges that sender for a panic.

use serde_json::json;
use tokio::time::Instant;

use super::hook::Hook;
use crate::{
    calls::reserved::REMOTE_REQUEST,
    protocol::message::{ERROR, REQUEST},
    room::{
        Player, RoomError,
        actor::Game,
        faults::{
            blame::Origin,
            panic_history::{Input, JOIN, Refusal, Sender, Verdict},
        },
    },
    util::log_limit::log_limited,
};

impl Game {
    /// Records the hook's cause. If the hook must not run, returns the result that replaces it.
    pub(crate) fn screen(&mut self, hook: &Hook<'_>) -> Option<Result<(), RoomError>> {
        let blame = &mut self.context.blame;
        match hook {
            // Requests are screened after the check for duplicates. Work and errors keep the cause that they have.
            Hook::Message(_, REQUEST, _)
            | Hook::RemoteMessage(REMOTE_REQUEST, ..)
            | Hook::WorkDone(_)
            | Hook::Error(_) => None,
            Hook::Join(player) | Hook::Watch(player) => {
                let input = || Input::new(JOIN, player.data());
                blame.screen(Origin::Player(Player::clone(player)), "", Refusal::Everything, &input).err().map(Err)
            }
            Hook::Message(player, kind, data) => {
                let refusal = blame.admit(player, kind, data).err()?;
                player.send(ERROR, &json!({ "message": refusal.to_string() }));
                Some(Ok(()))
            }
            Hook::RemoteMessage(kind, data, _) => {
                blame.admit_remote(Sender::Unknown, kind, data).err()?;
                log_limited!(warn, room = %self.core.room_id, message_type = kind, "a remote message was dropped: such messages have made the room panic");
                Some(Ok(()))
            }
            Hook::Reconnected(player) => self.skips(player, "on_reconnect").then_some(Ok(())),
            Hook::Disconnected(player) => self.skips(player, "on_disconnect").then_some(Ok(())),
            Hook::Leave(player, _) => {
                if self.skips(player, "on_leave") {
                    self.context.forget_player(player.id());
                    return Some(Ok(()));
                }
                self.context.blame.delay_leave(player);
                None
            }
            Hook::Create(_) | Hook::Restore(_) | Hook::Tick(_) | Hook::Timer(..) | Hook::Dispose => {
                blame.set_cause(None);
                None
            }
        }
    }

    /// Charges the panic to its cause. Returns `None` if the room must be parked.
    pub(crate) fn charge_panic(&self, retry: Option<(u64, Instant)>) -> Option<Verdict> {
        let room = &self.core.room_id;
        let retry = retry.filter(|(version, _)| self.context.saves.stored_version() == Some(*version));
        let retried_for = retry.map(|(_, restarted_at)| restarted_at.elapsed());
        let (verdict, charged) =
            self.env.restarts.admit(self.core.room_epoch(), &self.core.players(), &self.context.blame, retried_for)?;
        if verdict.is_spoiled {
            log_limited!(warn, %room, "a room keeps panicking with the state of its copy: it returns to its snapshot");
        } else if let Some((sender, refusal)) = charged {
            log_limited!(warn, %room, %sender, refused = ?refusal, "a panic is charged to its sender");
        }
        Some(verdict)
    }

    /// Whether to skip the hook of an event that cannot be refused, because that hook keeps panicking for this player.
    fn skips(&mut self, player: &Player, hook: &'static str) -> bool {
        let input = || Input::new(hook, player.id());
        let is_refused =
            self.context.blame.screen(Origin::Player(player.clone()), "", Refusal::SameInput, &input).is_err();
        if is_refused {
            log_limited!(warn, room = %self.core.room_id, player = %player.id(), hook, "a hook is skipped: it has panicked for this player");
        }
        is_refused
    }
}
