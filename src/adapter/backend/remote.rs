//! Cheaper reads for a backend whose registry is in another process.
//!
//! With the memory and Raft backends, listing all servers and receiving all events are local operations. On Redis,
//! their cost grows with the number of servers. The types here are not exported: only this crate uses them.

use std::{sync::Arc, time::Duration};

use crate::{
    adapter::{AdapterResult, Consistency, EventFilter, EventStream},
    model::{NodeId, PlayerId, RoomId, ServerId, ServerRegistration},
};

/// Event kind: a remote registry asks a server to claim ownerless rooms.
pub(crate) const CLAIM_REQUEST: &str = "roomraft:claim";

/// The event kind with which a remote registry announces that a dead server's rooms have a new owner. Used in clusters
/// with many servers.
pub(crate) const CLAIMED: &str = "roomraft:claimed";

/// Event kind: a remote registry requests a heartbeat from a server that was reported dead.
pub(crate) const HEARTBEAT_REQUEST: &str = "roomraft:heartbeat";

/// The servers that are online, in order of their ids. Their `last_heartbeat` may be old.
pub(crate) type ServerList = Arc<Vec<ServerRegistration>>;

/// How up to date the room and player counts in a server list must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// The counts come from a cache. The more servers there are, the older the cache may be.
    Cached,
    /// The counts are read after the server list is requested.
    Current,
}

/// The servers that the router is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlacementList {
    /// Only this one, which costs no read.
    Own,
    /// All that are online.
    All(Freshness),
}

calls!(
    remote,
    /// A registry in another process. Each server reads only the parts that it needs.
    pub trait RemoteRegistry: Sync {
        /// Subscribes to at least: server events, application events, events of this node's rooms, and claim requests.
        async fn own_events(&self) -> AdapterResult<EventStream> {
            self.subscribe(EventFilter::All, None).await
        }
        /// How long a server may rely on events alone before it compares its rooms with the registry.
        fn comparison_interval(&self) -> Duration {
            Duration::ZERO
        }
        /// How long a server that has no doubt pauses between two lists of its rooms, for each room.
        fn list_pause_per_room(&self) -> Duration {
            Duration::ZERO
        }
        /// How long a declaration can be relied on, before it is repeated.
        fn declarations_last(&self) -> Duration {
            Duration::MAX
        }
        /// The most current read that needs no quorum.
        fn freshest_read(&self) -> Consistency {
            Consistency::Local
        }
        /// The lease, if heartbeats wait behind the snapshots on one connection.
        fn lease_behind_snapshots(&self) -> Option<Duration> {
            None
        }
        /// The lists with which a room is placed, in turn, for as long as no server has space.
        fn placement_lists(&self) -> &'static [PlacementList] {
            const CURRENT: PlacementList = PlacementList::All(Freshness::Current);
            if self.is_batched() { &[CURRENT, CURRENT] } else { &[CURRENT] }
        }
        /// What a starting server waits for.
        fn awaited(&self) -> &'static str {
            "the adapter"
        }
        /// About how many servers there are, without reading them from a remote registry.
        async fn server_count(&self) -> AdapterResult<u32> {
            Ok(self.servers(Consistency::Local).await?.len().try_into().unwrap_or(u32::MAX))
        }
        /// The number of failed requests so far. After a failure, the registry may differ from the server's state.
        fn failed_requests(&self) -> u64 {
            0
        }
        /// The time since the last sign of a failover, or a loss of data or events. A retry may have hidden it.
        fn time_since_trouble(&self) -> Option<Duration> {
            None
        }
        /// Lists the online servers from which the router chooses.
        async fn server_list(&self, freshness: Freshness) -> AdapterResult<ServerList> {
            self.servers(Consistency::Local).await.map(Arc::new)
        }
        /// Reads a server's addresses and attributes, without its room and player counts.
        async fn server_record(&self, server_id: &ServerId) -> AdapterResult<Option<ServerRegistration>> {
            match self.servers(Consistency::Local).await?.into_iter().find(|server| server.server_id == *server_id) {
                Some(server) => Ok(Some(server)),
                // A local read may miss a server that has just registered.
                None => self.server(server_id).await,
            }
        }
        /// Lets `seats_of_player` find the player's seat in this room.
        async fn note_seat(&self, player_id: &PlayerId, room_id: &RoomId) -> AdapterResult<()> {
            Ok(())
        }
        /// Why rooms must not begin to sleep here, and what to do about it.
        async fn objection_to_sleep(&self) -> AdapterResult<Option<String>> {
            Ok(None)
        }
        /// The id of this node, unless the cluster's status has it.
        fn own_node(&self) -> Option<NodeId> {
            None
        }
    }
);
