//! The test kit: rooms, games and clusters without a server, a network or a real clock.

mod admission;
mod backlog;
pub(super) mod builder;
pub(super) mod cluster;
pub(super) mod game;
mod panics;
pub(super) mod player;
mod requests;
pub(super) mod room;
mod saved;
mod seen;
mod server;
mod steps;
mod warnings;
mod work;
