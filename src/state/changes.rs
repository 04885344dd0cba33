//! Diffs two objects or two lists into kept, removed and added children.

use std::ops::Range;

use super::{
    counterparts::{Children, counterparts, keys},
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

    /// Whether two keys are the same.
    #[inline]
    pub(super) fn is_same_key(self, old_at: usize, new_at: usize) -> bool {
        match (self.old.nodes.get(old_at), self.new.nodes.get(new_at)) {
            // Inlined fast path: field names usually have the same address.
            (Some(Node::Name(old)), Some(Node::Name(new))) if std::ptr::eq(*old, *new) => true,
            _ => self.is_same_text(old_at, new_at),
        }
    }

    fn is_same_text(self, old_at: usize, new_at: usize) -> bool {
        match (self.old.nodes.get(old_at), self.new.nodes.get(new_at)) {
            (Some(Node::Text { start: old, bytes }), Some(Node::Text { start: new, bytes: new_bytes }))
                if self.same_texts && old == new && bytes == new_bytes =>
            {
                true
            }
            _ => self.old.text(old_at) == self.new.text(new_at),
        }
    }

    /// All children of an object or a list.
    pub(super) fn children(self, old_at: usize, new_at: usize) -> Children {
        Children { old: old_at + 1..self.old.after(old_at), new: new_at + 1..self.new.after(new_at) }
    }

    /// Reports the changes between two objects, in the order of the new one. A key that has moved may be reported as
    /// both removed and added.
    pub(super) fn pairs(self, children: &Children, mut report: impl FnMut(Change)) {
        let Self { old, new, .. } = self;
        let mut rest = children.clone();
        while !rest.old.is_empty() && !rest.new.is_empty() && self.is_same_key(rest.old.start, rest.new.start) {
            report(Change::Kept { old: rest.old.start + 1, new: rest.new.start + 1 });
            (rest.old.start, rest.new.start) = (old.after(rest.old.start + 1), new.after(rest.new.start + 1));
        }
        if !rest.new.is_empty() {
            for (key, place) in counterparts(old, new, &rest) {
                let Some(place) = place.filter(|place| rest.old.contains(place)) else {
                    report(Change::Added { new: key + 1 });
                    continue;
                };
                keys(old, rest.old.start..place).for_each(|key| report(Change::Removed { old: key + 1 }));
                report(Change::Kept { old: place + 1, new: key + 1 });
                rest.old.start = old.after(place + 1);
            }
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
        let (head, before) = before.split_at(at_start);
        let (new_head, now) = now.split_at(at_start);
        let at_end = before.iter().rev().zip(now.iter().rev()).take_while(is_same).count();
        let (before, tail) = before.split_at(before.len() - at_end);
        let (now, new_tail) = now.split_at(now.len() - at_end);
        let kept = |(&old, &new): (&usize, &usize)| Change::Kept { old, new };
        let both = before.len().min(now.len());
        head.iter().zip(new_head).map(kept).for_each(&mut report);
        before.iter().zip(now).map(kept).for_each(&mut report);
        before.iter().skip(both).map(|&old| Change::Removed { old }).for_each(&mut report);
        now.iter().skip(both).map(|&new| Change::Added { new }).for_each(&mut report);
        tail.iter().zip(new_tail).map(kept).for_each(&mut report);
    }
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
