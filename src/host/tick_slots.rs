//! Divides a tick period into slots, in which rooms tick together. Time is passed in.
//!
//! Waking a thread costs as much as a small tick, so new rooms fill a slot before they use another. A room that turns
//! out too costly for its slot moves to an emptier one. It does so only once, since clients follow its ticks' timing.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

/// The minimum time between two slots.
const SPACING: Duration = Duration::from_millis(5);
/// The number of slots that a room chooses from, which limits how far one of its ticks can shift.
const CHOICES: usize = 10;
/// The work up to which a slot takes new rooms. Larger bursts delay relayed patches.
const FULL: Duration = Duration::from_micros(750);
/// The work above which rooms leave a slot.
const OVERFULL: Duration = Duration::from_millis(2);
/// A tick counts as at least this, for the work that it causes in other tasks.
const COST_MIN: Duration = Duration::from_micros(140);
/// A room's cost is that of the fastest of so many ticks, because the thread may have been preempted in the others.
const WINDOW: u32 = 16;
/// A room counts as slow from this many slow ticks on. Fewer are likely to be preemptions of the thread.
const SLOW_TICKS_MIN: u32 = 3;
/// Each slow tick keeps the count for this many times its duration.
const SLOW_FACTOR: u32 = 1000;
/// The longest that the count outlasts the last slow tick. Otherwise a busy minute would count for an hour.
const SLOW_EXPIRY_MAX: Duration = Duration::from_mins(2);

#[derive(Debug)]
pub(crate) struct TickSlots {
    origin: Instant,
    /// For each period, the summed costs of the rooms in each slot.
    loads: Mutex<BTreeMap<Duration, Vec<Duration>>>,
}

/// A room's share of a slot, until it is dropped.
pub(crate) struct TickSlot {
    slots: Arc<TickSlots>,
    period: Duration,
    index: usize,
    cost: Duration,
    /// The cost of the slot's other rooms after the last window.
    others: Duration,
    /// The number of ticks in the current [`WINDOW`], and the duration of the fastest.
    window: (u32, Duration),
    slow_ticks: SlowTicks,
    has_moved: bool,
}

/// Counts the ticks whose hooks took [`OVERFULL`] or longer.
#[derive(Default)]
struct SlowTicks {
    count: u32,
    expires_in: Duration,
}

impl TickSlots {
    pub(crate) fn new(origin: Instant) -> Arc<Self> {
        Arc::new(Self { origin, loads: Mutex::default() })
    }

    /// Returns a room's slot, the time of its first tick, and by how much the next period is shorter to reach the slot.
    /// The first period is whole, since a game may expect its creator to have joined by then.
    pub(crate) fn join(self: &Arc<Self>, period: Duration, now: Instant) -> (TickSlot, Instant, Duration) {
        let count = (period.as_nanos() / SPACING.as_nanos()).max(1);
        let passed = now.saturating_duration_since(self.origin).as_nanos();
        let first = (passed * count).div_ceil(period.as_nanos().max(1)) + count;
        let index_of = |number: u128| usize::try_from(number % count).unwrap_or_default();
        let mut loads = self.loads.lock();
        let loads = loads.entry(period).or_insert_with(|| (0..count).map(|_| Duration::ZERO).collect());
        // The least space that suffices, or else the least load.
        let rank = |number: &u128| {
            let load = loads[index_of(*number)] + COST_MIN;
            FULL.checked_sub(load).unwrap_or(load)
        };
        let number = (first - count + 1..=first).rev().take(CHOICES).min_by_key(rank).unwrap_or(first);
        let slots = Arc::clone(self);
        let index = index_of(number);
        let window = (0, Duration::MAX);
        loads[index] += COST_MIN;
        let slot = TickSlot {
            slots,
            period,
            index,
            cost: COST_MIN,
            others: Duration::ZERO,
            window,
            slow_ticks: SlowTicks::default(),
            has_moved: false,
        };
        let [first, chosen] = [first, number].map(|number| self.origin + start_of(number, period, count));
        (slot, first, first - chosen)
    }
}

impl TickSlot {
    /// Whether the room's ticks take a slot of their own, where one is free.
    pub(crate) fn is_slow(&self) -> bool {
        self.cost >= OVERFULL
    }

