//! Applies messages in the compact encoding, which `compact` describes. They may be malformed.

use std::sync::Arc;

use serde_json::Number;

use super::{
    compact::{ADD, AGAIN, END, INTO, MARK, NUMBERS, REMOVE, SET},
    tape::{DOUBLE, HUNDREDTHS, INT, SINGLE, TENTHS},
    tree::Tree,
};

/// Bounds the recursion. It is twice the depth that a room can save.
const DEPTH_MAX: usize = 256;

/// A message with a state, or with a patch to it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Compact<'a> {
    pub(crate) is_own: bool,
    pub(crate) is_whole: bool,
    content: &'a [u8],
}

impl<'a> Compact<'a> {
    /// Returns `None` for a game's own binary data.
    pub(crate) fn of(message: &'a [u8]) -> Option<Self> {
        let (kind, content) = message.strip_prefix(MARK)?.split_first()?;
        Some(Self { is_own: kind & 2 != 0, is_whole: kind & 1 == 0, content })
    }

    /// Returns the state after this message, or `None` if the message is malformed or does not fit `state`.
    pub(crate) fn apply(self, mut state: Tree) -> Option<Tree> {
        let mut reader = Reader { data: Cursor(self.content), names: Vec::new() };
        if self.is_whole {
            return reader.value(0);
        }
        let length = reader.data.length()?;
        let mut steps = Cursor(reader.data.take(length)?);
        reader.change(&mut state, &mut steps, 0)?;
        Some(state)
    }
}

struct Reader<'a> {
    data: Cursor<'a>,
    names: Vec<Arc<str>>,
}

/// An item of a list, or a field of an object.
trait Child: Sized {
    fn read(reader: &mut Reader<'_>, depth: usize) -> Option<Self>;
    fn value(&mut self) -> &mut Tree;
}

impl Child for Tree {
    fn read(reader: &mut Reader<'_>, depth: usize) -> Option<Self> {
        reader.value(depth)
    }

    fn value(&mut self) -> &mut Tree {
        self
    }
}

impl Child for (Arc<str>, Tree) {
    fn read(reader: &mut Reader<'_>, depth: usize) -> Option<Self> {
        Some((reader.key()?, reader.value(depth)?))
    }

    fn value(&mut self) -> &mut Tree {
        &mut self.1
    }
}

impl Reader<'_> {
    fn value(&mut self, depth: usize) -> Option<Tree> {
        Some(match self.data.byte().filter(|_| depth < DEPTH_MAX)? {
            5 => Tree::Null,
            6 => Tree::Bool(false),
            7 => Tree::Bool(true),
            8 => Tree::Text(self.data.counted_text()?),
            9 => Tree::List(self.children(depth + 1)?),
            10 => Tree::Object(self.children(depth + 1)?),
            kind => self.data.number(kind)?,
        })
    }

    fn children<C: Child>(&mut self, depth: usize) -> Option<Arc<Vec<C>>> {
        let count = self.data.length()?;
        let mut children = (0..count).map(|_| C::read(self, depth)).collect::<Option<Vec<_>>>()?;
        children.shrink_to_fit();
        Some(Arc::new(children))
    }

    fn key(&mut self) -> Option<Arc<str>> {
        let place = self.data.length()?;
        if place % 2 == 0 {
            return self.data.text(place / 2);
        }
        if place / 2 == self.names.len() {
            self.names.push(self.data.counted_text()?);
        }
        self.names.get(place / 2).cloned()
    }

    fn change(&mut self, target: &mut Tree, steps: &mut Cursor<'_>, depth: usize) -> Option<()> {
        match target {
            Tree::List(items) => self.change_children(Arc::make_mut(items), steps, depth + 1),
            Tree::Object(fields) => self.change_children(Arc::make_mut(fields), steps, depth + 1),
            _ => None,
        }
    }

    fn change_children<C: Child>(&mut self, children: &mut Vec<C>, steps: &mut Cursor<'_>, depth: usize) -> Option<()> {
        let mut at = 0_usize;
        let mut last_nested = None;
        loop {
            let step = steps.length()?;
            let operation = step.to_le_bytes()[0] & 7;
            at = at.checked_add(step >> 3).filter(|at| *at <= children.len())?;
            let packed = if matches!(operation, NUMBERS | REMOVE | AGAIN) { steps.byte()? } else { 1 << 3 };
            let end = at + usize::from(packed >> 3);
            match operation {
                END => return Some(()),
                ADD => children.insert(at, C::read(self, depth)?),
                REMOVE => {
                    children.get(at..end)?;
                    children.drain(at..end);
                    continue;
                }
                _ => {
                    for child in children.get_mut(at..end)?.iter_mut().map(C::value) {
                        match operation {
                            SET => *child = self.value(depth)?,
                            NUMBERS => *child = self.data.number(packed & 7)?,
                            INTO => {
                                last_nested = Some(*steps);
                                self.change(child, steps, depth)?;
                            }
                            AGAIN => self.change(child, &mut last_nested?, depth)?,
                            _ => return None,
                        }
                    }
                }
            }
            at = end;
        }
    }
}

/// The bytes that are still to be read.
#[derive(Clone, Copy)]
struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.0.split_off(..length)
    }

    fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    fn varint(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    fn length(&mut self) -> Option<usize> {
        self.varint()?.try_into().ok()
    }

    fn text(&mut self, length: usize) -> Option<Arc<str>> {
        str::from_utf8(self.take(length)?).ok().map(Arc::from)
    }

    fn counted_text(&mut self) -> Option<Arc<str>> {
        let length = self.length()?;
        self.text(length)
    }

    fn signed(&mut self) -> Option<i64> {
        let folded = self.varint()?;
        Some((folded >> 1).cast_signed() ^ -(folded & 1).cast_signed())
    }

    #[expect(clippy::cast_precision_loss, reason = "rounded numbers are below 1e15")]
    fn number(&mut self, kind: u8) -> Option<Tree> {
        let float = match kind {
            INT => return Some(Tree::Number(self.signed()?.into())),
            SINGLE => f32::from_le_bytes(self.take(4)?.try_into().ok()?).into(),
            DOUBLE => f64::from_le_bytes(self.take(8)?.try_into().ok()?),
            TENTHS => self.signed()? as f64 / 10.0,
            HUNDREDTHS => self.signed()? as f64 / 100.0,
            _ => return None,
        };
        Some(Number::from_f64(float).map_or(Tree::Null, Tree::Number))
    }
}
