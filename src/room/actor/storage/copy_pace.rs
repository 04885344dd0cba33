//! Decides whether a room copies its state before its next hook, in which it may panic. Pure: time is passed in.
//!
//! | the room | copies |
//! |---|---|
//! | has answered a request, or acknowledged a send that no copy has | before its next hook, within a larger budget |
//! | has a small state, and runs hooks less often than its copy rate | before each hook |
//! | any other | at its copy rate |
//!
//! A busy room acknowledges sends only after its next copy.

use std::time::Duration;

use tokio::time::Instant;

use crate::util::rate::Budget;

/// The interval between copies is at least this many times the duration of one copy. Limits copying to 1 % of a core.
pub(super) const PAUSE_FACTOR: u32 = 100;
/// Lets a room that has been idle copy for 100 ms at once.
const CPU_BURST: Duration = Duration::from_secs(10);
/// The same two for the copies that players are owed, which may take 10 % of a core.
const OWED_PAUSE_FACTOR: u32 = 10;
const OWED_CPU_BURST: Duration = Duration::from_secs(1);
/// How long a send waits for a copy that the room takes anyway, unless those are rarer.
const ACKNOWLEDGEMENT_WAIT: Duration = Duration::from_millis(500);
/// How many hooks a room may run at once before it counts as busy.
const HOOKS_BURST: u32 = 32;
/// Copying a larger state can cost more than the hook that follows.
const SMALL_BYTES: usize = 16 * 1024;

#[derive(Debug, Default)]
pub(crate) struct CopyPace {
    hooks: Budget,
    cpu: Budget,
    owed_cpu: Budget,
    /// The time of the last copy.
    cost: Duration,
    copied_at: Option<Instant>,
    /// How many hooks had begun at the last copy.
    copied_hooks: u64,
    is_owed: bool,
    is_busy: bool,
    is_large: bool,
}

impl CopyPace {
    /// Call before each hook. `has_timer` says that the copies for the standby already keep up the copy rate.
    pub(super) fn is_due(&mut self, now: Instant, hooks_begun: u64, period: Duration, has_timer: bool) -> bool {
        let burst = period * HOOKS_BURST;
        self.is_busy = !self.hooks.debt(now, burst).is_zero();
        // The debt passes the burst, or a busy room would count as quiet once in each period.
        if self.hooks.debt(now, burst + period * 4).is_zero() {
            self.hooks.spend(now, period);
        }
        let is_old = !has_timer && self.copied_at.is_none_or(|time| now >= time + period);
        let is_wanted = !(self.is_busy || self.is_large) || is_old;
        hooks_begun != self.copied_hooks
            && ((self.is_owed && self.can_afford(now)) || (is_wanted && self.cpu.debt(now, CPU_BURST).is_zero()))
    }

    /// Makes a copy due before the first hook at which the room [can afford](Self::can_afford) it.
    pub(crate) fn owe_copy(&mut self) {
        self.is_owed = true;
    }

    /// Stays true until the next copy.
    pub(crate) fn can_afford(&self, now: Instant) -> bool {
        self.owed_cpu.debt(now, OWED_CPU_BURST).is_zero()
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.is_busy
    }

    /// How many hooks have begun since the last copy.
    pub(crate) fn uncopied(&self, hooks_begun: u64) -> u64 {
        hooks_begun - self.copied_hooks
    }

    pub(crate) fn acknowledgement_wait(&self) -> Duration {
        ACKNOWLEDGEMENT_WAIT + self.cost * PAUSE_FACTOR
    }

    /// Call after each copy, including a failed one and one for the standby.
    pub(super) fn copied(&mut self, now: Instant, hooks_begun: u64, cost: Duration, bytes: usize) {
        if std::mem::take(&mut self.is_owed) {
            self.owed_cpu.spend(now, cost * OWED_PAUSE_FACTOR);
        } else {
            self.cpu.spend(now, cost * PAUSE_FACTOR);
        }
        self.cost = cost;
        self.copied_at = Some(now);
        self.copied_hooks = hooks_begun;
        self.is_large = bytes > SMALL_BYTES;
    }

    /// A state that was just restored needs no copy.
    pub(crate) fn restored(&mut self, hooks_begun: u64) {
        self.copied_hooks = hooks_begun;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PERIOD: Duration = Duration::from_millis(100);
    const MS: Duration = Duration::from_millis(1);

    struct Room {
        pace: CopyPace,
        now: Instant,
        hooks: u64,
        cost: Duration,
        bytes: usize,
        has_timer: bool,
        answers: bool,
    }

    impl Room {
        fn new() -> Self {
            let pace = CopyPace::default();
            Self {
                pace,
                now: Instant::now(),
                hooks: 1,
                cost: Duration::ZERO,
                bytes: 0,
                has_timer: false,
                answers: false,
            }
        }

        /// Runs hooks, and returns how many of them a copy has preceded.
        fn copies(&mut self, hooks: u32, pause: Duration) -> u32 {
            let mut copies = 0;
            for _ in 0..hooks {
                self.now += pause;
                if self.pace.is_due(self.now, self.hooks, PERIOD, self.has_timer) {
                    self.pace.copied(self.now, self.hooks, self.cost, self.bytes);
                    copies += 1;
                }
                self.hooks += 1;
                if self.answers {
                    self.pace.owe_copy();
                }
            }
            copies
        }
    }

    #[test]
    fn room_copies_before_each_hook_only_while_it_is_quiet() {
        let mut room = Room::new();
        for _ in 0..2 {
            assert_eq!(room.copies(40, PERIOD * 2), 40);
            assert_eq!(room.copies(30, Duration::ZERO), 30);
            room.copies(100, MS);
            assert_eq!(room.copies(1000, MS * 10), 100);
            room.now += PERIOD * 5;
        }
    }

    #[test]
    fn busy_room_with_a_standby_adds_copies_only_for_answers() {
        let mut room = Room { has_timer: true, ..Room::new() };
        room.copies(100, PERIOD / 2);
        assert_eq!(room.copies(1000, PERIOD / 2), 0);
        room.answers = true;
        assert_eq!(room.copies(1001, PERIOD / 2), 1000);
    }

    #[test]
    fn large_state_is_copied_only_at_its_rate() {
        let mut room = Room { bytes: SMALL_BYTES + 1, ..Room::new() };
        assert_eq!(room.copies(10, PERIOD / 5), 2);
        room.has_timer = true;
        assert_eq!(room.copies(10, PERIOD * 2), 0);
    }

    #[test]
    fn costly_copies_take_a_hundredth_of_the_time() {
        let mut room = Room { cost: MS * 10, ..Room::new() };
        assert_eq!(room.copies(100, Duration::ZERO), 11);
        assert_eq!(room.copies(1000, PERIOD), 100);
    }

    #[test]
    fn copies_after_answers_take_a_tenth_of_the_time() {
        let mut room = Room { cost: MS * 10, bytes: SMALL_BYTES + 1, has_timer: true, answers: true, ..Room::new() };
        assert_eq!(room.copies(1000, PERIOD), 1000);
        assert!((100..=110).contains(&room.copies(10_000, MS)), "100 in 10 s, and a burst of ten");
    }
}
