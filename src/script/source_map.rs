//! Translates the places in a bundle's stack traces to the author's files and lines.

use std::path::{Component, Path, PathBuf};

use base64::{Engine, engine::general_purpose::STANDARD};
use oxc_sourcemap::Token;
use percent_encoding::percent_decode_str;

/// Empty if a script has no map that can be read: a server does not need one.
#[derive(Debug, Default)]
pub(super) struct SourceMap {
    /// `None` for a map inside the script.
    pub(super) file: Option<PathBuf>,
    sources: Vec<PathBuf>,
    /// In the order of the bundle.
    tokens: Vec<Token>,
}

impl SourceMap {
    /// Reads the map that the text of `script` names.
    pub(super) fn of(script: &Path, text: &str) -> Self {
        let url = text.lines().rev().find_map(|line| line.strip_prefix("//# sourceMappingURL="));
        let Some(url) = url.map(str::trim) else { return Self::default() };
        if let Some((_, encoded)) = url.split_once(";base64,") {
            return Self::parse(script, &STANDARD.decode(encoded).unwrap_or_default());
        }
        let file = resolve(script, url);
        let map = Self::parse(&file, &std::fs::read(&file).unwrap_or_default());
        Self { file: Some(file), ..map }
    }

    /// Returns `FILE:LINE:COLUMN` for a place in the bundle. Both count from 1.
    pub(super) fn place(&self, line: u32, column: u32) -> Option<String> {
        let line = line.checked_sub(1)?;
        let rest = &self.tokens[self.tokens.partition_point(|token| token.get_dst_line() < line)..];
        let in_line = &rest[..rest.partition_point(|token| token.get_dst_line() == line)];
        let token = in_line.get(in_line.partition_point(|token| token.get_dst_col() < column).saturating_sub(1))?;
        let source = self.sources.get(token.get_source_id()? as usize)?;
        let [line, column] = [token.get_src_line(), token.get_src_col()].map(|index| index.saturating_add(1));
        Some(format!("{}:{line}:{column}", source.display()))
    }

    fn parse(file: &Path, json: &[u8]) -> Self {
        let json = String::from_utf8_lossy(json);
        let Ok(map) = oxc_sourcemap::SourceMap::from_json_string(&json) else { return Self::default() };
        let sources = map.get_sources().map(|source| resolve(file, source.unwrap_or_default())).collect();
        Self { file: None, sources, tokens: map.get_tokens().collect() }
    }
}

/// Returns the path of a URL that is relative to `file`.
fn resolve(file: &Path, url: &str) -> PathBuf {
    let mut path = file.with_file_name("");
    for part in Path::new(&*percent_decode_str(url).decode_utf8_lossy()).components() {
        if part == Component::ParentDir && path.file_name().is_some() {
            path.pop();
        } else {
            path.push(part);
        }
    }
    path
}
