//! An embedded server has no flags, so a message that advises one also names what a program sets instead.

use std::path::Path;

use proc_macro2::{TokenStream, TokenTree};

use crate::manual::{ROOT, between, files, read};

const EXEMPT: &[&str] = &[
    // Only a node runs these.
    "cli",
    "node",
    "script",
    "server/relay_address.rs",
    "server/relay_start.rs",
    "gateway/accept/pages.rs",
    "gateway/login/key",
    // These write to players, to the callers of commands, or into the reference.
    "client",
    "manager/room_files",
    "gateway/accept/mod.rs",
    "ops/metric_names.rs",
    "ops/route_names.rs",
    // Tests.
    "raft/membership/bootstrap/simulation.rs",
    // These refuse a configuration at the start, by flags that are named after their fields.
    "raft/config.rs",
    "quic/tls.rs",
];

#[test]
fn message_with_a_flag_names_the_field_too() {
    let settings = read("src/guide/settings.md");
    let flags: Vec<_> = between(&settings, "| `", "`").filter_map(|flag| flag.split(' ').next()).collect();
    assert!(flags.contains(&"--capacity"));
    let is_flag = |word: &str| word.starts_with("--") && flags.contains(&word);
    let mut lacking = Vec::new();
    for file in files("src", "rs") {
        let name = file.strip_prefix(Path::new(ROOT).join("src")).expect("a source file");
        if EXEMPT.iter().any(|exempt| name.starts_with(exempt)) || name.to_string_lossy().ends_with("tests.rs") {
            continue;
        }
        for text in sentences(read(&file).parse().expect("it compiles")) {
            let mut words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '-');
            let is_for_players = text.contains("your network address");
            if words.any(is_flag) && !text.contains("::") && !is_for_players {
                lacking.push(format!("{}: {text}", name.display()));
            }
        }
    }
    assert!(lacking.is_empty(), "{}", lacking.join("\n"));
}

/// Returns the literals of several words, except in docs and tests.
fn sentences(tokens: TokenStream) -> Vec<String> {
    let mut found = Vec::new();
    let mut last_name = String::new();
    for token in tokens {
        match token {
            TokenTree::Ident(name) => last_name = name.to_string(),
            TokenTree::Group(group) if last_name != "tests" => found.extend(sentences(group.stream())),
            TokenTree::Literal(text) if last_name != "doc" => found.push(text.to_string()),
            _ => {}
        }
    }
    found.retain(|text| text.contains(' '));
    found
}
