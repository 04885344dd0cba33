//! Decides what follows from a shared view that fails, and reports it.
//!
//! A healthy view may fail for a while: in an empty room, before the first tick, or until a second player has joined.
//!
//! | the view has failed | result |
//! |---|---|
//! | ever since the room's restore, and a player is connected | a problem in the status |
//! | the same, in a public room that was restored with players | new players are refused |
//! | for [`NEWCOMER_WAIT`] after a join, always with a player connected, in a public room | new players are refused |

use std::time::Duration;

use tokio::time::Instant;

use crate::{
    health::{HealthProblem, ProblemGuard, ProblemKind},
    model::RoomKind,
    room::{
        JoinError, Player, RoomCore, RoomError, Way,
        actor::{Game, SeatEntry},
    },
};

/// How long the clients wait for their first state.
const NEWCOMER_WAIT: Duration = Duration::from_secs(10);

/// What has happened since the view last worked.
#[derive(Debug, Default)]
pub(crate) struct ViewHealth {
    restore: Option<Restore>,
    first_join: Option<Instant>,
    refuses_from: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Restore {
    pub(crate) has_players: bool,
    pub(super) awaits_tick: bool,
}

/// The room at the time of a failure.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Failure {
    pub(super) has_connected_player: bool,
    /// Whether a join by type can lead here, and would then go on to another room.
    pub(super) is_public: bool,
}

impl ViewHealth {
    pub(crate) fn restored(restore: Restore) -> Self {
        Self { restore: Some(restore), ..Self::default() }
    }

    pub(crate) fn ticked(&mut self) {
        if let Some(restore) = &mut self.restore {
            restore.awaits_tick = false;
        }
    }

    pub(crate) fn joined(&mut self, now: Instant) {
        self.first_join.get_or_insert(now);
    }

    /// Returns whether the failure is a problem for the status.
    pub(crate) fn failed(&mut self, failure: Failure, now: Instant) -> bool {
        // A view may need players, so its failure in an empty room proves nothing.
        if !failure.has_connected_player && !self.refuses_joins(now) {
            self.first_join = None;
            self.refuses_from = None;
            return false;
        }
        let restore = self.restore.filter(|restore| !restore.awaits_tick && failure.has_connected_player);
        // The next player may be the one that the view needs, so refuse only those who can play elsewhere.
        if failure.is_public {
            let at_once = restore.filter(|restore| restore.has_players).map(|_| now);
            let after_wait = self.first_join.map(|joined| joined + NEWCOMER_WAIT);
            self.refuses_from = [self.refuses_from, at_once, after_wait].into_iter().flatten().min();
        }
        restore.is_some()
    }

    pub(super) fn refuses_joins(&self, now: Instant) -> bool {
        self.refuses_from.is_some_and(|from| from <= now)
    }
}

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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Debug, Clone, Copy, PartialEq)]
    enum Event {
        Works,
        Fails { has_connected_player: bool },
        Tick,
        Join,
        Seconds(u64),
    }

    fn event() -> impl Strategy<Value = Event> {
        prop_oneof![
            1 => Just(Event::Works),
            6 => any::<bool>().prop_map(|has_connected_player| Event::Fails { has_connected_player }),
            2 => Just(Event::Tick),
            2 => Just(Event::Join),
            4 => (1..8_u64).prop_map(Event::Seconds),
        ]
    }

    /// Whether the view has failed after a join that is 10 s old.
    fn has_failed_a_newcomer(events: &[Event]) -> bool {
        let after_join = || events.iter().skip_while(|event| **event != Event::Join);
        let seconds: u64 = after_join().map(|event| if let Event::Seconds(time) = event { *time } else { 0 }).sum();
        seconds >= 10 && after_join().any(|event| matches!(event, Event::Fails { .. }))
    }

    proptest! {
        #[test]
        fn joins_are_refused_exactly_while_a_public_view_is_proven_broken(
            restore in proptest::option::of(any::<(bool, bool)>()),
            is_public: bool,
            events in proptest::collection::vec(event(), 0..30),
        ) {
            let restore = restore.map(|(has_players, awaits_tick)| Restore { has_players, awaits_tick });
            let mut health = restore.map_or_default(ViewHealth::restored);
            let mut now = Instant::now();
            let mut is_problem = false;
            let mut evidence = Vec::new();
            let mut has_failed_restore = false;
            for (count, event) in events.iter().enumerate() {
                let past = &events[..count];
                let untried = restore.filter(|restore| {
                    !past.contains(&Event::Works) && (!restore.awaits_tick || past.contains(&Event::Tick))
                });
                let keeps_refusing = is_public && (has_failed_restore || has_failed_a_newcomer(&evidence));
                evidence.push(*event);
                match *event {
                    Event::Works => health = ViewHealth::default(),
                    Event::Tick => health.ticked(),
                    Event::Join => health.joined(now),
                    Event::Seconds(seconds) => now += Duration::from_secs(seconds),
                    Event::Fails { has_connected_player } => {
                        is_problem = health.failed(Failure { has_connected_player, is_public }, now);
                        prop_assert_eq!(is_problem, untried.is_some() && has_connected_player);
                    }
                }
                has_failed_restore |= std::mem::take(&mut is_problem) && restore.is_some_and(|it| it.has_players);
                if *event == Event::Works || (!keeps_refusing && *event == Event::Fails { has_connected_player: false }) {
                    evidence.clear();
                    has_failed_restore = false;
                }
                let is_broken = has_failed_restore || has_failed_a_newcomer(&evidence);
                prop_assert_eq!(health.refuses_joins(now), is_public && is_broken);
            }
        }
    }
}
