//! Bootstrap: fresh nodes form or join a cluster, without ever forming two.
//!
//! ```text
//!            ┌────────────── released: its founder gave up ──────────────┐
//!            ▼                                                           │
//!         Fresh ── a node with a lower number asks ────────────────► Pledged ─┐
//!          │ │  ◄── gives up: a lower one is there ──┐                        │ the founder's log
//!          │ └── it is the lowest of those expected ─► Collecting             │ arrives, or it joins
//!          │                                           │ all pledged          ▼
//!          │                                         Founding ─ initialised ─► Member
//!          └── a peer is in a cluster ─► Joining ────── its log arrives ──────►
//! ```
//!
//! Each step is on disk before another node learns of it. A *founder* is a node that tries to create a cluster, and a
//! *pledge* is a promise to join that cluster. A node pledges to one founder at a time, and a founder needs pledges
//! from a majority of the listed nodes, so two founders cannot both succeed. A node withdraws its pledge only if a
//! later status request shows that the founder has abandoned its cluster. A founder that has all pledges never gives
//! up.
//!
//! A host name may resolve to this node or to several nodes, so [`count`] derives the number of listed nodes from their
//! answers. That number is only a lower bound for a name of several nodes, which therefore founds nothing unless the
//! operator has stated how many to expect. A node without peers founds one only on loopback, or if it is told to.
//!
//! [`decide`] is pure; `Bootstrapper` asks the peers and carries out the decision.

mod count;
pub(in crate::raft) mod decide;
pub(in crate::raft) mod discovery;
pub(in crate::raft) mod run;
#[cfg(test)]
mod simulation;
