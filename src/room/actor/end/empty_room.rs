//! Decides when an empty room checks whether it may end or fall asleep. Time is passed in.

use std::time::Duration;

use tokio::time::Instant;

use crate::{host::LeaseDeadline, room::actor::Countdown};

/// The minimum time that a woken room stays awake, and the interval for checking whether it is idle.
pub(crate) const LINGER: Duration = Duration::from_millis(500);

/// What a room does once it has no players.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WhenEmpty {
    End,
    Stay,
    /// Falls asleep after this time.
    Sleep(Duration),
}

impl WhenEmpty {
    pub(crate) fn new(auto_dispose: bool, sleep_after: Option<Duration>) -> Self {
        sleep_after.map_or(if auto_dispose { Self::End } else { Self::Stay }, Self::Sleep)
    }
}

/// The policy and the timers of a room without players.
#[derive(Debug)]
pub(crate) struct EmptyRoom {
    policy: WhenEmpty,
    /// Keeps the room without a time limit.
    awaits_first_player: bool,
    /// Keeps a restored or private room for some time, so that its players can arrive.
    wait: Option<Countdown>,
    /// When to check in the registry whether every seat is free.
    vacancy_check: Option<Instant>,
    /// When the room may fall asleep.
    sleep_check: Option<Instant>,
}

impl EmptyRoom {
    pub(crate) fn new(policy: WhenEmpty) -> Self {
        Self { policy, awaits_first_player: false, wait: None, vacancy_check: None, sleep_check: None }
    }

    pub(crate) fn policy(&self) -> WhenEmpty {
        self.policy
    }

    /// Starts and cancels timers. Call before each iteration of the room's loop.
    pub(crate) fn plan(&mut self, has_players: bool, now: impl FnOnce() -> Instant) {
        if has_players || !self.ends_when_vacant() {
            self.vacancy_check = None;
        }
        if has_players {
            self.sleep_check = None;
        } else if let (WhenEmpty::Sleep(after), None) = (self.policy, self.sleep_check) {
            self.sleep_check = now().checked_add(after.max(LINGER));
        }
    }
}

/// The end of a room whose seats are all free.
impl EmptyRoom {
    pub(crate) fn ends_when_vacant(&self) -> bool {
        self.policy == WhenEmpty::End && !self.awaits_first_player
    }

    pub(crate) fn keep_for_first_player(&mut self) {
        self.awaits_first_player = true;
    }

    pub(crate) fn keep_during(&mut self, wait: Countdown) {
        // A kick in the restore hook has scheduled the check too early.
        self.vacancy_check = None;
        self.wait = Some(wait);
    }

    pub(crate) fn player_entered(&mut self) {
        self.awaits_first_player = false;
        self.wait = None;
    }

    /// Returns the earliest end of the wait for players, unless that is over.
    pub(crate) fn waits_until(&mut self, lease: &LeaseDeadline) -> Option<Instant> {
        self.wait.take_if(|wait| wait.is_over(lease));
        self.wait.as_ref().map(Countdown::earliest_end)
    }

    pub(crate) fn vacancy_check(&self) -> Option<Instant> {
        self.vacancy_check
    }

    pub(crate) fn schedule_vacancy_check(&mut self, now: Instant, lease: &LeaseDeadline) {
        let due = self.waits_until(lease).unwrap_or(now);
        self.vacancy_check.get_or_insert(due);
    }

    /// Schedules the next check, and returns whether this one is due.
    pub(crate) fn begin_vacancy_check(&mut self, retry_at: Instant, lease: &LeaseDeadline) -> bool {
        let end_of_wait = self.waits_until(lease);
        self.vacancy_check = Some(end_of_wait.unwrap_or(retry_at));
        end_of_wait.is_none()
    }
}

/// Sleep.
impl EmptyRoom {
    pub(crate) fn sleep_check(&self) -> Option<Instant> {
        self.sleep_check
    }

    /// Keeps the room awake for at least [`LINGER`]. A room that was restored without players then falls asleep.
    pub(crate) fn linger(&mut self, now: Instant) {
        if matches!(self.policy, WhenEmpty::Sleep(_)) {
            self.sleep_check = self.sleep_check.max(Some(now + LINGER));
        }
    }

