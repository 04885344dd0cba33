//! What a room sends: its packets, the outbox that holds them back, and the connections of its players.

pub(super) mod connection;
pub(super) mod join_output;
pub(super) mod outbox;
pub(super) mod packets;
pub(super) mod unsafe_integers;
pub(super) mod write_batch;
