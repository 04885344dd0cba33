//! Applies messages in the compact encoding, which `compact` describes. They may be malformed.

use std::{mem::take, sync::Arc};

use serde_json::Number;

use super::{
    compact::{ADD, AGAIN, END, INTO, MARK, NUMBERS, REMOVE, SET, TICK, WITH_MOTION},
    motion::{EVEN_PACE, STOP, change, number_at, predicted, value_of},
    tape::{DOUBLE, HUNDREDTHS, INT, Number as Folded, SINGLE, TENTHS},
    tree::Tree,
};

/// Bounds the recursion. It is twice the depth that a room can save.
const DEPTH_MAX: usize = 256;
const NO_STEPS: &[u8] = &[END];

/// A message with a state, or with a patch to it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Compact<'a> {
    pub(crate) is_own: bool,
    pub(crate) is_whole: bool,
    has_codes: bool,
    content: &'a [u8],
}

/// What moves in a value, as far as a client has seen.
#[derive(Debug, Default)]
pub(crate) enum SeenMotion {
    #[default]
    Still,
    Number {
        kind: u8,
        change: f64,
    },
    /// Up to the last child that moves.
    Children(Vec<Self>),
}

/// Returns the numbers of a binary `$tick`, and `None` for any other message.
pub(crate) fn read_tick(message: &[u8]) -> Option<Vec<u64>> {
    let mut numbers = Cursor(message.strip_prefix(MARK)?.strip_prefix(&[TICK])?);
    Some(std::iter::from_fn(|| numbers.varint()).collect())
}

impl<'a> Compact<'a> {
    /// Returns `None` for a game's own binary data.
    pub(crate) fn of(message: &'a [u8]) -> Option<Self> {
        let (kind, content) = message.strip_prefix(MARK)?.split_first()?;
        Some(Self { is_own: kind & 2 != 0, is_whole: kind & 1 == 0, has_codes: kind & WITH_MOTION != 0, content })
    }

    /// Returns the state after this message, or `None` if the message is malformed or does not fit `state`.
    pub(crate) fn apply(self, mut state: Tree, motion: &mut SeenMotion) -> Option<Tree> {
        let mut reader = Reader { data: Cursor(self.content), names: Vec::new(), codes: Codes::default() };
        if self.has_codes {
            let pace = reader.data.signed()?.checked_add(EVEN_PACE)?;
            reader.codes = Codes { bytes: reader.data.counted()?, pace, ..Codes::default() };
        } else {
            *motion = SeenMotion::Still;
        }
        if self.is_whole {
            return reader.value(0);
        }
        let steps = if self.has_codes && reader.data.0.is_empty() { NO_STEPS } else { reader.data.counted()? };
        reader.change(&mut state, &mut Cursor(steps), motion, 0)?;
        Some(state)
    }
}

struct Reader<'a> {
    data: Cursor<'a>,
    names: Vec<Arc<str>>,
    codes: Codes<'a>,
}

#[derive(Default)]
struct Codes<'a> {
    bytes: &'a [u8],
    /// How many bits are read.
    at: usize,
    pace: i64,
    last_length: i64,
}

