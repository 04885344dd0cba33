//! A record of serde's calls in 4-byte words. It is much cheaper to write and to compare than JSON, since numbers keep
//! their bits and rarely change their width. [`to_json`] makes it the text that `write_short_json` gives for the value.
//!
//! ```text
//! record   MARK, a value, each name as a TEXT, the offset of the first name
//! head     a tag (6 bits), the number of the field's name (10 bits), a payload (16 bits)
//! ```
//! A value is a head and the words that its tag calls for. All are little-endian. Servers of different releases exchange
//! records, so a change of the layout needs a new mark, and a field in `partners::attribute` that announces it.

mod names;
#[allow(dead_code, reason = "only for scripts, which some builds lack")]
pub(crate) mod quoting;
mod replay;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use replay::to_json;
pub(crate) use writer::Writer;

/// No JSON text starts like this.
const MARK: [u8; 4] = *b"\0wds";
/// Replaces `MARK` in a record that has a `QUOTED`.
const QUOTING_MARK: [u8; 4] = *b"\0wdq";
/// `serde_json` reads nothing deeper.
const DEPTH_MAX: usize = 128;
const NAME_SHIFT: u32 = 6;
const PAYLOAD_SHIFT: u32 = 16;

mod tag {
    pub(super) const MASK: u32 = (1 << super::NAME_SHIFT) - 1;

    /// An integer whose magnitude is the payload.
    pub(super) const INTEGER_16: u32 = 0;
    /// The payload has the high bits, and a word the low ones.
    pub(super) const INTEGER_48: u32 = 2;
    /// Four words follow.
    pub(super) const INTEGER_128: u32 = 4;
    /// Added to the tag of an integer.
    pub(super) const NEGATIVE: u32 = 1;
    pub(super) const BOOL: u32 = 6;
    /// The payload is the length of the UTF-8 that follows, padded with zeros.
    pub(super) const TEXT: u32 = 7;
    /// The payload is the number of a variant's name. Only the tags up to here can be keys.
    pub(super) const NAME: u32 = 8;
    pub(super) const NULL: u32 = 9;
    pub(super) const F32: u32 = 10;
    pub(super) const F64: u32 = 11;
    /// Values follow until an `END`.
    pub(super) const LIST: u32 = 12;
    /// The same, keys and values in turn. Within `QUOTED`, a value has no key if its head has a name's number plus one.
    pub(super) const MAP: u32 = 13;
    /// The same, with a name in each head.
    pub(super) const STRUCT: u32 = 14;
    /// One `TEXT` that is JSON already, and an `END`.
    pub(super) const RAW: u32 = 15;
    pub(super) const END: u32 = 16;
    /// One value follows, whose JSON is written as a string.
    pub(super) const QUOTED: u32 = 17;
}

/// Tells a record from JSON.
pub(crate) fn is_record(bytes: &[u8]) -> bool {
    bytes.starts_with(&MARK) || is_quoting(bytes)
}

/// Whether a record has a quoted value, which is how a script's state is recorded.
pub(crate) fn is_quoting(record: &[u8]) -> bool {
    record.starts_with(&QUOTING_MARK)
}

/// The size of the smallest JSON that this record may replace.
pub(crate) fn json_bytes_min(record: &[u8]) -> usize {
    record.len() * 2 / 3
}
