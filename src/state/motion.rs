//! Predicts the numbers that the last patch has changed, and writes how far off each prediction is.
//!
//! [The protocol](crate::protocol#motion) specifies the codes. Every client computes the same predictions, so they use
//! only operations that IEEE 754 defines exactly.

use super::tape::{DOUBLE, HUNDREDTHS, INT, Node, Number, SINGLE, TENTHS, Tape};

/// The pace at which a number changes as much as in the last patch. It has many divisors, so that simple ratios are exact.
pub(super) const EVEN_PACE: i64 = 240;
const PACE_RATIO_MAX: f64 = 8.0;
/// About how many numbers decide the pace.
const PACE_SAMPLES: usize = 16;
/// The length that says that a number has stopped.
pub(super) const STOP: i64 = -1;
/// Below this, a double holds the units of any prediction exactly.
const UNITS_END: f64 = 1_099_511_627_776.0;

/// The numbers that move for the viewers of one series of patches.
#[derive(Debug, Default)]
pub struct Motion(pub(super) Vec<Moving>);

impl Motion {
    /// Call if a viewer may have missed the last patch. The next one then needs no earlier patch.
    pub fn forget(&mut self) {
        self.0.clear();
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Moving {
    /// Its node in the tape.
    at: u32,
    kind: u8,
    change: f64,
}

/// Follows an encoder through the changes between two tapes, in their order.
pub(super) trait Tracker {
    const PREDICTS: bool = false;
    /// A number has changed. Returns it in the kind to write, or `None` if a code takes its place.
    fn number(&mut self, old_at: usize, new_at: usize, number: Number) -> Option<Number>;
    /// The old value is removed, or replaced by one that is no number.
    fn replaced(&mut self, _old_at: usize) {}
    /// The bytes that the numbers with a code would have taken.
    fn unwritten(&self) -> usize {
        0
    }
    fn mark(&self) -> Mark {
        Mark::default()
    }
    /// Undoes all since `mark`, and returns it.
    fn split_off(&mut self, _mark: Mark) -> Tail {
        Tail::default()
    }
    /// Puts back what was split off at `mark`.
    fn restore(&mut self, _mark: Mark, _tail: Tail) {}
}

/// For clients that know no motion.
impl Tracker for () {
    #[inline]
    fn number(&mut self, _: usize, _: usize, number: Number) -> Option<Number> {
        Some(number)
    }
}

#[derive(Clone, Copy, Default)]
pub(super) struct Mark {
    passed: usize,
    moving: usize,
    codes: usize,
    unwritten: usize,
}

#[derive(Default)]
pub(super) struct Tail {
    end: Mark,
    moving: Vec<Moving>,
    codes: Vec<Option<Code>>,
}

#[derive(Clone, Copy)]
struct Code {
    kind: u8,
    old: f64,
    old_change: f64,
    change: f64,
    place: i64,
}

pub(super) struct Predictor<'a> {
    old: &'a Tape,
    /// Whether an integer may be sent as a float, since the room's language has only one type for both.
    mixes_types: bool,
    before: &'a [Moving],
    /// How many of them are handled.
    passed: usize,
    /// `false` for viewers who have had no patch yet. They get the same kinds, but each number in full.
    writes_codes: bool,
    pub(super) moving: Vec<Moving>,
    /// `None` for a number that has stopped.
    codes: Vec<Option<Code>>,
    unwritten: usize,
}

impl<'a> Predictor<'a> {
    pub(super) fn new(old: &'a Tape, new: &Tape, before: &'a [Moving], writes_codes: bool) -> Self {
        let (moving, codes) = (Vec::with_capacity(before.len()), Vec::with_capacity(before.len()));
        Self { old, mixes_types: new.is_of_script, before, passed: 0, writes_codes, moving, codes, unwritten: 0 }
    }

    /// Stops the numbers before this node of the old tape, which the encoder has found unchanged.
    #[inline]
    fn pass(&mut self, old_at: usize) {
        while self.before.get(self.passed).is_some_and(|moving| (moving.at as usize) < old_at) {
            self.codes.push(None);
            self.passed += 1;
        }
    }

    /// Returns the pace and the codes, unless no number has kept moving.
    pub(super) fn finish(&mut self) -> Option<(i64, Vec<u8>)> {
        self.pass(usize::MAX);
        if !self.writes_codes || self.codes.iter().all(Option::is_none) {
            return None;
        }
        let pace = self.pace();
        let mut bits = Bits { bytes: Vec::with_capacity(self.codes.len() + 16), pending: 0, count: 0 };
        let mut last = 0;
        for code in &self.codes {
            let Some(Code { kind, old, old_change, place, .. }) = *code else {
                bits.length(STOP - last);
                continue;
            };
            let miss = wrapped(place.wrapping_sub(predicted(kind, old, old_change, pace)), kind);
            let length = miss.unsigned_abs().bit_width();
            bits.length(i64::from(length) - last);
            bits.put(miss.unsigned_abs() << 1 | u64::from(miss < 0), length);
            last = length.into();
        }
        bits.bytes.extend(&bits.pending.to_le_bytes()[..bits.count.div_ceil(8) as usize]);
        Some((pace, bits.bytes))
    }

