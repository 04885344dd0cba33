//! Lossless deltas between two records of `util::words`.
//!
//! A delta has the number of new words, and then steps. A step is the byte `equal << 2 | changed`: it keeps `equal` old
//! words, and replaces the next `changed` with those that follow it. If `equal` is [`MANY`], its number follows first.
//! If `changed` is 0, the position of the next old word follows. Numbers have three bytes, little-endian.

type Word = [u8; 4];

const MANY: usize = 63;
const CHANGED_MAX: usize = 3;
/// The index is built after this many changes that closely follow another. Scattered changes have moved nothing.
const CLOSE_CHANGES: usize = 3;
/// After this many changes without a jump, only one in [`SEARCH_EVERY`] is searched for.
const MISSES_MAX: usize = 32;
/// A prime, so that each field of a list's items gets its turn.
const SEARCH_EVERY: usize = 7;

/// Computes the delta from `old` to `new`.
pub(super) fn between(old: &[u8], new: &[u8]) -> Vec<u8> {
    let old = old.as_chunks().0;
    let new = new.as_chunks().0;
    let mut search = Search { old, new, ..Search::default() };
    let mut delta = Vec::new();
    let mut from = 0;
    let mut at = 0;
    write_number(&mut delta, new.len());
    while at < new.len() {
        let equal = common_length(old, from, &new[at..]);
        (from, at) = (from + equal, at + equal);
        // Equal words at the end need a step too.
        let last_jump = (at == new.len()).then_some(0);
        if let Some(place) = last_jump.or_else(|| search.is_due(equal).then(|| search.better_place(from, at))?) {
            write_step(&mut delta, equal, 0);
            write_number(&mut delta, place);
            from = place;
            continue;
        }
        let differs = |next: &usize| new.get(at + next).is_some_and(|word| old.get(from + next) != Some(word));
        let changed = 1 + (1..CHANGED_MAX).take_while(differs).count();
        write_step(&mut delta, equal, changed);
        for word in &new[at..at + changed] {
            delta.extend_from_slice(word);
        }
        (from, at) = (from + changed, at + changed);
    }
    delta
}

/// Applies a delta. Returns `None` if it is invalid for `old` or the result would exceed `bytes_max`.
pub(super) fn apply(old: &[u8], mut delta: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
    let length = read_number(&mut delta).filter(|words| *words <= bytes_max / 4)?;
    let old = old.as_chunks().0;
    let mut new = Vec::<Word>::with_capacity(length);
    let mut from = 0;
    while let Some(step) = delta.split_off_first().copied().map(usize::from) {
        let equal = if step >> 2 == MANY { read_number(&mut delta)? } else { step >> 2 };
        let changed = step & CHANGED_MAX;
        if new.len() + equal + changed > length {
            return None;
        }
        new.extend_from_slice(old.get(from..).unwrap_or_default().get(..equal)?);
        for _ in 0..changed {
            new.push(*delta.split_off(..4)?.first_chunk()?);
        }
        from = if changed == 0 { read_number(&mut delta)? } else { from + equal + changed };
    }
    (new.len() == length).then(|| new.into_flattened())
}

/// Finds words that have moved.
#[derive(Default)]
struct Search<'a> {
    old: &'a [Word],
    new: &'a [Word],
    /// A hash table of the first position of each pair of old words; empty until it is needed.
    index: Vec<u32>,
    close_changes: usize,
    misses: usize,
    /// The distance from the new words to the old ones before the last jump.
    former_shift: usize,
}

impl Search<'_> {
    /// Counts a change that follows `equal` words, and returns whether it is worth a search.
    fn is_due(&mut self, equal: usize) -> bool {
        self.close_changes += usize::from(equal < MANY);
        self.misses = if equal < MANY { self.misses + 1 } else { 0 };
        self.misses < MISSES_MAX || self.misses.is_multiple_of(SEARCH_EVERY)
    }

    /// Returns an old position from which at least two more words are equal than from `from`.
    fn better_place(&mut self, from: usize, at: usize) -> Option<usize> {
        let old = self.old;
        let new = &self.new[at..];
        // The index cannot tell the places of a common pair apart, such as those of two tiles in a map.
        let likely = [at, old.len().wrapping_sub(new.len()), at.wrapping_add(self.former_shift)];
        let mut best = 0;
        let mut longest = 0;
        for place in likely.into_iter().chain(self.find(new)).filter(|place| old.get(*place) == new.first()) {
            let length = common_length(old, place, new);
            if length > longest {
                best = place;
                longest = length;
            }
        }
        (1..longest).find(|next| old.get(from + next) != Some(&new[*next]))?;
        self.former_shift = from.wrapping_sub(at);
        self.misses = 0;
        Some(best)
    }

    fn find(&mut self, words: &[Word]) -> Option<usize> {
        let pair = words.first_chunk().filter(|_| self.close_changes >= CLOSE_CHANGES)?;
        let slots = self.old.len().next_power_of_two();
        if self.index.is_empty() {
            let mut index = vec![0; slots];
            #[expect(clippy::cast_possible_truncation, reason = "positions have three bytes")]
            for (place, pair) in self.old.array_windows().enumerate().rev() {
                index[hash(*pair) & (slots - 1)] = place as u32;
            }
            self.index = index;
        }
        Some(self.index[hash(*pair) & (slots - 1)] as usize)
    }
}

fn hash(pair: [Word; 2]) -> usize {
    let both = u64::from(u32::from_le_bytes(pair[0])) | u64::from(u32::from_le_bytes(pair[1])) << 32;
    ((both ^ both >> 43).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) as usize
}

fn common_length(old: &[Word], from: usize, new: &[Word]) -> usize {
    old.get(from..).unwrap_or_default().iter().zip(new).take_while(|(old, new)| old == new).count()
}

fn write_step(delta: &mut Vec<u8>, equal: usize, changed: usize) {
    delta.push((equal.min(MANY) << 2 | changed).to_le_bytes()[0]);
    if equal >= MANY {
        write_number(delta, equal);
    }
}

fn write_number(delta: &mut Vec<u8>, number: usize) {
    delta.extend_from_slice(&number.to_le_bytes()[..3]);
}

fn read_number(delta: &mut &[u8]) -> Option<usize> {
    Some(delta.split_off(..3)?.iter().rfold(0, |number, byte| number << 8 | usize::from(*byte)))
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    /// Words of few kinds, so that many places look alike.
    fn words(length: std::ops::Range<usize>) -> impl Strategy<Value = Vec<Word>> {
        vec((0..5_u32).prop_map(u32::to_le_bytes), length)
    }

    proptest! {
        #[test]
        fn applying_a_delta_reproduces_the_new_words(
            old in words(0..400),
            edits in vec((0..400_usize, 0..9_usize, words(0..9)), 0..6),
        ) {
            let mut new = old.clone();
            for (start, length, words) in edits {
                new.splice(start.min(new.len())..(start + length).min(new.len()), words);
            }
            let old = old.into_flattened();
            let new = new.into_flattened();
            let delta = between(&old, &new);
            prop_assert!(new.is_empty() || apply(&old, &delta, new.len() - 1).is_none());
            prop_assert_eq!(apply(&old, &delta, new.len()), Some(new));
        }
    }
}
