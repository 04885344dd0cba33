//! Attributes each hook to a sender, and charges that sender for a panic.

use std::{sync::Arc, time::Duration};

use serde_json::json;
use tokio::time::{sleep, timeout};

use super::{Hook, RoomActor};
use crate::{
    protocol::message::{ERROR, REQUEST},
    room::{
        Player, RoomError,
        blame::Origin,
        panic_history::{Charge, Input, PERIOD, Refusal, Sender},
        requests::REMOTE_REQUEST,
        services::health::{HealthProblem, ProblemKind},
    },
    util::{log_limit::log_limited, task::spawn},
};

const JOIN: &str = "on_join";

impl RoomActor {
    /// Records the hook's cause. If the hook must not run, returns the result that replaces it.
    pub(super) fn screen(&mut self, hook: &Hook<'_>) -> Option<Result<(), RoomError>> {
        let blame = &mut self.context.blame;
        match hook {
            // Requests are screened after the check for duplicates. Work and errors keep the cause that they have.
            Hook::Message(_, REQUEST, _)
            | Hook::RemoteMessage(REMOTE_REQUEST, ..)
            | Hook::WorkDone(_)
            | Hook::Error(_) => None,
            Hook::Join(player) => {
                let input = || Input::new(JOIN, player.data());
                blame.screen(Origin::Player(Player::clone(player)), Refusal::Everything, &input).err().map(Err)
            }
            Hook::Message(player, kind, data) => {
                let refusal = blame.admit(player, kind, data).err()?;
                player.send(ERROR, &json!({ "message": refusal.to_string() }));
                Some(Ok(()))
            }
            Hook::RemoteMessage(kind, data, _) => {
                blame.admit_remote(Sender::Unknown, kind, data).err()?;
                log_limited!(warn, room = %self.core().room_id, message_type = kind, "a remote message was dropped: such messages have made the room panic");
                Some(Ok(()))
            }
            Hook::Reconnected(player) => self.skips(player, "on_reconnect").then_some(Ok(())),
            Hook::Disconnected(player) => self.skips(player, "on_disconnect").then_some(Ok(())),
            Hook::Leave(player, _) => self.skips(player, "on_leave").then(|| {
                self.context.forget_player(player.id());
                Ok(())
            }),
            Hook::Create(_) | Hook::Restore(_) | Hook::Tick(_) | Hook::Timer(..) | Hook::Dispose => {
                blame.set_cause(None);
                None
            }
        }
    }

    /// Charges the panic to its cause. Returns the delay of the restart, or `None` if the room must be parked.
    pub(super) fn charge_panic(&self) -> Option<Duration> {
        let room = &self.core().room_id;
        let Charge { sender, input, refusal, pause, .. } =
            self.services.restarts.admit(room, &self.core().players(), &self.context.blame)?;
        if let Some(sender) = sender {
            log_limited!(warn, %room, %sender, refused = ?refusal, "a panic is charged to its sender");
            let is_join = input.is_some_and(|input| input.is_of_kind(JOIN));
            let is_group = matches!(sender, Sender::Newcomers | Sender::Programs | Sender::Unknown);
            if is_group && refusal >= if is_join { Refusal::SameInput } else { Refusal::SameType } {
                self.report_refused_group(&sender);
            }
        }
        Some(pause)
    }

    /// Whether to skip the hook of an event that cannot be refused, because that hook keeps panicking for this player.
    fn skips(&mut self, player: &Player, hook: &'static str) -> bool {
        let input = || Input::new(hook, player.id());
        let is_refused = self.context.blame.screen(Origin::Player(player.clone()), Refusal::SameInput, &input).is_err();
        if is_refused {
            log_limited!(warn, room = %self.core().room_id, player = %player.id(), hook, "a hook is skipped: it has panicked for this player");
        }
        is_refused
    }

    /// Lists a refusal that can hit innocent senders as a health problem, for as long as it lasts.
    fn report_refused_group(&self, group: &Sender) {
        let problem = self.services.health.report(HealthProblem {
            kind: ProblemKind::RefusedSenders,
            room_id: Some(self.core().room_id.clone()),
            message: format!("the room refuses inputs of {group} for ten minutes: fix the panic that the log shows"),
        });
        let (services, room_id) = (Arc::downgrade(&self.services), self.core().room_id.clone());
        spawn(async move {
            let forgotten = async {
                while services.upgrade().is_some_and(|services| services.restarts.history(&room_id).is_some()) {
                    sleep(Duration::from_secs(1)).await;
                }
            };
            _ = timeout(PERIOD, forgotten).await;
            drop(problem);
        });
    }
}
