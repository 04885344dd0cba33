//! Extracts code blocks from the README and the manual.

use std::{fs, path::Path};

/// Returns the first `language` code block after `heading` in `page`, a path relative to the repository root.
pub fn snippet(page: &str, heading: &str, language: &str) -> String {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(page)).expect("the page");
    let (_, section) = text.split_once(&format!("# {heading}\n")).expect("the heading");
    let (_, block) = section.split_once(&format!("```{language}\n")).expect("a code block");
    block.split_once("```").expect("the end of the block").0.to_owned()
}
