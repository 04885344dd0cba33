//! Writes a script's view to a [`Tape`].

use super::{
    rounding::{HUNDREDTHS, TENTHS},
    tape::{INT, Node, Number, Tape},
    tape_writer::place,
};
use crate::util::sink::{Container, Key, Sink};

/// From here on, every `f64` is an integer.
const FRACTIONS_END: f64 = 1.0 / f64::EPSILON;

pub(crate) struct TapeSink<'a> {
    tape: &'a mut Tape,
    decimals: Option<u8>,
}

impl<'a> TapeSink<'a> {
    /// Appends to `tape`, and rounds numbers to 0, 1 or 2 `decimals`.
    pub(crate) fn new(tape: &'a mut Tape, decimals: Option<u8>) -> Self {
        tape.is_of_script = true;
        Self { tape, decimals }
    }

    /// Builds the node in its place. `Vec::push` builds it on the stack, and its copy then waits for those stores.
    #[inline]
    fn push(&mut self, node: impl FnOnce() -> Node) {
        self.tape.nodes.extend(std::iter::once_with(node));
    }

    fn index(&mut self, index: u32) {
        let start = place(self.tape.text.len());
        // Writing to a `Vec` cannot fail.
        _ = Number::whole(INT, index.into()).write(&mut self.tape.text);
        let bytes = place(self.tape.text.len()) - start;
        self.push(|| Node::Text { start, bytes });
    }
}

impl Sink for TapeSink<'_> {
    type Opened = (Container, usize);

    #[inline]
    fn null(&mut self) {
        self.push(|| Node::Null);
    }

    #[inline]
    fn flag(&mut self, flag: bool) {
        self.push(|| Node::Bool(flag));
    }

    #[inline]
    fn integer(&mut self, number: i64) {
        self.push(|| Node::Number(Number::whole(INT, number)));
    }

    #[inline]
    fn float(&mut self, number: f64) {
        let exact = Number::double(number);
        let rounded = match self.decimals {
            #[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
            Some(0) if number.abs() < FRACTIONS_END => Some(Number::whole(INT, number.round() as i64)),
            Some(1) => TENTHS.apply(exact),
            Some(2) => HUNDREDTHS.apply(exact),
            _ => None,
        };
        self.push(|| Node::Number(rounded.unwrap_or(exact)));
    }

    #[inline]
    fn text(&mut self, text: &str) {
        self.tape.push_text(text);
    }

    #[inline]
    fn key(&mut self, key: &Key) {
        match key {
            Key::Name(name) => self.push(|| Node::Name(name)),
            Key::Index(index) => self.index(*index),
            Key::Text(text) => self.text(text),
        }
    }

    #[inline]
    fn open(&mut self, container: Container) -> Self::Opened {
        self.null();
        (container, self.tape.nodes.len() - 1)
    }

    #[inline]
    fn close(&mut self, (container, start): Self::Opened, children: u32) {
        let nodes = place(self.tape.nodes.len() - start - 1);
        self.tape.nodes[start] = match container {
            Container::List => Node::List { items: children, nodes },
            Container::Object => Node::Object { pairs: children, nodes },
        };
    }
}