    /// The median ratio of the changes to the last ones. Patches need not be the same number of ticks apart.
    #[expect(clippy::cast_possible_truncation, clippy::cast_precision_loss, reason = "a pace is small")]
    fn pace(&self) -> i64 {
        let samples = self.codes.iter().step_by((self.codes.len() / PACE_SAMPLES).max(1)).flatten();
        let ratios = samples.filter(|code| code.old_change != 0.0).map(|code| code.change / code.old_change);
        let mut ratios: Vec<f64> = ratios.collect();
        ratios.sort_unstable_by(f64::total_cmp);
        let median = ratios.get(ratios.len() / 2).map_or(1.0, |ratio| ratio.clamp(0.0, PACE_RATIO_MAX));
        (median * EVEN_PACE as f64).round() as i64
    }

    /// The place of a new number, if it can keep the kind with which it has moved so far.
    #[inline]
    fn kept_place(&self, moving: Moving, old: f64, number: Number, value: f64) -> Option<i64> {
        let Moving { kind, change, .. } = moving;
        let is_float = matches!(kind, SINGLE | DOUBLE);
        if !is_float && old.abs().max(change.abs()).max(value.abs()) >= UNITS_END {
            None
        } else if number.kind == kind {
            Some(if is_float { wrapped(number.bits.cast_signed(), kind) } else { number.unfolded() })
        } else if self.mixes_types || (kind != INT && number.kind != INT) {
            Some(place(value, kind)).filter(|place| value_of(number_at(*place, kind)).to_bits() == value.to_bits())
        } else {
            None
        }
    }
}

impl Tracker for Predictor<'_> {
    const PREDICTS: bool = true;

    #[inline]
    #[expect(clippy::cast_possible_truncation, reason = "a tape has fewer than 2^32 nodes")]
    fn number(&mut self, old_at: usize, new_at: usize, number: Number) -> Option<Number> {
        let (at, value) = (new_at as u32, value_of(number));
        let Node::Number(old) = self.old.node(old_at) else {
            self.replaced(old_at);
            self.moving.push(Moving { at, kind: narrowed(number).kind, change: 0.0 });
            return Some(narrowed(number));
        };
        self.pass(old_at);
        let old = value_of(old.readable());
        let change = change(old, value);
        if let Some(&moving) = self.before.get(self.passed).filter(|moving| moving.at as usize == old_at) {
            self.passed += 1;
            if let Some(place) = self.kept_place(moving, old, number, value) {
                let kind = moving.kind;
                let kept = number_at(place, kind);
                self.moving.push(Moving { at, kind, change });
                if !self.writes_codes {
                    return Some(kept);
                }
                self.codes.push(Some(Code { kind, old, old_change: moving.change, change, place }));
                self.unwritten += kept.bytes();
                return None;
            }
        }
        self.moving.push(Moving { at, kind: narrowed(number).kind, change });
        Some(narrowed(number))
    }

    fn replaced(&mut self, old_at: usize) {
        self.pass(old_at);
        let end = self.old.after(old_at);
        self.passed += self.before[self.passed..].iter().take_while(|moving| (moving.at as usize) < end).count();
    }

    #[inline]
    fn unwritten(&self) -> usize {
        self.unwritten
    }

    #[inline]
    fn mark(&self) -> Mark {
        Mark { passed: self.passed, moving: self.moving.len(), codes: self.codes.len(), unwritten: self.unwritten }
    }

    fn split_off(&mut self, mark: Mark) -> Tail {
        let end = self.mark();
        (self.passed, self.unwritten) = (mark.passed, mark.unwritten);
        // Unlike `split_off` from 0, this keeps the allocations here.
        Tail {
            end,
            moving: self.moving.drain(mark.moving..).collect(),
            codes: self.codes.drain(mark.codes..).collect(),
        }
    }

    fn restore(&mut self, mark: Mark, tail: Tail) {
        (self.passed, self.unwritten) = (tail.end.passed, tail.end.unwritten);
        self.moving.splice(mark.moving.., tail.moving);
        self.codes.splice(mark.codes.., tail.codes);
    }
}

/// Writes bits, the lowest first.
struct Bits {
    bytes: Vec<u8>,
    pending: u128,
    count: u32,
}

impl Bits {
    #[inline]
    fn put(&mut self, bits: u64, count: u32) {
        self.pending |= (u128::from(bits) & ((1 << count) - 1)) << self.count;
        self.count += count;
        if self.count >= u64::BITS {
            self.bytes.extend(&self.pending.to_le_bytes()[..8]);
            self.pending >>= u64::BITS;
            self.count -= u64::BITS;
        }
    }

    /// Writes by how much a length differs from the last one, in Elias's gamma code.
    #[inline]
    fn length(&mut self, difference: i64) {
        let number = Number::whole(INT, difference).bits + 1;
        let zeros = number.ilog2();
        self.put((number << 1 | 1) << zeros, 2 * zeros + 1);
    }
}

