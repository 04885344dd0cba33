//! Matchmaking: players wait in a [`Queue`] until its [`Matcher`] puts them into a match. The
//! [guide](crate::guide::matchmaking) shows how to use it.
//!
//! ```text
//! player ─ gateway_side: its tickets, and reports of this server's matches
//!               │ batches (wire)                    ▲ replies
//!               ▼                                   │
//!          queue_room: a single room ─► owner: all tickets ─► matcher ─► seats in a private room
//! ```
//!
//! The states of a ticket on the owner:
//!
//! ```text
//!          ┌──────── no room, seats refused ─────────┐
//!          ▼                                         │
//! enter ─► waiting ─ matcher, or its party's match ─► being seated ─► held ─ join ─► seated ─ leave, kick ─► former
//!          │                                                          │ └─────── refused by the room ─────────┘
//!          └─ cancel, connection gone or silent, replaced ─► ended ◄──┘ cancel, seat_hold, a new ticket
//! ```
//!
//! The owner keeps nothing that the other servers cannot send again. After a lost message, a move or a failover, each
//! server starts a new session and sends all its tickets and matches. Only rooms and seats are written to the registry.
//!
#![cfg_attr(any(doc, doctest), doc = concat!(include_str!("../guide/links.txt"), include_str!("README.md")))]

mod deposit;
pub(crate) mod entrance;
mod gateway_side;
mod matcher;
mod owner;
mod queue;
mod queue_room;
mod queues;
mod resume;
mod skill_matcher;
mod team_size;
mod ticket;
mod wire;

pub(crate) use deposit::Deposit;
pub(crate) use gateway_side::{Presence, QueueClient, TicketGuard};
pub use matcher::{Match, Matcher, Pool, RunningMatch, Teams};
#[cfg(feature = "cli")]
pub(crate) use queue::SEATS_MAX;
pub use queue::{Entrant, InvalidQueue, Party, Queue};
pub(crate) use queues::Queues;
pub use skill_matcher::SkillMatcher;
pub use team_size::TeamSize;
pub use ticket::Ticket;
#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) use wire::DECODERS;
