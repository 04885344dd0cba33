//! Stores a serialized value as a flat list of nodes (a "tape"), which is fast to write and compare.

use serde::Serialize;

/// A scalar, or the header of a list or an object. The children's nodes follow the header.
#[derive(Debug, Clone, Copy)]
pub(super) enum Node {
    Null,
    Bool(bool),
    Number(Number),
    /// A string, stored as a range of the tape's text buffer.
    Text {
        start: u32,
        bytes: u32,
    },
    /// The name of a struct field or an enum variant, or a key that a script's source has.
    Name(&'static str),
    /// A list. `nodes` is the total number of descendant nodes.
    List {
        items: u32,
        nodes: u32,
    },
    /// An object. Each pair is a key node (`Text` or `Name`) followed by a value.
    Object {
        pairs: u32,
        nodes: u32,
    },
}

/// A number in the representation of the compact encoding, which is cheap to compare.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Number {
    pub(super) kind: u8,
    pub(super) bits: u64,
}

/// A zigzag-encoded integer.
pub(super) const INT: u8 = 0;
/// An `f32`.
pub(super) const SINGLE: u8 = 1;
/// An `f64`.
pub(super) const DOUBLE: u8 = 2;
/// A fixed-point number in tenths.
pub(super) const TENTHS: u8 = 3;
/// A fixed-point number in hundredths.
pub(super) const HUNDREDTHS: u8 = 4;
/// An integer of 2^63 or more, not zigzag-encoded. Compact messages send it as an `f64`.
pub(super) const LARGE: u8 = 5;

impl Number {
    /// Zigzag-encodes an integer: 0, -1, 1, -2, … as 0, 1, 2, 3, …
    #[inline]
    pub(super) fn whole(kind: u8, number: i64) -> Self {
        Self { kind, bits: (number << 1 ^ number >> 63).cast_unsigned() }
    }

    #[inline]
    pub(super) fn single(number: f32) -> Self {
        Self { kind: SINGLE, bits: number.to_bits().into() }
    }

    #[inline]
    pub(super) fn double(number: f64) -> Self {
        Self { kind: DOUBLE, bits: number.to_bits() }
    }

    /// Converts an integer to `f64` if its encoding needs more than 53 bits, which JavaScript cannot decode exactly.
    #[inline]
    pub(super) fn readable(self) -> Self {
        if self.bits < 1 << 53 || !matches!(self.kind, INT | LARGE) {
            return self;
        }
        #[expect(clippy::cast_precision_loss, reason = "clients have no other numbers of this size")]
        Self::double(if self.kind == LARGE { self.bits as f64 } else { self.unfolded() as f64 })
    }

    /// Its size in a compact message, without its kind.
    #[inline]
    pub(super) fn bytes(self) -> usize {
        match self.kind {
            SINGLE => 4,
            DOUBLE => 8,
            _ => (self.bits | 1).ilog2() as usize / 7 + 1,
        }
    }

    /// Decodes the zigzag-encoded integer.
    pub(super) fn unfolded(self) -> i64 {
        (self.bits >> 1).cast_signed() ^ -(self.bits & 1).cast_signed()
    }

    #[expect(clippy::cast_possible_truncation, reason = "the upper half is empty")]
    pub(super) fn as_single(self) -> f32 {
        f32::from_bits(self.bits as u32)
    }

    pub(super) fn as_double(self) -> f64 {
        f64::from_bits(self.bits)
    }
}

/// Why a state cannot be serialized. A tape has the same restrictions as JSON.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the state cannot be written as JSON: {0}")]
pub struct Unwritable(pub(super) String);

/// A serialized value that can be encoded for players and diffed against another. Reuse a tape to keep its allocations.
#[derive(Debug, Clone)]
pub struct Tape {
    pub(super) nodes: Vec<Node>,
    pub(super) text: Vec<u8>,
    /// The NaNs and infinities that were written as null, with their node positions.
    pub(super) non_finite: Vec<(usize, f64)>,
    /// Whether some keys are in another order than they were written in.
    pub(super) is_reordered: bool,
    /// Whether a script has written it, whose numbers have no types.
    pub(super) is_of_script: bool,
    /// Whether serde's integers from 2^53 on are written as strings.
    pub(crate) quotes_integers: bool,
}

impl Node {
    /// The number of items in a list, or of pairs in an object.
    pub(super) fn count(self) -> u32 {
        match self {
            Self::List { items: count, .. } | Self::Object { pairs: count, .. } => count,
            _ => 0,
        }
    }

    /// The number of nodes that follow as the content of a list or an object.
    #[inline]
    pub(super) fn descendants(self) -> usize {
        match self {
            Self::List { nodes, .. } | Self::Object { nodes, .. } => nodes as usize,
            _ => 0,
        }
    }
}

impl Default for Tape {
    /// A tape that holds null.
    fn default() -> Self {
        Self {
            nodes: vec![Node::Null],
            text: Vec::new(),
            non_finite: Vec::new(),
            is_reordered: false,
            is_of_script: false,
            quotes_integers: false,
        }
    }
}

impl Tape {
    /// Serializes `value`, replacing the tape's contents.
    ///
    /// # Errors
    /// [`Unwritable`], for example for a map whose keys are structs. The tape then holds null.
    pub fn write(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), Unwritable> {
        self.replace(|tape| value.serialize(tape))
    }

