//! Describes which children of a small struct or tuple have changed.
//!
//! Things that move change in the same way, so comparing two patterns replaces writing and comparing their steps.

use super::tape::{Node, Tape};

const CHILDREN_MAX: u32 = u64::BITS / CODE_BITS;
const CODE_BITS: u32 = 4;

/// What has happened to a child.
#[derive(Clone, Copy)]
pub(super) enum Edit {
    Unchanged,
    /// It is now a number of this kind.
    Number(u8),
    /// It is now another value that is no number.
    Other,
}

/// The edit of each child, as a code of `CODE_BITS`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Pattern(u64);

impl Pattern {
    pub(super) const UNCHANGED: Self = Self(0);

    #[inline]
    pub(super) fn set(&mut self, child: usize, edit: Edit) {
        let code = match edit {
            Edit::Unchanged => 0,
            Edit::Other => 1,
            Edit::Number(kind) => kind + 2,
        };
        self.0 |= u64::from(code) << (child * CODE_BITS as usize);
    }

    /// The edits up to the last changed child.
    #[inline]
    pub(super) fn edits(self) -> impl Iterator<Item = Edit> {
        let codes = std::iter::successors(Some(self.0), |codes| Some(codes >> CODE_BITS));
        codes.take_while(|codes| *codes != 0).map(|codes| match codes.to_le_bytes()[0] % (1 << CODE_BITS) {
            0 => Edit::Unchanged,
            1 => Edit::Other,
            code => Edit::Number(code - 2),
        })
    }
}

/// The content of a value whose changes a pattern can describe: a small struct or tuple without nested values.
#[derive(Clone, Copy)]
pub(super) struct Scalars<'a> {
    pub(super) nodes: &'a [Node],
    pub(super) is_object: bool,
}

impl<'a> Scalars<'a> {
    #[inline]
    pub(super) fn at(tape: &'a Tape, at: usize) -> Option<Self> {
        let (first, rest) = tape.nodes.get(at..)?.split_first()?;
        let is_object = match *first {
            Node::Object { pairs: pairs @ ..=CHILDREN_MAX, nodes } if nodes == pairs * 2 => true,
            Node::List { items: items @ ..=CHILDREN_MAX, nodes } if nodes == items => false,
            _ => return None,
        };
        Some(Self { nodes: rest.get(..first.descendants())?, is_object })
    }

    /// The place of the first node that is not plainly the same in `other`. Texts are not compared.
    #[inline]
    pub(super) fn first_difference(self, other: Self) -> Option<usize> {
        self.nodes.iter().zip(other.nodes).position(|pair| match pair {
            (Node::Name(first), Node::Name(second)) => !std::ptr::eq(*first, *second),
            (Node::Number(first), Node::Number(second)) => first != second,
            _ => true,
        })
    }

    /// The child to which the node at `place` belongs.
    #[inline]
    pub(super) fn child(self, place: usize) -> usize {
        place >> u8::from(self.is_object)
    }

    pub(super) fn is_key(self, place: usize) -> bool {
        self.is_object && place.is_multiple_of(2)
    }
}
