//! The JavaScript client in Chromium and Node, and the C# client on Mono and .NET, at real servers that are killed.
//!
//! They need those programs, so plain runs leave them out; `tests/run` has them.
#![expect(clippy::expect_used, reason = "a test fails by a panic")]

mod arena;
mod chromium;
mod csharp;
mod demo_page;
mod dev;
mod first_game;
mod in_chromium;
mod in_node;
mod last_release;
mod noughts;
mod operators_page;
mod requests;
mod shooter;
mod states;
mod tag;
