//! Tests the JavaScript client (Chromium, Node), the C# client (Mono, .NET) and the Godot addon against real servers,
//! including crashes.
//!
//! These tests need external programs, so they are ignored by default. `tests/run` runs them.

mod archives;
mod arena;
mod chromium;
mod coins;
mod csharp;
mod demo_page;
mod dev;
mod first_game;
mod frameworks;
mod godot;
mod in_chromium;
mod in_node;
mod last_release;
mod navigation;
mod noughts;
mod operators_controls;
mod operators_page;
mod promise;
mod ranked;
mod readme;
mod requests;
mod running;
mod scripts;
mod shooter;
mod starter;
mod states;
mod tag;
mod testing;
