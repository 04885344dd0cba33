//! The handles for a frame loop.
//!
//! ```text
//! the game's thread              the client's thread
//! Seat::send, request --> Player --> Courier, with the View
//! Seat::update <--------- Mailbox <-----+
//! ```
//! Neither thread holds a lock while it parses, applies or reads a state, so a frame never waits for that.

mod courier;
pub(super) mod event;
mod follower;
mod late_leave;
pub(crate) mod lobby;
mod mailbox;
pub(super) mod match_options;
pub(super) mod pending;
mod player;
pub(super) mod room_list;
mod searches;
pub(super) mod seat;
mod ticket;
mod typed_state;
mod view;
