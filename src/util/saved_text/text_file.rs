//! Reads text files in UTF-8, or in UTF-16 as Windows PowerShell writes them.

/// Reads a text file. The error message includes the path.
pub(crate) fn read(path: &std::path::Path) -> Result<String, String> {
    let bytes = std::fs::read(path).map_err(|error| format!("{} cannot be read ({error})", super::shown_path(path)))?;
    decode(&bytes).ok_or_else(|| format!("{} is not saved as UTF-8", path.display()))
}

/// Decodes UTF-8, or what a byte order mark names.
pub(crate) fn decode(bytes: &[u8]) -> Option<String> {
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(bytes);
    (!has_errors).then(|| text.into_owned())
}
