//! The test kit: rooms, games and clusters without a server, a network or a real clock.
//!
//! | subject | files |
//! |---|---|
//! | one room, and how it is set up | `room`, `builder`, `room_tests` |
//! | its admission, requests and steps | `admission`, `requests`, `steps` |
//! | its background work and calls of services | `work`, `backlog` |
//! | its saved states, panics and warnings | `saved`, `panics`, `warnings` |
//! | a cluster, with its servers, room types and players | `cluster`, `server`, `game`, `player` |
//! | what a player has received | `seen` |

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
