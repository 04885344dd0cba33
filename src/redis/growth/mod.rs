//! Raises the number of shards of a running registry.
//!
//! Most rooms stay in their shard, which their id or their name key tells. A named room belongs in its *home*: the hash
//! of its id modulo the shard count. A new count is a multiple of the old one, so a home's number never falls.
//!
//! Two rules keep a named room unique, wherever a process is paused or killed:
//!
//! - Before an adapter creates the room, it checks each former home. That check also *fences* the shard, which from then
//!   on refuses to create rooms for adapters with a lower count (`homes`).
//! - A room moves by a *departure*: its shard replaces it with a numbered copy, which the new home accepts only once. Any
//!   adapter that finds a departure finishes it (`departure`).
//!
//! `raise` is the operator's command, `counts` what an adapter knows, and `follow` what a server does about a new count.

pub(super) mod counts;
mod departure;
pub(super) mod follow;
mod homes;
#[cfg(feature = "cli")]
pub(crate) mod raise;
