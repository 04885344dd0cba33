//! Checks the repository's own files: the code map, the manual and its example commands, the SDK packages, and
//! `tests/run`.

mod check;
mod code_map;
mod dependencies;
mod left_out;
mod manual;
mod packaging;
mod reference;
mod samples;
mod sdk_packages;
mod snippets;
mod three_nodes;
