//! The client for browsers and Node, in a real Chromium and a real Node, at real servers that are killed.
//!
//! They need Debian's `chromium`, `nodejs` and `node-ws`, so plain runs leave them out; `tests/run` has them.
#![expect(clippy::expect_used, reason = "a test fails by a panic")]

mod arena;
mod chromium;
mod demo_page;
mod in_chromium;
mod in_node;
mod last_release;
mod operators_page;
mod requests;
mod states;
#[path = "../support/mod.rs"]
mod support;
