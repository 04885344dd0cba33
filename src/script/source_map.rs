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
    /// The line and column of each token in the bundle, from 0. The engine counts columns in bytes.
    starts: Vec<(u32, usize)>,
}

impl SourceMap {
    /// Reads the map that the text of `script` names.
    pub(super) fn of(script: &Path, text: &str) -> Self {
        let url = text.lines().rev().find_map(|line| line.strip_prefix("//# sourceMappingURL="));
        let Some(url) = url.map(str::trim) else { return Self::default() };
        if let Some((_, encoded)) = url.split_once(";base64,") {
            return Self::parse(script, &STANDARD.decode(encoded).unwrap_or_default(), text);
        }
        let file = resolve(script, url);
        let map = Self::parse(&file, &std::fs::read(&file).unwrap_or_default(), text);
        Self { file: Some(file), ..map }
    }

    /// Returns `FILE:LINE:COLUMN` for a place in the bundle. Both count from 1.
    pub(super) fn place(&self, line: u32, column: u32) -> Option<String> {
        let line = line.checked_sub(1)?;
        let first_in_line = self.starts.partition_point(|start| *start < (line, 0));
        let before = self.starts.partition_point(|start| *start < (line, column as usize)).saturating_sub(1);
        let token = self.tokens.get(before.max(first_in_line)).filter(|token| token.get_dst_line() == line)?;
        let source = self.sources.get(token.get_source_id()? as usize)?;
        let [line, column] = [token.get_src_line(), token.get_src_col()].map(|index| index.saturating_add(1));
        Some(format!("{}:{line}:{column}", source.display()))
    }

    fn parse(file: &Path, json: &[u8], text: &str) -> Self {
        let json = String::from_utf8_lossy(json);
        let Ok(map) = oxc_sourcemap::SourceMap::from_json_string(&json) else { return Self::default() };
        let sources = map.get_sources().map(|source| resolve(file, source.unwrap_or_default())).collect();
        let tokens: Vec<_> = map.get_tokens().collect();
        Self { file: None, sources, starts: starts_in_bytes(&tokens, text), tokens }
    }
}

/// Converts the tokens' columns, which a map counts in UTF-16 units.
fn starts_in_bytes(tokens: &[Token], text: &str) -> Vec<(u32, usize)> {
    let lines: Vec<_> = text.lines().collect();
    let mut starts = Vec::with_capacity(tokens.len());
    for in_line in tokens.chunk_by(|one, next| one.get_dst_line() == next.get_dst_line()) {
        let line = in_line[0].get_dst_line();
        let mut letters = lines.get(line as usize).copied().unwrap_or_default().chars();
        let mut units = 0;
        let mut bytes = 0;
        for token in in_line {
            while units < token.get_dst_col() as usize
                && let Some(letter) = letters.next()
            {
                units += letter.len_utf16();
                bytes += letter.len_utf8();
            }
            starts.push((line, bytes));
        }
    }
    starts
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
