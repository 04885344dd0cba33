//! Reports a shared view that fails, and refuses the joins that would wait for it in vain.

use tokio::time::Instant;

use super::view_health::{Failure, Restore, ViewHealth};
use crate::{
    health::{HealthProblem, ProblemKind},
    model::RoomKind,
    room::{
        JoinError, Player, RoomError, Way,
        actor::{RoomActor, SeatEntry},
    },
};

impl RoomActor {
    /// Call once the saved players are in the room.
    pub(in crate::room::actor) fn expect_view_after_restore(&mut self) {
        let core = self.core();
        let restore = Restore { has_players: core.player_count() > 0, awaits_tick: core.config.tick_rate > 0 };
        self.view_health = ViewHealth::restored(restore);
    }

    /// Takes the outcome of showing the state.
    pub(super) fn note_view(&mut self, shown: &Result<(), RoomError>) {
        let Some(error) = shown.as_ref().err().filter(|_| self.context.has_failed_shared_view) else {
            self.view_health = ViewHealth::default();
            self.view_problem = None;
            return;
        };
        let core = self.handle.core();
        let failure = Failure {
            has_connected_player: core.players().iter().any(Player::connected),
            is_public: core.saved_type.kind() == RoomKind::Ordinary && !core.is_private,
        };
        if !self.view_health.failed(failure, Instant::now()) {
            self.view_problem = None;
        } else if self.view_problem.is_none() {
            self.view_problem = Some(self.env.host.health.report(HealthProblem {
                kind: ProblemKind::FailingView,
                room_id: Some(core.room_id.clone()),
                message: format!("its players get no state since its restore, so fix the view or roll back: {error}"),
            }));
        }
    }

    /// Returns the answer to a new player who would get no state. A join by type then tries another room.
    pub(in crate::room::actor) fn refusal_for_view(&self, entry: &SeatEntry, way: Way) -> Option<JoinError> {
        let is_new = way == Way::Join && entry.seat_id.team().is_none();
        (is_new && self.view_health.refuses_joins(Instant::now())).then(|| JoinError::Refused {
            room_id: self.core().room_id.clone(),
            reason: "the room cannot show its state: see the server's log".to_owned(),
        })
    }
}
