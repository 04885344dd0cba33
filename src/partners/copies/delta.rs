//! Lossless binary deltas, made of literal bytes and ranges of the old data.
//!
//! Deltas do not parse JSON, so a standby can store states from any release. A delta is a sequence of steps. Each step
//! has three LEB128 numbers (literal length, range start, range length), followed by the literal. Applying a step
//! appends the literal and then that range of the old data.

/// Block size of the index, and the minimum length of a range that is found with it.
const BLOCK: usize = 16;
/// The minimum length of a range between two changed numbers. A shorter one saves less than its step takes.
const RANGE_MIN: usize = 6;
/// The minimum length of a guess. Different items of a list share their keys, but rarely this much.
const GUESS_MIN: usize = 40;
/// The minimum distance between two ranges that is worth a look for shorter ones.
const GAP_MIN: usize = 32;
/// After this many numbers without a range between them, the rest of a gap counts as a list of plain numbers.
const MISSES_MAX: usize = 16;
/// A longer run of digits is no number, but a text such as a map of tiles.
const DIGITS_MAX: usize = 32;
/// The most numbers that are skipped before a guess, such as those of a position.
const NUMBERS_MAX: usize = 3;
/// Guesses in a row are checked ever less often, down to one in this many.
const CHECK_EVERY: usize = 32;
/// A guess that yields a range of this length needs no check.
const LONG_RANGE: usize = 96;

/// Bytes that the old and the new data have in common.
#[derive(Clone, Copy, Default)]
struct Common {
    old: usize,
    new: usize,
    length: usize,
}

impl Common {
    fn old_end(self) -> usize {
        self.old + self.length
    }

    fn new_end(self) -> usize {
        self.new + self.length
    }
}

/// Computes the delta from `old` to `new`.
pub(super) fn between(old: &[u8], new: &[u8]) -> Vec<u8> {
    let mut delta = Vec::new();
    let mut done = 0;
    for range in (Matcher { old, new, index: None, ranges: Vec::new(), guesses: 0 }).find_all() {
        write_step(&mut delta, &new[done..range.new], range.old, range.length);
        done = range.new_end();
    }
    if done < new.len() {
        write_step(&mut delta, &new[done..], 0, 0);
    }
    delta
}

struct Matcher<'a> {
    old: &'a [u8],
    new: &'a [u8],
    index: Option<Index>,
    ranges: Vec<Common>,
    /// How many ranges in a row were short, and found by skipping numbers.
    guesses: usize,
}

