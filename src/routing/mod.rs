//! Decides which server gets the next room.
//!
//! Pure: it takes a list of servers and returns them in order of preference. It uses no clock, no random
//! source and no I/O; the caller passes a [`Draw`]. It creates no room: the registry takes the first
//! candidate that can still take the room when the command is applied.
//!
//! Five strategies spread load: players join an open room on any server, and the strategy chooses the
//! server of a new room. Two more strategies prefer near servers: a new room nearby is better than an open
//! room far away, and servers that are equally near are ordered by load.
//!
//! | strategy | server input | player input in `JoinRoom` | fallback without player input |
//! |---|---|---|---|
//! | `geo` | `region`, `latitude`, `longitude` in their metadata | `place: {region?, latitude?, longitude?}` | the place of their server |
//! | `latency` | nothing | `roundTrips: {server id or address: milliseconds}` | on raft, the round trips of their server; on memory and redis none are known, and their own server comes first |
//!
//! A server whose place or round trip is unknown comes last.
//!
//! A game can write its own router and pass it to [`ManagerOptions`](crate::room::ManagerOptions):
//!
#![cfg_attr(any(doc, doctest), doc = concat!(include_str!("../guide/links.txt"), include_str!("README.md")))]
#![cfg_attr(feature = "gateway", doc = "```")]
#![cfg_attr(not(feature = "gateway"), doc = "```ignore")]
//! use std::sync::Arc;
//! use roomraft::{
//!     model::{RoutingRequest, ServerId, ServerRegistration, ServerStatus},
//!     routing::{Draw, Router},
//!     room::ManagerOptions,
//!     server::Server,
//! };
//!
//! /// Fills the biggest machine first.
//! #[derive(Debug)]
//! struct Biggest;
//!
//! impl Router for Biggest {
//!     fn candidates(
//!         &self,
//!         _request: &RoutingRequest,
//!         servers: &[ServerRegistration],
//!         _local: &ServerId,
//!         _draw: Draw,
//!     ) -> Vec<ServerId> {
//!         let online = servers.iter().filter(|server| server.status == ServerStatus::Online);
//!         let mut online: Vec<_> = online.collect();
//!         online.sort_by_key(|server| std::cmp::Reverse(server.capacity));
//!         online.into_iter().take(8).map(|server| server.server_id.clone()).collect()
//!     }
//! }
//!
//! # async fn start() -> Result<(), Box<dyn std::error::Error>> {
//! let distributed = ManagerOptions { router: Arc::new(Biggest), ..ManagerOptions::default() };
//! let server = Server::builder().distributed(distributed).build().await?;
//! # drop(server); Ok(())
//! # }
//! ```
#![deny(clippy::disallowed_types, clippy::disallowed_methods)]

mod balanced;
mod busy;
mod group;
mod nearness;
mod strategy;

use std::fmt;

pub use balanced::LoadBalancedRouter;
pub(crate) use group::best_for_group;
pub use strategy::{Strategy, UnknownStrategy};

use crate::model::{RoutingRequest, ServerId, ServerRegistration};

/// The maximum number of candidate servers in one registry command.
pub(crate) const CANDIDATES_MAX: usize = 8;

/// The round-robin counter and the random number for one placement. A router must not generate its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Draw {
    /// The number of rooms that the local server has placed, including an estimate for joins in flight.
    pub turn: u64,
    /// A fresh random number.
    pub entropy: u64,
}

/// Where to look for an open room, and where to make a new one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Plan {
    /// Uses an open room on any server, or else creates a room on the first listed server that can take it.
    Anywhere(Vec<ServerId>),
    /// Tries each tier, nearest first, for an open room and then a new one. Servers in one tier are equally near.
    Nearest(Vec<Vec<ServerId>>),
}

/// Ranks the servers that could run a new room. A game may implement its own router.
pub trait Router: Send + Sync + fmt::Debug + 'static {
    /// Up to 8 servers that may take the room, best first; empty if none can.
    ///
    /// `servers` are all known servers, in any status. `local` is the calling server.
    fn candidates(
        &self,
        request: &RoutingRequest,
        servers: &[ServerRegistration],
        local: &ServerId,
        draw: Draw,
    ) -> Vec<ServerId>;

    /// Plans where to find or create a room. The default wraps the candidates in [`Plan::Anywhere`]; override it to
    /// prefer open rooms on nearby servers.
    fn plan(&self, request: &RoutingRequest, servers: &[ServerRegistration], local: &ServerId, draw: Draw) -> Plan {
        Plan::Anywhere(self.candidates(request, servers, local, draw))
    }

    /// Whether the plan for this request is always [`Plan::Anywhere`] with `local` first; `false` by default. On Redis,
    /// `true` lets the server try to place the room locally before it reads the server list. `room_count` is the only
    /// counter that is set in `local`.
    fn chooses_local(&self, _request: &RoutingRequest, _local: &ServerRegistration) -> bool {
        false
    }

    /// Whether this router needs round-trip times. If so, the local server's times are used when the player sends none.
    /// `false` by default.
    fn wants_round_trips(&self) -> bool {
        false
    }

    /// A likely mistake in this router's settings, which a server logs when it starts. `None` by default.
    fn warning(&self) -> Option<String> {
        None
    }
}
