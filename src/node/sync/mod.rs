//! The built-in room of the kind `sync`: players, keys, a host and a timer, for games without Rust code of their own.
//!
//! It uses only the public API, so a game that outgrows it can copy this folder. `src/guide/sync.md` states its rules.
//! Only `options.maxPlayers` is read elsewhere, before the room exists.
//!
//! | file | has |
//! |---|---|
//! | `room` | the hooks: what each call does, and who may make it |
//! | `calls` | what players send |
//! | `roster` | the players and the choice of the host |
//! | `spaces` | who sees and writes which keys |
//! | `keys` | one space of keys and its limit |
//! | `rules` | the settings of a type |

mod calls;
mod keys;
mod room;
mod roster;
mod rules;
mod spaces;

pub(crate) use room::SyncRoom;
pub(crate) use rules::{PLAYERS_MAX, Rules, RulesByType};
