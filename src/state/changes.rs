//! Diffs two objects or two lists into kept, removed and added children.

use std::ops::Range;

use super::{
    counterparts::{Children, counterparts},
    tape::{Node, Tape},
};

/// The change to one child of an object or a list. The indexes point to the value's node, not to its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    /// The child exists in both the old and the new value, possibly with different contents.
    Kept {
        old: usize,
        new: usize,
    },
    /// A list's item that is known to be the same.
    Unchanged,
    Removed {
        old: usize,
    },
    Added {
        new: usize,
    },
}

/// The two tapes being compared.
#[derive(Clone, Copy)]
pub(super) struct Both<'a> {
    pub(super) old: &'a Tape,
    pub(super) new: &'a Tape,
    /// Whether both text buffers are identical, so that strings can be compared by offset and length.
    same_texts: bool,
}

impl<'a> Both<'a> {
    pub(super) fn new(old: &'a Tape, new: &'a Tape) -> Self {
        Self { old, new, same_texts: old.text == new.text }
    }

    /// Whether an old and a new key are the same.
    #[expect(clippy::inline_always, reason = "a call takes as long as the comparison")]
    #[inline(always)]
    pub(super) fn is_same_key(self, old: &Node, new: &Node) -> bool {
        match (old, new) {
            (Node::Text { start: old, bytes }, Node::Text { start: new, bytes: new_bytes })
                if self.same_texts && old == new && bytes == new_bytes =>
            {
                true
            }
            _ => self.old.is_same_text(old, self.new, new),
        }
    }

    /// All children of an object or a list.
    pub(super) fn children(self, old_at: usize, new_at: usize) -> Children {
        Children { old: old_at + 1..self.old.after(old_at), new: new_at + 1..self.new.after(new_at) }
    }

    /// Reports the changes between two objects, in the order of the new one. A key that has moved may be reported as
    /// both removed and added.
    pub(super) fn pairs(self, children: &Children, count: u32, mut report: impl FnMut(Change)) {
        let Self { old, new, .. } = self;
        let mut rest = children.clone();
        while !rest.old.is_empty()
            && !rest.new.is_empty()
            && self.is_same_key(&old.nodes[rest.old.start], &new.nodes[rest.new.start])
        {
            report(Change::Kept { old: rest.old.start + 1, new: rest.new.start + 1 });
            (rest.old.start, rest.new.start) = (old.after(rest.old.start + 1), new.after(rest.new.start + 1));
        }
        if !rest.old.is_empty() && !rest.new.is_empty() {
            for (key, place) in counterparts(old, new, rest.clone(), count as usize) {
                let Some(place) = place.filter(|place| rest.old.contains(place)) else {
                    report(Change::Added { new: key + 1 });
                    continue;
                };
                keys(old, rest.old.start..place).for_each(|key| report(Change::Removed { old: key + 1 }));
                report(Change::Kept { old: place + 1, new: key + 1 });
                rest.old.start = old.after(place + 1);
            }
        } else {
            keys(new, rest.new).for_each(|key| report(Change::Added { new: key + 1 }));
        }
        keys(old, rest.old).for_each(|key| report(Change::Removed { old: key + 1 }));
    }

    /// Reports the changes between two lists of different lengths. The common prefix and suffix count as kept.
    pub(super) fn items(self, children: &Children, mut report: impl FnMut(Change)) {
        let Self { old, new, .. } = self;
        let before = items(old, &children.old);
        let now = items(new, &children.new);
        let is_same = |(before, now): &(&usize, &usize)| old.is_same_at(**before, new, **now);
        let at_start = before.iter().zip(&now).take_while(is_same).count();
        let (before, now) = (&before[at_start..], &now[at_start..]);
        let at_end = before.iter().rev().zip(now.iter().rev()).take_while(is_same).count();
        let (before, now) = (&before[..before.len() - at_end], &now[..now.len() - at_end]);
        let both = before.len().min(now.len());
        (0..at_start).for_each(|_| report(Change::Unchanged));
        before.iter().zip(now).map(|(&old, &new)| Change::Kept { old, new }).for_each(&mut report);
        before.iter().skip(both).map(|&old| Change::Removed { old }).for_each(&mut report);
        now.iter().skip(both).map(|&new| Change::Added { new }).for_each(&mut report);
        (0..at_end).for_each(|_| report(Change::Unchanged));
    }
}

/// The nodes of the keys among these `pairs`.
#[inline]
fn keys(tape: &Tape, mut pairs: Range<usize>) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let key = pairs.next()?;
        pairs.start = tape.after(key + 1);
        Some(key)
    })
}

/// Returns the node indexes of a list's items.
fn items(tape: &Tape, items: &Range<usize>) -> Vec<usize> {
    let mut places = Vec::new();
    let mut at = items.start;
    while at < items.end {
        places.push(at);
        at = tape.after(at);
    }
    places
}
