//! Reports a shared view that fails, and refuses the joins that would wait for it in vain.

use tokio::time::Instant;

use super::view_health::{Failure, Restore, ViewHealth};
use crate::{
    health::{HealthProblem, ProblemGuard, ProblemKind},
    model::RoomKind,
    room::{
        JoinError, Player, RoomError, Way,
        actor::{SeatEntry, game::Game},
        core::RoomCore,
    },
};

#[derive(Default)]
pub(crate) struct FailingView {
    pub(crate) health: ViewHealth,
    /// Lists the view in the server's status until it is dropped.
    problem: Option<ProblemGuard>,
}

impl FailingView {
    /// Call once the saved players are in the room.
    pub(crate) fn restored(&mut self, core: &RoomCore) {
        let restore = Restore { has_players: core.player_count() > 0, awaits_tick: core.config.tick_rate > 0 };
        self.health = ViewHealth::restored(restore);
    }

    /// Takes the outcome of showing the state.
    pub(crate) fn note(&mut self, game: &Game, shown: &Result<(), RoomError>) {
        let Some(error) = shown.as_ref().err().filter(|_| game.context.has_failed_shared_view) else {
            self.health = ViewHealth::default();
            self.problem = None;
            return;
        };
        let core = &game.core;
        let failure = Failure {
            has_connected_player: core.players().iter().any(Player::connected),
            is_public: core.saved_type.kind() == RoomKind::Ordinary && !core.is_private,
        };
        if !self.health.failed(failure, Instant::now()) {
            self.problem = None;
        } else if self.problem.is_none() {
            self.problem = Some(game.env.host.health.report(HealthProblem {
                kind: ProblemKind::FailingView,
                room_id: Some(core.room_id.clone()),
                message: format!("its players get no state since its restore, so fix the view or roll back: {error}"),
            }));
        }
    }

    /// Returns the answer to a new player who would get no state. A join by type then tries another room.
    pub(crate) fn refusal(&self, core: &RoomCore, entry: &SeatEntry, way: Way) -> Option<JoinError> {
        let is_new = way == Way::Join && entry.seat_id.team().is_none();
        (is_new && self.health.refuses_joins(Instant::now())).then(|| JoinError::Refused {
            room_id: core.room_id.clone(),
            reason: "the room cannot show its state: see the server's log".to_owned(),
        })
    }
}
