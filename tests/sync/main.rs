//! Tests of the built-in room `sync`. Its source is compiled here once more, which shows that it needs only the public API.

mod client;
mod nodes;
mod rules;
mod sequences;
#[path = "../../src/node/sync/mod.rs"]
mod sync;
mod table;

use roomraft::{game, model, room};
