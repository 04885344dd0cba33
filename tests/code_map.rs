//! The code map on the crate's front page is true: each folder is in it and uses only what is in the rows below.
#![expect(clippy::expect_used, reason = "a test fails by a panic")]

use std::{
    fs,
    path::{Path, PathBuf},
};

use proc_macro2::{TokenStream, TokenTree};

const FRONT_PAGE: &str = include_str!("../src/lib.rs");

/// The names in each row of the map, from the top.
fn rows() -> Vec<Vec<&'static str>> {
    let map =
        FRONT_PAGE.split("# Code map").nth(1).and_then(|rest| rest.split("```").nth(1)).expect("a map in a fence");
    let names = |line: &'static str| line.trim_start_matches("//!").split_once('|').map(|(names, _)| names);
    map.lines().filter_map(names).map(|names| names.split_whitespace().collect()).collect()
}

fn source_files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    let files = entries.flat_map(|path| if path.is_dir() { source_files(&path) } else { vec![path] });
    files.filter(|path| path.extension().is_some_and(|extension| extension == "rs")).collect()
}

/// The top-level modules that a file names behind `crate::`, in imports, code and macros.
fn used_modules(tokens: TokenStream) -> Vec<String> {
    let tokens: Vec<TokenTree> = tokens.into_iter().collect();
    let mut used = Vec::new();
    for (place, token) in tokens.iter().enumerate() {
        if let TokenTree::Group(group) = token {
            used.extend(used_modules(group.stream()));
        }
        if !matches!(token, TokenTree::Ident(name) if name == "crate") {
            continue;
        }
        match tokens.get(place + 3) {
            Some(TokenTree::Ident(name)) => used.push(name.to_string()),
            // `use crate::{a::…, b::…}`: the first name, and those behind a comma.
            Some(TokenTree::Group(group)) => {
                let mut starts = true;
                for token in group.stream() {
                    if let (true, TokenTree::Ident(name)) = (starts, &token) {
                        used.push(name.to_string());
                    }
                    starts = matches!(&token, TokenTree::Punct(mark) if mark.as_char() == ',');
                }
            }
            _ => {}
        }
    }
    used
}

#[test]
fn every_folder_uses_only_what_is_below_it_in_the_code_map() {
    let rows = rows();
    let row_of = |name: &str| rows.iter().position(|row| row.contains(&name));
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut wrong = Vec::new();
    for file in source_files(&root) {
        let inside = file.strip_prefix(&root).expect("a file of the crate");
        let top = inside.iter().next().and_then(|top| top.to_str()).expect("plain text").trim_end_matches(".rs");
        if top == "lib" || inside == Path::new("adapter/former_paths.rs") {
            continue;
        }
        let Some(own) = row_of(top) else {
            wrong.push(format!("`{top}` is not in the code map of src/lib.rs: add it to the row where it belongs"));
            continue;
        };
        let text = fs::read_to_string(&file).expect("readable");
        let tokens: TokenStream = text.parse().expect("it compiles");
        for used in used_modules(tokens) {
            if used != top && row_of(&used).is_some_and(|row| row <= own) {
                wrong.push(format!(
                    "src/{} uses `{used}`, which is not below `{top}` in the code map of src/lib.rs: move what it needs \
                     to `{top}` or below, or have the caller pass it in",
                    inside.display()
                ));
            }
        }
    }
    wrong.sort();
    wrong.dedup();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_map_names_nothing_that_does_not_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    for name in rows().into_iter().flatten() {
        let exists = root.join(name).is_dir() || root.join(format!("{name}.rs")).is_file();
        assert!(exists, "the code map names `{name}`, which is neither a folder nor a file of src");
    }
}