/// The number as a client holds it.
#[inline]
#[expect(clippy::cast_precision_loss, reason = "larger integers are sent as doubles")]
pub(super) fn value_of(number: Number) -> f64 {
    match number.kind {
        SINGLE => number.as_single().into(),
        DOUBLE => number.as_double(),
        kind => number.unfolded() as f64 / units_per_one(kind),
    }
}

#[inline]
pub(super) fn change(old: f64, new: f64) -> f64 {
    Some(new - old).filter(|change| change.is_finite()).unwrap_or(0.0)
}

#[inline]
#[expect(clippy::cast_precision_loss, reason = "a pace is small")]
pub(super) fn predicted(kind: u8, value: f64, change: f64, pace: i64) -> i64 {
    place(value + change * pace as f64 / EVEN_PACE as f64, kind)
}

/// The position of a value among all numbers of a kind: its units, or a float's bits.
#[inline]
#[expect(clippy::cast_possible_truncation, reason = "the nearest number of that kind is wanted")]
fn place(value: f64, kind: u8) -> i64 {
    match kind {
        SINGLE => (value as f32).to_bits().cast_signed().into(),
        DOUBLE => value.to_bits().cast_signed(),
        kind => floor(value * units_per_one(kind) + 0.5),
    }
}

/// `f64::floor` is a call of a function on most x86 targets.
#[inline]
#[expect(clippy::cast_possible_truncation, clippy::cast_precision_loss, reason = "larger doubles are whole")]
fn floor(value: f64) -> i64 {
    let whole = value as i64;
    whole.saturating_sub((whole as f64 > value).into())
}

#[inline]
pub(super) fn number_at(place: i64, kind: u8) -> Number {
    match kind {
        SINGLE => Number { kind, bits: place.cast_unsigned() & u64::from(u32::MAX) },
        DOUBLE => Number { kind, bits: place.cast_unsigned() },
        kind => Number::whole(kind, place),
    }
}

#[inline]
fn wrapped(place: i64, kind: u8) -> i64 {
    if kind == SINGLE { place << 32 >> 32 } else { place }
}

#[inline]
fn units_per_one(kind: u8) -> f64 {
    match kind {
        TENTHS => 10.0,
        HUNDREDTHS => 100.0,
        _ => 1.0,
    }
}

/// A script has only doubles, also where its game computes with floats.
#[inline]
#[expect(clippy::cast_possible_truncation, reason = "the result is compared")]
fn narrowed(number: Number) -> Number {
    let single = number.as_double() as f32;
    if number.kind == DOUBLE && f64::from(single).to_bits() == number.bits { Number::single(single) } else { number }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{
        state::{Compact, SeenMotion, Tree, tape_sink::TapeSink},
        util::sink::{Container, Sink},
    };

    static SPEEDS: [f64; 7] = [0.0, 1.0, -0.5, 0.25, 0.1, 3e11, -1e17];

    /// As a script writes its numbers, which are integers whenever they are whole.
    #[expect(clippy::cast_possible_truncation, reason = "the number is whole")]
    fn tape(numbers: &[f64], decimals: Option<u8>) -> Tape {
        let mut tape = Tape::default();
        tape.nodes.clear();
        let mut sink = TapeSink::new(&mut tape, decimals);
        let list = sink.open(Container::List);
        for &number in numbers {
            if number.fract() == 0.0 && number.abs() < 1e15 { sink.integer(number as i64) } else { sink.float(number) }
        }
        sink.close(list, numbers.len().try_into().expect("a few"));
        tape
    }

    fn bits(state: &Tree) -> Vec<u64> {
        let Tree::List(items) = state else { panic!("no list") };
        let number = |item: &Tree| if let Tree::Number(number) = item { number.as_f64() } else { None };
        items.iter().map(|item| number(item).expect("a number").to_bits()).collect()
    }

    proptest! {
        #[test]
        fn numbers_of_a_script_stay_exact_while_they_change_between_whole_and_fraction(
            decimals in prop::option::of(0..3_u8),
            speeds in prop::collection::vec(prop::array::uniform3(prop::sample::select(&SPEEDS[..])), 1..30),
        ) {
            let (mut numbers, mut motion) = ([0.0; 3], Motion::default());
            let (mut old, mut seen) = (tape(&numbers, decimals), SeenMotion::default());
            let read = |message: &[u8], state, seen: &mut _| Compact::of(message)?.apply(state, seen);
            let mut state = read(&old.to_compact(false), Tree::Null, &mut seen).expect("a state");
            for speeds in speeds {
                numbers = std::array::from_fn(|at| numbers[at] + speeds[at]);
                let new = tape(&numbers, decimals);
                if let Some((patch, _)) = new.compact_changes_with_motion(&old, false, &mut motion, false) {
                    state = read(&patch, state, &mut seen).expect("a patch");
                }
                let whole = read(&new.to_compact(false), Tree::Null, &mut SeenMotion::default()).expect("a state");
                prop_assert_eq!(bits(&state), bits(&whole));
                old = new;
            }
        }
    }
}