    /// Whether other rooms tick with this one, and all are done soon.
    pub(crate) fn is_in_quick_group(&self) -> bool {
        !self.others.is_zero() && self.others + self.cost <= OVERFULL
    }

    /// Counts a tick that took `whole` with its output. If the room moves, returns how much later it ticks from now on.
    pub(crate) fn record(&mut self, hooks: Duration, whole: Duration) -> Option<Duration> {
        self.window = (self.window.0 + 1, self.window.1.min(whole));
        let is_slow = self.slow_ticks.record(hooks, self.period);
        let has_become_slow = is_slow && !self.is_slow();
        if self.window.0 < WINDOW && !has_become_slow {
            return None;
        }
        let (_, fastest) = std::mem::replace(&mut self.window, (0, Duration::MAX));
        let mut loads = self.slots.loads.lock();
        let loads = loads.get_mut(&self.period)?;
        loads[self.index] -= self.cost;
        self.cost = fastest.max(if is_slow { OVERFULL } else { COST_MIN });
        let from = self.index;
        let count = loads.len();
        let must_move = !self.has_moved && loads[from] + self.cost > OVERFULL;
        let emptier = (from..from + count).take(CHOICES).filter(|to| must_move && loads[to % count] < loads[from] / 2);
        let to = emptier.min_by_key(|to| loads[to % count]);
        self.index = to.unwrap_or(from) % count;
        self.others = loads[self.index];
        loads[self.index] += self.cost;
        let [from, to] = [from, to?].map(|number| start_of(number as u128, self.period, count as u128));
        self.has_moved = true;
        to.checked_sub(from)
    }
}

impl SlowTicks {
    /// Returns whether the room counts as slow after this tick.
    fn record(&mut self, hooks: Duration, period: Duration) -> bool {
        self.expires_in = self.expires_in.saturating_sub(period);
        if self.expires_in.is_zero() {
            self.count = 0;
        }
        if hooks >= OVERFULL {
            self.count = self.count.saturating_add(1);
            self.expires_in = self.expires_in.saturating_add(hooks.saturating_mul(SLOW_FACTOR)).min(SLOW_EXPIRY_MAX);
        }
        self.count >= SLOW_TICKS_MIN
    }
}

impl Drop for TickSlot {
    fn drop(&mut self) {
        self.slots.loads.lock().entry(self.period).and_modify(|loads| loads[self.index] -= self.cost);
    }
}