impl Matcher<'_> {
    fn find_all(mut self) -> Vec<Common> {
        let mut is_worth_a_guess = true;
        while let Some(next) = is_worth_a_guess.then(|| self.guess()).flatten().or_else(|| self.search()) {
            let last = self.last();
            // After a jump, the items may have another order. A guess would then pair different items.
            let is_in_order = next.old.abs_diff(last.old_end() + next.new - last.new_end()) <= BLOCK;
            // A short range is mostly followed by another.
            is_worth_a_guess = is_in_order && next.length >= GUESS_MIN;
            if next.new - last.new_end() >= GAP_MIN {
                self.fill_gap(next.new);
            }
            self.ranges.push(next);
        }
        self.fill_gap(self.new.len());
        self.ranges
    }

    fn last(&self) -> Common {
        self.ranges.last().copied().unwrap_or_default()
    }

    fn guess(&mut self) -> Option<Common> {
        let count = self.ranges.len();
        let Some(guess) = self.after_numbers() else {
            self.ranges.truncate(count);
            return None;
        };
        if guess.length >= LONG_RANGE {
            self.guesses = 0;
            return Some(guess);
        }
        // Items may be so much alike that a guess also fits after they have shifted.
        self.guesses += 1;
        if (self.guesses.is_power_of_two() || self.guesses.is_multiple_of(CHECK_EVERY))
            && let Some(longer) = self.longer_than(guess)
        {
            self.guesses = 0;
            return Some(longer);
        }
        Some(guess)
    }

    /// Most changes are those of numbers, after which both sides continue alike. Adds the ranges between the numbers.
    fn after_numbers(&mut self) -> Option<Common> {
        let mut last = self.last();
        for _ in 0..NUMBERS_MAX {
            last = after_number(self.old, self.new, last)?;
            match last.length {
                1..RANGE_MIN => {}
                RANGE_MIN..BLOCK => self.ranges.push(last),
                length => return (length >= GUESS_MIN).then_some(last),
            }
        }
        None
    }

    /// Adds the ranges between changed numbers up to `end`, which are too short for a search.
    fn fill_gap(&mut self, end: usize) {
        let mut last = self.last();
        let mut misses = 0;
        while misses < MISSES_MAX
            && let Some(next) = after_number(self.old, &self.new[..end], last).filter(|next| next.length > 0)
        {
            misses += 1;
            if next.length >= RANGE_MIN {
                self.ranges.push(next);
                misses = 0;
            }
            last = next;
        }
    }

    /// Looks for a range that includes all of `guess`, and at least a block more.
    fn longer_than(&mut self, guess: Common) -> Option<Common> {
        let old = self.old;
        let new = self.new;
        let last = self.last();
        let index = self.index.get_or_insert_with(|| Index::of(old));
        let starts = guess.new_end().saturating_sub(BLOCK / 2).max(guess.new)..guess.new_end() + BLOCK;
        let mut found = starts.filter_map(|at| Some((index.find(old, block_at(new, at)?)?, at)));
        let is_longer = |found: &Common| found.new <= guess.new && found.new_end() >= guess.new_end() + BLOCK;
        found.find_map(|offsets| Some(around(old, new, offsets, last)).filter(is_longer))
    }

    fn search(&mut self) -> Option<Common> {
        let old = self.old;
        let new = self.new;
        let last = self.last();
        block_at(old, 0).and(block_at(new, last.new_end()))?;
        let index = self.index.get_or_insert_with(|| Index::of(old));
        self.guesses = 0;
        let mut beside = old[last.old_end()..].array_windows::<BLOCK>();
        for (skipped, block) in new[last.new_end()..].array_windows::<BLOCK>().enumerate() {
            // First look at the corresponding offset in `old`, because most edits do not change the length.
            let is_beside = beside.next() == Some(block);
            let found =
                if is_beside { Some(last.old_end() + skipped) } else { index.find(old, u128::from_le_bytes(*block)) };
            if let Some(start) = found {
                return Some(around(old, new, (start, last.new_end() + skipped), last));
            }
        }
        None
    }
}

/// Extends the equal blocks at these offsets in both directions, but not into `last`.
fn around(old: &[u8], new: &[u8], (start, at): (usize, usize), last: Common) -> Common {
    let earlier = old[..start].iter().rev().zip(new[last.new_end()..at].iter().rev());
    let before = earlier.take_while(|(a, b)| a == b).count();
    Common { old: start - before, new: at - before, length: before + common_length(&old[start..], &new[at..]) }
}

/// What both have in common after the numbers that follow `last`.
#[inline]
fn after_number(old: &[u8], new: &[u8], last: Common) -> Option<Common> {
    let ends = (number_end(old, last.old_end())?, number_end(new, last.new_end())?);
    Some(Common { old: ends.0, new: ends.1, length: common_length(&old[ends.0..], &new[ends.1..]) })
}

fn number_end(text: &[u8], start: usize) -> Option<usize> {
    let length = text[start..].iter().take(DIGITS_MAX).position(|byte| !matches!(byte, b'-'..=b'9'))?;
    Some(start + length)
}

/// Applies a delta. Returns `None` if it is invalid for `old` or the result would exceed `bytes_max`.
pub(super) fn apply(old: &[u8], mut delta: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
    let mut new = Vec::with_capacity(old.len().min(bytes_max));
    while !delta.is_empty() {
        let added = read_number(&mut delta)?;
        let start = read_number(&mut delta)?;
        let length = read_number(&mut delta)?;
        for part in [delta.split_off(..added)?, old.get(start..)?.get(..length)?] {
            if new.len() + part.len() > bytes_max {
                return None;
            }
            new.extend_from_slice(part);
        }
    }
    new.shrink_to_fit();
    Some(new)
}

