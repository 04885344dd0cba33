//! Reads the secrets, keys, certificates and settings that operators have saved, and names what is wrong with them.
//!
//! Nothing is repaired: without its byte order mark a secret is another secret, and without its carriage return a path
//! is another folder.

pub(crate) mod flaw;
pub(crate) mod pem;
pub(crate) mod text_file;

use std::path::Path;

/// Formats a path for logging. A user may pass a key or secret where a file name is expected, so a path that looks like
/// a key or secret is redacted.
pub(crate) fn shown_path(path: &Path) -> String {
    let text = path.display().to_string();
    let is_random = text.len() >= 20
        && !(text.contains('/') && is_likely_path(&text))
        && text.contains(|c: char| c.is_ascii_digit())
        && text.trim().chars().all(|c| c.is_ascii_alphanumeric() || "+/-_=".contains(c));
    if (is_random || text.contains("-----BEGIN")) && !path.exists() {
        return "<hidden: looks like a file's content, not its name>".to_owned();
    }
    text
}

/// Whether `text` looks like a path rather than base64: it is not mixed-case, or its first component exists on disk.
fn is_likely_path(text: &str) -> bool {
    let has_both_cases = text.contains(char::is_uppercase) && text.contains(char::is_lowercase);
    let first_component = Path::new(text).ancestors().filter(|part| part.file_name().is_some()).last();
    !has_both_cases || first_component.is_some_and(Path::exists)
}
