//! Game servers in child processes, and WebSocket clients that join their rooms.

pub mod callers;
pub mod fleet;
pub mod server;
