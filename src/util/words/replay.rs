//! Turns a record into JSON.

use serde::Serialize;

use super::{DEPTH_MAX, MARK, NAME_SHIFT, PAYLOAD_SHIFT, QUOTING_MARK, names::NAMES_MAX, tag};
use crate::util::json_text::write_short_json;

/// Returns `None` if the record is malformed, or its JSON would exceed `bytes_max`.
pub(crate) fn to_json(record: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
    let (record, names_at) = record.split_last_chunk()?;
    let (value, names) = record.split_at_checked(u32::from_le_bytes(*names_at) as usize)?;
    let json = Vec::with_capacity(bytes_max.min(record.len() * 2));
    let mut replay = Replay { rest: names, names: Vec::new(), json, bytes_max };
    while !replay.rest.is_empty() {
        let head = replay.head().filter(|_| replay.names.len() < NAMES_MAX)?;
        let name = replay.text(head)?;
        replay.names.push(serde_json::to_vec(name).ok()?.into());
    }
    replay.rest = value.strip_prefix(&MARK).or_else(|| value.strip_prefix(&QUOTING_MARK))?;
    let head = replay.head()?;
    replay.value(head, 0)?;
    replay.rest.is_empty().then_some(replay.json)
}

#[derive(Clone, Copy)]
struct Head {
    tag: u32,
    name: u32,
    payload: u32,
}

struct Replay<'a> {
    rest: &'a [u8],
    /// As JSON strings.
    names: Vec<Box<[u8]>>,
    json: Vec<u8>,
    bytes_max: usize,
}

impl<'a> Replay<'a> {
    #[expect(clippy::inline_always, reason = "a call costs as much as most values")]
    #[inline(always)]
    fn value(&mut self, head: Head, depth: usize) -> Option<()> {
        match head.tag {
            ..tag::BOOL => self.integer(head),
            tag::BOOL => self.write(&(head.payload != 0)),
            tag::TEXT => self.text(head).and_then(|text| self.write(&text)),
            tag::NAME => self.name(head.payload),
            tag::NULL => self.write(&()),
            tag::F32 => self.take().and_then(|bytes| self.write(&f32::from_le_bytes(bytes))),
            tag::F64 => self.take().and_then(|bytes| self.write(&f64::from_le_bytes(bytes))),
            tag::LIST..=tag::STRUCT if depth < DEPTH_MAX => self.children(head.tag, depth + 1),
            tag::RAW => self.raw(),
            tag::QUOTED if depth < DEPTH_MAX => self.quoted(depth + 1),
            _ => None,
        }?;
        (self.json.len() <= self.bytes_max).then_some(())
    }

    fn children(&mut self, parent: u32, depth: usize) -> Option<()> {
        let [open, close] = if parent == tag::LIST { *b"[]" } else { *b"{}" };
        self.json.push(open);
        let mut head = self.head()?;
        while head.tag != tag::END {
            if parent == tag::STRUCT {
                self.name(head.name)?;
                self.json.push(b':');
            } else if parent == tag::MAP && head.name > 0 {
                self.name(head.name - 1)?;
                self.json.push(b':');
            } else if parent == tag::MAP {
                self.key(head, depth)?;
                head = self.head()?;
            }
            self.value(head, depth)?;
            head = self.head()?;
            if head.tag != tag::END {
                self.json.push(b',');
            }
        }
        self.json.push(close);
        Some(())
    }

    fn key(&mut self, head: Head, depth: usize) -> Option<()> {
        let quote = match head.tag {
            ..=tag::BOOL => Some(b'"'),
            tag::TEXT | tag::NAME => None,
            _ => return None,
        };
        self.json.extend(quote);
        self.value(head, depth)?;
        self.json.extend(quote);
        self.json.push(b':');
        Some(())
    }

    fn integer(&mut self, head: Head) -> Option<()> {
        if head.tag & tag::NEGATIVE != 0 {
            self.json.push(b'-');
        }
        match head.tag & !tag::NEGATIVE {
            tag::INTEGER_16 => self.write(&head.payload),
            tag::INTEGER_48 => {
                let low = u32::from_le_bytes(self.take()?);
                self.write(&(u64::from(head.payload) << 32 | u64::from(low)))
            }
            _ => self.take().and_then(|bytes| self.write(&u128::from_le_bytes(bytes))),
        }
    }

    fn quoted(&mut self, depth: usize) -> Option<()> {
        let start = self.json.len();
        let head = self.head()?;
        self.value(head, depth)?;
        let json = self.json.split_off(start);
        self.write(&str::from_utf8(&json).ok()?)
    }

    fn raw(&mut self) -> Option<()> {
        let text = self.head().and_then(|head| self.text(head))?;
        self.json.extend_from_slice(text.as_bytes());
        (self.head()?.tag == tag::END).then_some(())
    }

    fn name(&mut self, number: u32) -> Option<()> {
        self.json.extend_from_slice(self.names.get(number as usize)?);
        Some(())
    }

    fn write(&mut self, scalar: &impl Serialize) -> Option<()> {
        write_short_json(scalar, &mut self.json).ok().map(drop)
    }

    fn text(&mut self, head: Head) -> Option<&'a str> {
        let length = (head.tag == tag::TEXT).then_some(head.payload as usize)?;
        str::from_utf8(&self.rest.split_off(..length.next_multiple_of(4))?[..length]).ok()
    }

    fn head(&mut self) -> Option<Head> {
        let word = u32::from_le_bytes(self.take()?);
        let name = (word % (1 << PAYLOAD_SHIFT)) >> NAME_SHIFT;
        Some(Head { tag: word & tag::MASK, name, payload: word >> PAYLOAD_SHIFT })
    }

    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.rest.split_off(..N)?.first_chunk().copied()
    }
}
