//! Reads text files in UTF-8, or in UTF-16 as Windows PowerShell writes them.

/// Reads a text file. The error message includes the path.
pub(crate) fn read(path: &std::path::Path) -> Result<String, String> {
    let bytes = std::fs::read(path).map_err(|error| format!("{} cannot be read ({error})", super::shown_path(path)))?;
    decode(bytes).ok_or_else(|| format!("{} is not saved as UTF-8", path.display()))
}

/// Decodes UTF-8, or UTF-16 with a byte order mark.
pub(crate) fn decode(bytes: Vec<u8>) -> Option<String> {
    let (units, unit): (_, fn([u8; 2]) -> u16) = match bytes.as_chunks() {
        ([[0xff, 0xfe], units @ ..], []) => (units, u16::from_le_bytes),
        ([[0xfe, 0xff], units @ ..], []) => (units, u16::from_be_bytes),
        _ => return String::from_utf8(bytes).ok(),
    };
    char::decode_utf16(units.iter().copied().map(unit)).collect::<Result<_, _>>().ok()
}
