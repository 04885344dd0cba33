//! Turns the engine's strings into UTF-8.

use std::borrow::Cow;

/// Replaces each half of a surrogate pair, which `slice` can leave, by one U+FFFD. The string keeps its length.
pub(super) fn well_formed(wtf8: &[u8]) -> Cow<'_, str> {
    let replaced = |invalid: &[u8]| if invalid.starts_with(&[0xed]) { "\u{fffd}" } else { "" };
    str::from_utf8(wtf8).map_or_else(
        |_| wtf8.utf8_chunks().flat_map(|chunk| [chunk.valid(), replaced(chunk.invalid())]).collect(),
        Cow::Borrowed,
    )
}

/// Returns the UTF-16 unit for which each U+FFFD of [`well_formed`] stands.
pub(super) fn replaced_units(wtf8: &[u8]) -> impl Iterator<Item = u16> {
    wtf8.windows(3).filter_map(|bytes| match *bytes {
        [0xed, high @ 0xa0..=0xbf, low] => Some(0xd000 | u16::from(high & 0x3f) << 6 | u16::from(low & 0x3f)),
        [0xef, 0xbf, 0xbd] => Some(0xfffd),
        _ => None,
    })
}