    /// Like [`write`](Self::write), with the one value that `append` adds to the emptied tape.
    pub(crate) fn replace(
        &mut self,
        append: impl FnOnce(&mut Self) -> Result<(), Unwritable>,
    ) -> Result<(), Unwritable> {
        self.nodes.clear();
        self.text.clear();
        self.non_finite.clear();
        self.is_reordered = false;
        self.is_of_script = false;
        let written = append(self).and_then(|()| {
            // Text offsets and node counts are 32-bit.
            let fits = u32::try_from(self.text.len().max(self.nodes.len())).is_ok();
            if fits { Ok(()) } else { Err(Unwritable("it is larger than 4 GiB".to_owned())) }
        });
        if written.is_err() {
            *self = Self::default();
        }
        written
    }

    /// Whether the tape's value is null.
    pub fn is_null(&self) -> bool {
        matches!(self.nodes.first(), None | Some(Node::Null))
    }

    /// Whether both tapes have the same value.
    pub fn is_same(&self, other: &Self) -> bool {
        self.is_same_at(0, other, 0)
    }

    /// The cost of writing and comparing this tape, in nodes.
    pub(crate) fn weight(&self) -> usize {
        self.nodes.len() + self.text.len() / size_of::<Node>()
    }

    #[inline]
    pub(super) fn node(&self, at: usize) -> Node {
        self.nodes.get(at).copied().unwrap_or(Node::Null)
    }

    /// Returns the index just past the value at `at`, including its descendants.
    #[inline]
    pub(super) fn after(&self, at: usize) -> usize {
        at + 1 + self.node(at).descendants()
    }

    /// The text of a node in UTF-8; empty if it has none.
    pub(super) fn text(&self, at: usize) -> &[u8] {
        self.text_of(&self.node(at))
    }

    #[inline]
    fn text_of(&self, node: &Node) -> &[u8] {
        match *node {
            Node::Name(name) => name.as_bytes(),
            Node::Text { start, bytes } => {
                let start = start as usize;
                let bytes = bytes as usize;
                self.text.get(start..start + bytes).unwrap_or_default()
            }
            _ => &[],
        }
    }

    /// Whether the value at index `at` equals the value at index `there` in `other`.
    pub(super) fn is_same_at(&self, at: usize, other: &Self, there: usize) -> bool {
        let ones = self.nodes.get(at..self.after(at)).unwrap_or_default();
        let others = other.nodes.get(there..other.after(there)).unwrap_or_default();
        ones.len() == others.len() && ones.iter().zip(others).all(|(one, another)| self.are_same(one, other, another))
    }

    /// Whether node `at` equals node `there` of `other`. For lists and objects, compares only the lengths.
    #[inline]
    pub(super) fn is_same_node(&self, at: usize, other: &Self, there: usize) -> bool {
        self.are_same(self.nodes.get(at).unwrap_or(&Node::Null), other, other.nodes.get(there).unwrap_or(&Node::Null))
    }

    /// Like [`is_same_node`](Self::is_same_node), for `one` of this tape's nodes and `another` of the `other`'s.
    #[expect(clippy::inline_always, reason = "a call takes as long as the comparison")]
    #[inline(always)]
    pub(super) fn are_same(&self, one: &Node, other: &Self, another: &Node) -> bool {
        match (one, another) {
            (Node::Null, Node::Null) => true,
            (Node::Bool(one), Node::Bool(another)) => one == another,
            (Node::Number(one), Node::Number(another)) => one == another,
            (Node::Text { .. } | Node::Name(_), Node::Text { .. } | Node::Name(_)) => {
                self.is_same_text(one, other, another)
            }
            (Node::List { items, .. }, Node::List { items: others, .. }) => items == others,
            (Node::Object { pairs, .. }, Node::Object { pairs: others, .. }) => pairs == others,
            _ => false,
        }
    }

    /// Like [`are_same`](Self::are_same), for texts and names.
    #[expect(clippy::inline_always, reason = "a call takes as long as the comparison")]
    #[inline(always)]
    pub(super) fn is_same_text(&self, one: &Node, other: &Self, another: &Node) -> bool {
        match (one, another) {
            // Equal names usually have the same address.
            (Node::Name(one), Node::Name(another)) if std::ptr::eq(*one, *another) => true,
            // Short texts are compared as numbers, which is much faster than a call of `memcmp`.
            (&Node::Text { start, bytes: bytes @ ..=16 }, &Node::Text { start: there, bytes: others })
                if let (Some(one), Some(another)) = (self.word(start), other.word(there)) =>
            {
                bytes == others && (one ^ another).trailing_zeros() >= bytes * 8
            }
            _ => self.text_of(one) == other.text_of(another),
        }
    }

    /// The 16 bytes of text from `start` on, with the first as the lowest.
    #[inline]
    fn word(&self, start: u32) -> Option<u128> {
        let start = start as usize;
        self.text.get(start..start + 16)?.first_chunk().copied().map(u128::from_le_bytes)
    }
}

#[cfg(test)]
mod tests {
    use crate::state::compact::tests::tape;

    #[test]
    fn texts_that_differ_in_one_byte_or_in_length_are_told_apart() {
        // A short text is read together with those behind it.
        let view = |text: &str, behind: &str| tape(&(text, behind.repeat(20)));
        for length in 0..20 {
            let text = "a".repeat(length);
            let is_same = |other: &str, behind| view(&text, "a").is_same_node(1, &view(other, behind), 1);
            assert!(is_same(&text, "b") && !is_same(&"a".repeat(length + 1), "a"), "{length} bytes");
            for at in 0..length {
                let mut other = text.clone();
                other.replace_range(at..=at, "!");
                assert!(!is_same(&other, "a"), "byte {at} of {length}");
            }
        }
    }
}
