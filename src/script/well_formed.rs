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