    pub(crate) fn retry_sleep_at(&mut self, time: Instant) {
        self.sleep_check = Some(time);
    }

    /// Makes the next [`plan`](Self::plan) start the whole wait again.
    pub(crate) fn restart_sleep_timer(&mut self) {
        self.sleep_check = None;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use self::Event::{CheckVacancy, Join, Keep, KeepForFirstPlayer, Leave, Linger, Pass, RestartSleepTimer};
    use super::{
        WhenEmpty::{End, Sleep, Stay},
        *,
    };
    use crate::clock::Clock;

    /// Times are in ms.
    #[derive(Debug)]
    enum Event {
        Join,
        Leave,
        Pass(u64),
        KeepForFirstPlayer,
        Keep(u64),
        /// A failed check is repeated after a second.
        CheckVacancy,
        Linger,
        RestartSleepTimer,
    }

    /// The times of the vacancy check and of the sleep check, in ms since the room's start.
    type Checks = [Option<u128>; 2];

    async fn checks_after(policy: WhenEmpty, events: &[Event]) -> Checks {
        let began = Instant::now();
        let lease = LeaseDeadline::new(Clock::runtime());
        let mut room = EmptyRoom::new(policy);
        let mut has_players = false;
        room.plan(has_players, Instant::now);
        for event in events {
            match *event {
                Join => {
                    has_players = true;
                    room.player_entered();
                }
                Leave => {
                    has_players = false;
                    room.schedule_vacancy_check(Instant::now(), &lease);
                }
                Pass(ms) => advance(Duration::from_millis(ms)).await,
                KeepForFirstPlayer => room.keep_for_first_player(),
                Keep(ms) => room.keep_during(Countdown::start(Duration::from_millis(ms), &lease)),
                CheckVacancy => _ = room.begin_vacancy_check(Instant::now() + Duration::from_secs(1), &lease),
                Linger => room.linger(Instant::now()),
                RestartSleepTimer => room.restart_sleep_timer(),
            }
            room.plan(has_players, Instant::now);
        }
        [room.vacancy_check(), room.sleep_check()].map(|check| check.map(|time| (time - began).as_millis()))
    }

    #[tokio::test(start_paused = true)]
    async fn checks_follow_the_policy_the_players_and_the_waits() {
        let sleep = Sleep(Duration::from_secs(2));
        let cases: &[(WhenEmpty, &[Event], Checks)] = &[
            (End, &[Join, Pass(100), Leave], [Some(100), None]),
            (End, &[Join, Leave, Join], [None, None]),
            (End, &[Leave, Pass(100), Leave], [Some(0), None]),
            (End, &[Leave, CheckVacancy], [Some(1_000), None]),
            (End, &[Linger], [None, None]),
            (End, &[KeepForFirstPlayer, Leave], [None, None]),
            (End, &[KeepForFirstPlayer, Join, Leave], [Some(0), None]),
            // A countdown is checked half a second before its end.
            (End, &[Keep(5_000), Leave], [Some(4_500), None]),
            (End, &[Leave, Keep(5_000)], [None, None]),
            (End, &[Keep(5_000), CheckVacancy], [Some(4_500), None]),
            (End, &[Keep(5_000), Join, Leave], [Some(0), None]),
            (Stay, &[Join, Leave], [None, None]),
            (sleep, &[Pass(100)], [None, Some(2_000)]),
            (sleep, &[Join], [None, None]),
            (sleep, &[Join, Pass(100), Leave], [None, Some(2_100)]),
            (sleep, &[Linger], [None, Some(2_000)]),
            (sleep, &[Pass(1_900), Linger], [None, Some(2_400)]),
            (sleep, &[Pass(1_900), RestartSleepTimer], [None, Some(3_900)]),
            (Sleep(Duration::ZERO), &[], [None, Some(500)]),
            (Sleep(Duration::MAX), &[], [None, None]),
        ];
        for (policy, events, checks) in cases {
            assert_eq!(checks_after(*policy, events).await, *checks, "{policy:?} after {events:?}");
        }
    }
}
