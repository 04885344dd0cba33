//! Finds the keys that two objects have in common.

use std::{
    collections::HashMap,
    hash::{Hash, Hasher},
    ops::Range,
};

use super::tape::Tape;

/// The node ranges of the children that remain to be compared, in the old and the new [`Tape`].
#[derive(Debug, Clone)]
pub(super) struct Children {
    pub(super) old: Range<usize>,
    pub(super) new: Range<usize>,
}

/// A key's text, which is hashed without its length because that is faster.
#[derive(PartialEq, Eq)]
struct Key<'a>(&'a [u8]);

impl Hash for Key<'_> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write(self.0);
    }
}

/// A key whose counterpart has not come yet.
#[derive(Clone, Copy)]
enum Waiting {
    Old { place: usize },
    New { pair: usize },
}

/// Returns the node of each new key, and that of the same old key. `count` is about the number of keys in one object.
///
/// Most keys follow each other as before. Where they do not, the two objects take turns to set a key aside until they
/// are in step again, so only the keys around a change are hashed.
pub(super) fn counterparts(old: &Tape, new: &Tape, mut rest: Children, count: usize) -> Vec<(usize, Option<usize>)> {
    let mut pairs = Vec::with_capacity(count);
    let mut waiting = HashMap::with_capacity(2 * count);
    let mut is_old_turn = true;
    loop {
        let Children { old: Range { start: place, .. }, new: Range { start: key, .. } } = rest;
        let is_old = match (rest.old.is_empty(), rest.new.is_empty()) {
            (true, true) => return pairs,
            (false, false) if old.is_same_text(&old.nodes[place], new, &new.nodes[key]) => {
                pairs.push((key, Some(place)));
                (rest.old.start, rest.new.start) = (old.after(place + 1), new.after(key + 1));
                continue;
            }
            (false, false) => is_old_turn,
            (_, is_new_over) => is_new_over,
        };
        let (text, next) = if is_old {
            rest.old.start = old.after(place + 1);
            (old.text(place), Waiting::Old { place })
        } else {
            rest.new.start = new.after(key + 1);
            pairs.push((key, None));
            (new.text(key), Waiting::New { pair: pairs.len() - 1 })
        };
        match (*waiting.entry(Key(text)).or_insert(next), next) {
            // This object is behind, so it keeps its turn.
            (Waiting::Old { place }, Waiting::New { pair }) | (Waiting::New { pair }, Waiting::Old { place }) => {
                pairs[pair].1 = Some(place);
            }
            _ => is_old_turn = !is_old,
        }
    }
}
