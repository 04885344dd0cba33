//! Requests and replication between the members of a cluster, over QUIC.
//!
//! Consensus sends through [`network`]. Everything else is a request with one answer, sent by [`links`].
//! Other nodes' requests are served in [`member`](super::member), not here.

mod acknowledged;
pub(in crate::raft) mod append_stream;
pub(in crate::raft) mod gate;
pub(in crate::raft) mod links;
pub(in crate::raft) mod messages;
pub(in crate::raft) mod network;
pub(in crate::raft) mod snapshot_transfer;
pub(in crate::raft) mod wire;
