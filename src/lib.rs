//! Distributed rooms for multiplayer game servers, with no broker.
//!
//! The game servers themselves form a Raft group over QUIC and keep one registry of servers, rooms,
//! seats, locks and room snapshots. A game implements [`game::Room`]; players connect over WebSocket
//! to any server and get a seat in any room: that server relays them to the one that runs it, or redirects them. The same
//! API works on several backends, behind [`adapter::DistributedAdapter`]. [`prelude`] has what a game needs.
//!
//! **Start with the [`guide`].** The rest of this page is for readers of the source.
//!
//! # Code map
//! A folder uses only what is in the rows below its own; `tests/code_map.rs` reads this table and checks it.
//!
//! ```text
//! guide                 | the manual
//! main     prelude      | the binary · what a game imports
//! cli                   | its commands: node, demo, status, …
//! node                  | one game server as a process: reads its configuration, starts and stops the parts below
//! server                | the game server to embed, in one piece
//! gateway  ops          | players' WebSockets · health, status and metrics for operators
//! matchmaking           | queues: tickets at the gateways, one owner for each queue, the matcher
//! relay                 | carries packets between players' gateways and the servers of their rooms
//! partners              | the two servers that each server stays connected to · the copies of its rooms there
//! game                  | the Room trait that a game implements · who sees what of its state · rooms in tests
//! contract              | the test suite that every backend passes
//! room                  | the hooks of a room · one task for each room · players · the room manager
//! raft     redis        | the backends for several servers
//! adapter  client       | what a backend does, and the one in memory · the Rust game client
//! registry routing      | PURE: a command in, its reply, changes and events out · which server gets the next room
//! protocol quic         | players' packets · encrypted connections between nodes
//! certificate           | operators' PEM files: reading, checks and expiry
//! state                 | PURE: a room's state as players get it, and its changes
//! model                 | the records: servers, rooms, seats, events
//! clock    codec        | the only source of time · values as bytes
//! util                  | helpers: threads, log limits, private files, text as people save it
//! platform              | what differs between Linux, macOS and Windows
//! ```
//!
//! # Words
//! One word has one meaning, in the code, its docs, logs and errors.
//!
//! | word | meaning |
//! |---|---|
//! | node | the process of one game server, on any backend. On Raft it is a member of the group, with a data directory |
//! | server | a node's record in the registry |
//! | gateway | the part of a game server to which players connect |
//! | relayed | of a player: its room is on another server than its gateway, which carries its packets there and back |
//! | registry | the record of all servers, rooms, seats and locks; on Raft every node has a copy |
//! | backend | where the registry is kept: memory, Raft or Redis. An *adapter* is a handle to one |
//! | room | one match, lobby or world; its *type* is the name under which the game has defined it |
//! | single room | a room that exists once in the cluster, and has its name as its id |
//! | named room | a single room of a type that has one for each *key*; its id is made of both |
//! | owner | the server that runs a room |
//! | epoch | a number given with each ownership or registration; it only grows, and writes under an older one are refused |
//! | fenced | refused, because a newer epoch exists |
//! | lease | how long a server counts as alive after its last heartbeat |
//! | seat | a place in a room: *held* for a player on its way, *joined*, or *away* while the player may reconnect |
//! | reservation | the id of a held seat, which a redirected player brings along |
//! | session token | a player's proof that a seat is its own |
//! | snapshot | the saved state of a room. A *Raft snapshot* is the saved state of the whole registry |
//! | partner | one of the two other servers that a server stays connected to |
//! | standby, copy | the partner that keeps a server's rooms in memory, and a room's state there |
//! | orphaned | a room whose owner is gone, and which waits for another server |
//! | parked | a room that is saved and that no server runs |
//! | asleep | parked because it is empty; no server takes it until a join, a message or a timer wakes it |
//! | offer, claim | how a room changes its owner: the owner offers it to a server, and a server claims it |
//! | migration, failover | a room's way to another server: while its owner lives, after its owner's death |
//! | drain | to move all rooms of a server to others |
//! | command | one change of the registry: an operation with its time and its author |
//! | propose, commit, apply, leader, voter, learner, term | as in the Raft paper, and for nothing else |
//!
//! # What always holds
//! - Only `Registry::apply` changes a registry. Same commands, same state, same bytes on every node.
//! - Time enters inside a command. `registry` and `routing` use no clock, no randomness, no I/O, no async, no hash order.
//! - The outcome of a command feeds everything: the reply to the caller, the write to disk, the events to subscribers.
//! - One owner per epoch, and only its epoch's writes take effect. Seats never exceed `max_players`. Epochs only grow.
//! - Nothing is acknowledged before a quorum has it on disk.
//!
//! # Features
//! `raft`, `redis`, `gateway` (with the listener for operators), `client` and `cli`, all on by default: whoever embeds
//! the crate leaves out what it does not use. With none of them there are rooms on the memory backend.
//! `contract`, off by default, adds the test suite for authors of their own adapter.

pub mod adapter;
#[cfg(feature = "quic")]
mod certificate;
#[cfg(feature = "cli")]
pub mod cli;
#[cfg(feature = "client")]
pub mod client;
pub mod clock;
pub mod codec;
#[cfg(feature = "contract")]
pub mod contract;
pub mod game;
#[cfg(feature = "gateway")]
pub mod gateway;
// Only for rustdoc, so that editing a page does not rebuild the crate.
#[cfg(any(doc, doctest))]
pub mod guide;
#[cfg(feature = "gateway")]
pub mod matchmaking;
pub mod model;
#[cfg(feature = "cli")]
pub mod node;
#[cfg(feature = "gateway")]
pub mod ops;
// For the simulation; it may change with any release.
#[cfg(all(feature = "quic", feature = "internals"))]
#[doc(hidden)]
pub mod partners;
#[cfg(all(feature = "gateway", not(feature = "internals")))]
mod partners;
mod platform;
pub mod prelude;
pub mod protocol;
#[cfg(feature = "quic")]
pub mod quic;
#[cfg(feature = "raft")]
pub mod raft;
#[cfg(feature = "redis")]
pub mod redis;
pub mod registry;
#[cfg(feature = "gateway")]
pub mod relay;
pub mod room;
pub mod routing;
#[cfg(feature = "gateway")]
pub mod server;
pub mod state;
mod util;

/// Everything that decodes bytes from outside, for tests that feed it with anything: a name, and a function that encodes
/// again what it got. It may change with any release.
#[cfg(all(feature = "internals", feature = "cli"))]
#[doc(hidden)]
pub fn decoders() -> impl Iterator<Item = (&'static str, codec::Decoder)> {
    let config: (_, fn(&[u8]) -> _) = ("configuration", node::config::decode);
    raft::internals::DECODERS
        .iter()
        .chain(gateway::decoders::DECODERS)
        .chain(relay::DECODERS)
        .chain(room::decoders::DECODERS)
        .chain(matchmaking::DECODERS)
        .chain(partners::COPY_DECODERS)
        .chain(partners::WITNESS_DECODERS)
        .copied()
        .chain([config])
}

/// For the game's own routes beside the players: the version whose types the server takes.
#[cfg(feature = "gateway")]
#[doc(no_inline)]
pub use axum;
#[doc(no_inline)]
pub use {async_trait::async_trait, serde_json};
