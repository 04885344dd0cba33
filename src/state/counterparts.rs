//! Finds the keys that two objects have in common.

use std::{collections::HashMap, ops::Range};

use super::tape::Tape;

/// How many old keys are tried for a new one before it is looked up.
const TRIES_MAX: usize = 4;

/// The node ranges of the children that remain to be compared, in the old and the new [`Tape`].
#[derive(Debug, Clone)]
pub(super) struct Children {
    pub(super) old: Range<usize>,
    pub(super) new: Range<usize>,
}

/// Returns the node of each new key, and that of the same old key.
///
/// Most keys follow each other as before. Only the others are hashed, so a few changes in a large map cost little.
pub(super) fn counterparts(old: &Tape, new: &Tape, children: &Children) -> Vec<(usize, Option<usize>)> {
    let mut skipped = Vec::new();
    let mut rest = children.old.clone();
    let mut pairs = Vec::new();
    for key in keys(new, children.new.clone()) {
        let text = new.text(key);
        let place = keys(old, rest.clone()).take(TRIES_MAX).find(|place| old.text(*place) == text);
        if let Some(place) = place {
            skipped.extend(keys(old, rest.start..place));
            rest.start = old.after(place + 1);
        }
        pairs.push((key, place));
    }
    skipped.extend(keys(old, rest));
    let mut places = None;
    for (key, place) in pairs.iter_mut().filter(|(_, place)| place.is_none()) {
        let places: &HashMap<_, _> =
            places.get_or_insert_with(|| skipped.iter().map(|at| (old.text(*at), *at)).collect());
        *place = places.get(new.text(*key)).copied();
    }
    pairs
}

/// The nodes of the keys among these `pairs`.
#[inline]
pub(super) fn keys(tape: &Tape, mut pairs: Range<usize>) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let key = pairs.next()?;
        pairs.start = tape.after(key + 1);
        Some(key)
    })
}