/// The time from the origin to a slot, if each period has `count` of them.
fn start_of(number: u128, period: Duration, count: u128) -> Duration {
    Duration::from_nanos_u128(period.as_nanos() * number / count)
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    const PERIOD: Duration = Duration::from_millis(50);
    const CHEAP: Duration = Duration::from_micros(10);

    fn start(slots: &Arc<TickSlots>, rooms: u32) -> Vec<TickSlot> {
        (0..rooms).map(|number| slots.join(PERIOD, slots.origin + Duration::from_millis(37) * number).0).collect()
    }

    /// The number of rooms in each used slot, in ascending order.
    fn groups(rooms: &[TickSlot]) -> Vec<usize> {
        let sizes = (0..10).map(|index| rooms.iter().filter(|room| room.index == index).count());
        let mut sizes: Vec<_> = sizes.filter(|size| *size > 0).collect();
        sizes.sort_unstable();
        sizes
    }

    fn run(rooms: &mut [TickSlot], whole: Duration) {
        (0..WINDOW * 3).for_each(|_| rooms.iter_mut().for_each(|room| _ = room.record(CHEAP, whole)));
    }

    #[test]
    fn cheap_rooms_fill_few_slots_and_many_rooms_fill_all_evenly() {
        let slots = TickSlots::new(Instant::now());
        for (count, expected) in [(200, &[20; 10][..]), (19, &[4, 5, 5, 5])] {
            let mut rooms = start(&slots, count);
            run(&mut rooms, CHEAP);
            assert_eq!(groups(&rooms), expected);
            assert!(rooms.iter().all(|room| !room.has_moved && room.is_in_quick_group() == (count == 19)));
        }
    }

    #[test]
    fn rooms_that_become_costly_spread_out() {
        let mut rooms = start(&TickSlots::new(Instant::now()), 10);
        run(&mut rooms, CHEAP);
        run(&mut rooms, Duration::from_micros(1500));
        assert_eq!(groups(&rooms), [1; 10]);
        assert!(!rooms.iter().any(TickSlot::is_in_quick_group));
    }

    /// Runs a tick with such hooks, then cheap ones for the rest of `seconds`. Returns the room's shift.
    fn slow_tick(room: &mut TickSlot, hooks: Duration, seconds: usize) -> Option<Duration> {
        let ticks = [hooks].into_iter().chain(vec![CHEAP; seconds * 20 - 1]);
        ticks.fold(None, |shift, cost| shift.or(room.record(cost, cost)))
    }

    #[test]
    fn room_ticks_alone_after_three_slow_hooks_but_not_after_slow_output() {
        let slots = TickSlots::new(Instant::now());
        let mut rooms = start(&slots, 3);
        assert_eq!([CHEAP; 3].map(|hooks| rooms[0].record(hooks, PERIOD)), [None; 3]);
        assert_eq!([OVERFULL; 3].map(|hooks| rooms[1].record(hooks, hooks)), [None, None, Some(SPACING)]);
        run(&mut rooms, CHEAP);
        rooms.extend(start(&slots, 8));
        assert_eq!(groups(&rooms), [1, 5, 5]);
    }

    #[test]
    fn room_is_slow_only_while_slow_hooks_take_a_thousandth_of_the_time() {
        for (hooks_ms, seconds, is_slow) in [(4, 5, false), (4, 3, true), (100, 60, true)] {
            let mut rooms = start(&TickSlots::new(Instant::now()), 2);
            let room = &mut rooms[0];
            (0..10).for_each(|_| _ = slow_tick(room, Duration::from_millis(hooks_ms), seconds));
            assert_eq!((room.is_slow(), room.has_moved), (is_slow, is_slow), "{hooks_ms} ms every {seconds} s");
            slow_tick(room, CHEAP, seconds * 10);
            assert!(!room.is_slow());
        }
    }

    #[test]
    fn room_is_slow_for_two_minutes_after_a_busy_minute() {
        let mut room = start(&TickSlots::new(Instant::now()), 1).remove(0);
        let hooks = Duration::from_millis(3);
        (0..60 * 20).for_each(|_| _ = room.record(hooks, hooks));
        slow_tick(&mut room, CHEAP, 119);
        assert!(room.is_slow());
        slow_tick(&mut room, CHEAP, 2);
        assert!(!room.is_slow());
    }

    #[test]
    fn room_moves_only_once() {
        let slots = TickSlots::new(Instant::now());
        let mut room = start(&slots, 1).remove(0);
        for shift in [None, None, Some(SPACING), None] {
            slots.loads.lock().get_mut(&PERIOD).unwrap()[room.index] += FULL / 2;
            assert_eq!(slow_tick(&mut room, OVERFULL, 1), shift);
        }
    }

    proptest! {
        #[test]
        fn rooms_of_a_slot_tick_at_once_and_no_tick_shifts_far_or_twice(
            rate in prop_oneof![1..70_u32, Just(128), Just(1000)],
            steps in vec((0..99_000_u64, 0..40_usize, 0..4000_u64), 1..100),
        ) {
            let period = Duration::from_secs(1) / rate;
            let mut now = Instant::now();
            let slots = TickSlots::new(now);
            let mut rooms = Vec::new();
            let shift_max = period.min(SPACING * 10);
            for (pause, chosen, cost) in steps {
                now += Duration::from_micros(pause);
                let (slot, first, advance) = slots.join(period, now);
                prop_assert!(first >= now + period && first < now + period + period.min(SPACING * 2));
                prop_assert!(advance < shift_max);
                rooms.push((slot, first - advance, false));
                let cost = Duration::from_micros(cost);
                if let Some((slot, time, has_shifted)) = rooms.get_mut(chosen)
                    && let Some(shift) = (0..WINDOW).find_map(|_| slot.record(cost, cost))
                {
                    prop_assert!(shift < shift_max && !std::mem::replace(has_shifted, true));
                    *time += shift;
                }
            }
            let mut phases = BTreeMap::new();
            for (slot, time, _) in rooms {
                let phase = (time - slots.origin).as_nanos() % period.as_nanos();
                prop_assert_eq!(*phases.entry(slot.index).or_insert(phase), phase);
            }
            prop_assert!(slots.loads.lock()[&period].iter().all(Duration::is_zero));
        }
    }
}