impl Codes<'_> {
    /// Reads up to 64 bits.
    fn bits(&mut self, count: u32) -> Option<u64> {
        let (start, shift) = (self.at / 8, self.at % 8);
        self.at += count as usize;
        let bytes = self.bytes.get(start..self.at.div_ceil(8))?;
        let word = bytes.iter().rev().fold(0, |word, byte| word << 8 | u128::from(*byte));
        (word >> shift & ((1 << count) - 1)).try_into().ok()
    }

    /// Reads the length of a miss, or [`STOP`].
    fn length(&mut self) -> Option<i64> {
        let zeros = (0..8).find(|_| self.bits(1) != Some(0))?;
        let folded = (1 << zeros) + self.bits(zeros)? - 1;
        Some(self.last_length + Folded { kind: INT, bits: folded }.unfolded())
            .filter(|length| (STOP..=64).contains(length))
    }

    fn miss(&mut self, length: i64) -> Option<i64> {
        self.last_length = length;
        let bits = self.bits(length.try_into().ok()?)?;
        let size = if length == 0 { 0 } else { 1 << (length - 1) | bits >> 1 }.cast_signed();
        Some(if bits & 1 == 0 { size } else { size.wrapping_neg() })
    }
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
            kind => as_tree(self.data.number(kind)?),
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

    fn change(
        &mut self,
        target: &mut Tree,
        steps: &mut Cursor<'_>,
        motion: &mut SeenMotion,
        depth: usize,
    ) -> Option<()> {
        let mut moving = if let SeenMotion::Children(moving) = take(motion) { moving } else { Vec::new() };
        match target {
            Tree::List(items) => self.change_children(Arc::make_mut(items), steps, &mut moving, depth + 1),
            Tree::Object(fields) => self.change_children(Arc::make_mut(fields), steps, &mut moving, depth + 1),
            _ => None,
        }?;
        while moving.pop_if(|last| matches!(last, SeenMotion::Still)).is_some() {}
        if !moving.is_empty() {
            *motion = SeenMotion::Children(moving);
        }
        Some(())
    }

    /// Applies the codes of a child that the steps skip.
    fn advance(&mut self, child: &mut Tree, motion: &mut SeenMotion, depth: usize) -> Option<()> {
        match *motion {
            SeenMotion::Still => {}
            SeenMotion::Number { kind, change } => match self.codes.length()? {
                STOP => *motion = SeenMotion::Still,
                length => {
                    let predicted = predicted(kind, as_float(child)?, change, self.codes.pace);
                    set_number(child, number_at(predicted.wrapping_add(self.codes.miss(length)?), kind), motion);
                }
            },
            SeenMotion::Children(_) => {
                // If all has stopped, the child stays shared with earlier states.
                let mut changed = child.clone();
                self.change(&mut changed, &mut Cursor(NO_STEPS), motion, depth)?;
                if !matches!(motion, SeenMotion::Still) {
                    *child = changed;
                }
            }
        }
        Some(())
    }

    fn change_children<C: Child>(
        &mut self,
        children: &mut Vec<C>,
        steps: &mut Cursor<'_>,
        moving: &mut Vec<SeenMotion>,
        depth: usize,
    ) -> Option<()> {
        let mut at = 0_usize;
        let mut last_nested = None;
        loop {
            let step = steps.length()?;
            let operation = step.to_le_bytes()[0] & 7;
            let skipped = at..if operation == END { children.len() } else { at.checked_add(step >> 3)? };
            at = skipped.end;
            for (child, motion) in
                children.get_mut(skipped.clone())?.iter_mut().zip(moving.iter_mut().skip(skipped.start))
            {
                self.advance(child.value(), motion, depth)?;
            }
            let packed = if matches!(operation, NUMBERS | REMOVE | AGAIN) { steps.byte()? } else { 1 << 3 };
            let end = at + usize::from(packed >> 3);
            if operation == END {
                return Some(());
            }
            moving.resize_with(moving.len().max(end), SeenMotion::default);
            match operation {
                ADD => {
                    children.insert(at, C::read(self, depth)?);
                    moving.insert(at, SeenMotion::Still);
                }
                REMOVE => {
                    children.get(at..end)?;
                    children.drain(at..end);
                    moving.drain(at..end);
                    continue;
                }
                _ => {
                    for (child, motion) in children.get_mut(at..end)?.iter_mut().map(C::value).zip(&mut moving[at..]) {
                        match operation {
                            SET => (*child, *motion) = (self.value(depth)?, SeenMotion::Still),
                            NUMBERS => set_number(child, self.data.number(packed & 7)?, motion),
                            INTO => {
                                last_nested = Some(*steps);
                                self.change(child, steps, motion, depth)?;
                            }
                            AGAIN => self.change(child, &mut last_nested?, motion, depth)?,
                            _ => return None,
                        }
                    }
                }
            }
            at = end;
        }
    }
}

fn set_number(child: &mut Tree, number: Folded, motion: &mut SeenMotion) {
    let change = as_float(child).map_or(0.0, |old| change(old, value_of(number)));
    (*child, *motion) = (as_tree(number), SeenMotion::Number { kind: number.kind, change });
}

fn as_float(tree: &Tree) -> Option<f64> {
    if let Tree::Number(number) = tree { number.as_f64() } else { None }
}

fn as_tree(number: Folded) -> Tree {
    let json = if number.kind == INT { Some(number.unfolded().into()) } else { Number::from_f64(value_of(number)) };
    json.map_or(Tree::Null, Tree::Number)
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

    fn counted(&mut self) -> Option<&'a [u8]> {
        let length = self.length()?;
        self.take(length)
    }

    fn counted_text(&mut self) -> Option<Arc<str>> {
        str::from_utf8(self.counted()?).ok().map(Arc::from)
    }

    fn signed(&mut self) -> Option<i64> {
        Some(self.number(INT)?.unfolded())
    }

    fn number(&mut self, kind: u8) -> Option<Folded> {
        let bits = match kind {
            SINGLE => u32::from_le_bytes(self.take(4)?.try_into().ok()?).into(),
            DOUBLE => u64::from_le_bytes(self.take(8)?.try_into().ok()?),
            INT | TENTHS | HUNDREDTHS => self.varint()?,
            _ => return None,
        };
        Some(Folded { kind, bits })
    }
}