/// Hash table of block positions in the old data. On a collision, the first block wins.
struct Index(Vec<u32>);

impl Index {
    fn of(old: &[u8]) -> Self {
        let (blocks, _) = old.as_chunks::<BLOCK>();
        let mut index = Self(vec![0; (blocks.len() * 2).next_power_of_two()]);
        for (number, block) in blocks.iter().enumerate().rev() {
            let slot = index.slot(u128::from_le_bytes(*block));
            index.0[slot] = u32::try_from(number).unwrap_or_default();
        }
        index
    }

    /// Returns an offset of `block` in `old`.
    fn find(&self, old: &[u8], block: u128) -> Option<usize> {
        let number = self.0[self.slot(block)] as usize;
        (*old.as_chunks().0.get(number)? == block.to_le_bytes()).then_some(number * BLOCK)
    }

    fn slot(&self, block: u128) -> usize {
        let hash = (block ^ block >> 61).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
        (hash >> 96) as usize & (self.0.len() - 1)
    }
}

fn block_at(bytes: &[u8], start: usize) -> Option<u128> {
    bytes.get(start..)?.first_chunk().copied().map(u128::from_le_bytes)
}

fn common_length(a: &[u8], b: &[u8]) -> usize {
    let mut whole = 0;
    for (a, b) in a.as_chunks::<BLOCK>().0.iter().zip(b.as_chunks::<BLOCK>().0) {
        let different_bits = u128::from_le_bytes(*a) ^ u128::from_le_bytes(*b);
        if different_bits != 0 {
            return whole + different_bits.trailing_zeros() as usize / 8;
        }
        whole += BLOCK;
    }
    whole + a[whole..].iter().zip(&b[whole..]).take_while(|(a, b)| a == b).count()
}

fn write_step(delta: &mut Vec<u8>, added: &[u8], start: usize, length: usize) {
    for mut number in [added.len(), start, length] {
        while number >= 0x80 {
            delta.push(number.to_le_bytes()[0] | 0x80);
            number >>= 7;
        }
        delta.push(number.to_le_bytes()[0]);
    }
    delta.extend_from_slice(added);
}

