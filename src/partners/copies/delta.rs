//! Lossless binary deltas, made of literal bytes and ranges of the old data.
//!
//! Deltas do not parse JSON, so a standby can store states from any release. A delta is a sequence of steps. Each step
//! has three LEB128 numbers (literal length, range start, range length), followed by the literal. Applying a step
//! appends the literal and then that range of the old data.

/// Block size of the index, and the minimum length of a reused range.
const BLOCK: usize = 16;

/// Computes the delta from `old` to `new`.
pub(super) fn between(old: &[u8], new: &[u8]) -> Vec<u8> {
    let (mut delta, mut index) = (Vec::new(), None);
    // `new[..done]` is already encoded. The last reused range ended at `old_end`.
    let (mut done, mut old_end, mut at) = (0, 0, 0);
    while let Some(block) = block_at(new, at).filter(|_| old.len() >= BLOCK) {
        let is_there = |start: &usize| block_at(old, *start) == Some(block);
        // First look at the corresponding offset in `old`, because most edits do not change the length.
        let found = Some(old_end + at - done).filter(is_there);
        let found = found.or_else(|| Some(index.get_or_insert_with(|| Index::of(old)).find(block)).filter(is_there));
        let Some(start) = found else {
            at += 1;
            continue;
        };
        let before = old[..start].iter().rev().zip(new[done..at].iter().rev()).take_while(|(a, b)| a == b).count();
        let length = common_length(&old[start..], &new[at..]);
        write_step(&mut delta, &new[done..at - before], start - before, before + length);
        at += length;
        (done, old_end) = (at, start + length);
    }
    if done < new.len() {
        write_step(&mut delta, &new[done..], 0, 0);
    }
    delta
}

/// Applies a delta. Returns `None` if it is invalid for `old` or the result would exceed `bytes_max`.
pub(super) fn apply(old: &[u8], mut delta: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
    let mut new = Vec::with_capacity(old.len().min(bytes_max));
    while !delta.is_empty() {
        let (added, start, length) = (read_number(&mut delta)?, read_number(&mut delta)?, read_number(&mut delta)?);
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

    /// Returns a candidate offset for `block`, which the caller must verify.
    fn find(&self, block: u128) -> usize {
        self.0[self.slot(block)] as usize * BLOCK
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
    let blocks = a.as_chunks::<BLOCK>().0.iter().zip(b.as_chunks::<BLOCK>().0);
    let whole = blocks.take_while(|(a, b)| a == b).count() * BLOCK;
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

    proptest! {
        #[test]
        fn applying_a_delta_reproduces_the_new_bytes(
            old in vec(0..3_u8, 0..400),
            edits in vec((0..400_usize, 0..40_usize, vec(0..3_u8, 0..40)), 0..6),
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