fn read_number(delta: &mut &[u8]) -> Option<usize> {
    let mut number = 0;
    for shift in [0, 7, 14, 21] {
        let byte = *delta.split_off_first()?;
        number |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};
    use serde_json::json;

    use super::*;

    #[test]
    fn small_edit_produces_a_small_delta() {
        let tile = |n: u32| json!({ "id": n, "kind": "grass", "height": n.wrapping_mul(2_654_435_761) });
        let mut tiles: Vec<_> = (0..5_000).map(tile).collect();
        let old = serde_json::to_vec(&tiles).unwrap();
        tiles.insert(0, tile(9_999));
        tiles[2_000]["kind"] = json!("a longer word");
        tiles.remove(4_000);
        let new = serde_json::to_vec(&tiles).unwrap();
        let delta = between(&old, &new);
        assert!(delta.len() < 200, "{} bytes", delta.len());
        assert_eq!(apply(&old, &delta, new.len() - 1), None);
        assert_eq!(apply(&old, &delta, new.len()), Some(new));
    }

    /// Things as JSON, of which each `every`th has moved by `distance`.
    fn things(ids: impl Iterator<Item = u16>, every: u16, distance: f32) -> Vec<u8> {
        let thing = |id: u16| {
            let (dx, dy) = f32::from(id).sin_cos();
            let moved = if id.is_multiple_of(every) { distance } else { 0.0 };
            let (x, y) = (f32::from(id) * 7.3 + dx * moved, f32::from(id) * 3.7 + dy * moved);
            format!(r#"{{"id":{id},"x":{x},"y":{y},"dx":{dx},"dy":{dy},"kind":"tree"}}"#)
        };
        ids.map(thing).collect::<Vec<_>>().join(",").into_bytes()
    }

    #[test]
    fn delta_grows_with_the_changed_numbers_also_if_their_list_shifts() {
        for (first, every) in [(0, 1), (0, 10), (1, 1), (3, 10)] {
            let old = things(0..1000, every, 0.0);
            let new = things(first..first + 1000, every, 5.0);
            let delta = between(&old, &new);
            assert!(delta.len() < 1000 / usize::from(every) * 28 + 800, "{first}, {every}: {} bytes", delta.len());
            assert_eq!(apply(&old, &delta, new.len()), Some(new));
        }
    }

    #[test]
    fn unchanged_fields_of_moving_things_are_not_sent_again_after_a_removal() {
        let old = things(0..1000, 1, 0.0);
        let new = things((0..1000).filter(|id| id % 11 != 0), 1, 5.0);
        let delta = between(&old, &new);
        assert!(delta.len() < 909 * 28, "{} bytes", delta.len());
        assert_eq!(apply(&old, &delta, new.len()), Some(new));
    }

    #[test]
    fn keys_of_small_things_are_not_sent_again() {
        let thing = |id: u32, moved: u32| format!(r#"{{"x":{},"y":{}}}"#, id * 7000 + moved, id * 3000 + moved);
        let [old, new] = [11, 22].map(|moved| (0..1000).map(|id| thing(id, moved)).collect::<String>().into_bytes());
        let delta = between(&old, &new);
        assert!(delta.len() < 1000 * 15, "{} bytes", delta.len());
        assert_eq!(apply(&old, &delta, new.len()), Some(new));
    }

    #[test]
    fn swapped_positions_are_not_sent_again() {
        let mut positions: Vec<_> = (0..1000).map(|id| f64::from(id).sin_cos()).collect();
        let old = serde_json::to_vec(&positions).unwrap();
        (0..50).for_each(|pair| positions.swap(pair * 20, pair * 20 + 1));
        let new = serde_json::to_vec(&positions).unwrap();
        let delta = between(&old, &new);
        assert!(delta.len() < 50 * 24, "{} bytes", delta.len());
        assert_eq!(apply(&old, &delta, new.len()), Some(new));
    }

    #[test]
    fn shuffled_list_takes_one_step_for_each_item() {
        let shuffled = (0..1009_u32).map(|at| u16::try_from(at * 719 % 1009).unwrap());
        let old = things(0..1009, 1, 0.0);
        let new = things(shuffled, 1, 0.0);
        let delta = between(&old, &new);
        assert!(delta.len() < 1009 * 6, "{} bytes", delta.len());
        assert_eq!(apply(&old, &delta, new.len()), Some(new));
    }

    #[test]
    fn changed_digit_in_a_long_text_of_digits_produces_a_small_delta() {
        let tiles: String = (0..5_000).map(|number: u32| number.to_string()).collect();
        let old = serde_json::to_vec(&json!({ "tiles": tiles, "turn": "north" })).unwrap();
        let mut new = old.clone();
        new[100] ^= 1;
        assert!(between(&old, &new).len() < 20);
    }

    /// A digit and two other bytes.
    fn text(length: std::ops::Range<usize>) -> impl Strategy<Value = Vec<u8>> {
        vec(b'9'..b'<', length)
    }

    proptest! {
        #[test]
        fn applying_a_delta_reproduces_the_new_bytes(
            old in text(0..400),
            edits in vec((0..400_usize, 0..40_usize, text(0..40)), 0..6),
        ) {
            let mut new = old.clone();
            for (start, length, bytes) in edits {
                new.splice(start.min(new.len())..(start + length).min(new.len()), bytes);
            }
            prop_assert_eq!(apply(&old, &between(&old, &new), new.len()), Some(new));
        }

        #[test]
        fn applying_an_arbitrary_delta_never_exceeds_the_size_limit(old: Vec<u8>, delta in vec(0..140_u8, 0..30)) {
            prop_assert!(apply(&old, &delta, 50).is_none_or(|new| new.len() <= 50));
        }
    }
}
