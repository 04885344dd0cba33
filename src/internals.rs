//! Private items that the repository's tests use. Any release may change them.

#[cfg(feature = "client")]
pub use crate::client::{
    frames::lobby::lobby_on,
    net::{Network, Task, Wire, WireEvent, WireOptions},
};
#[cfg(feature = "quic")]
pub use crate::quic::{
    accept::StreamHandler,
    endpoint::Endpoint,
    hello::{Hello, Identity},
    peer::Peer,
};
#[cfg(feature = "raft")]
pub use crate::raft::internals::*;
#[cfg(feature = "cli")]
pub use crate::redis::growth::raise::{MovedRooms, raise_shards};
pub use crate::{
    adapter::{
        backend::{
            internal::InternalRegistry,
            node::{BackendMember, BackendNode},
        },
        death_report::DeathReport,
        lost_room::{LostRoom, Recovery},
    },
    calls::health_finding::HealthFinding,
    health::ProblemKind,
    model::{
        encoding::sleep::Sleep,
        room_filter::{IdSearch, RoomFilter},
    },
    protocol::packet::Packet,
    registry::{
        details::{CarriedDetails, Evidence, Probation, RetryBackoff, RoomDetails},
        endings::NewEndings,
        idempotency::KeyEntry,
        import::RoomImport,
        internal::{InternalOperation, StoreQuota},
        limits::{
            CANDIDATES_MAX, LOCK_KEY_BYTES_MAX, MAX_PLAYERS_MAX, METADATA_BYTES_MAX, OPTIONS_BYTES_MAX, RELEASES_MAX,
            SNAPSHOT_BYTES_MAX,
        },
        probation::Verdict,
        service_call::{BacklogSummary, CallChange, CallContent, CallPlaces, CallUpdate, ServiceCall, StoredCall},
        sleep_rules::SleepRule,
    },
    state::{Motion, Tape},
    util::threads::do_everything_here,
};
use crate::{clock::Clock, model::RoomId, registry::Registry};

#[cfg(feature = "gateway")]
pub use crate::{
    matchmaking::entrance::{QueueEntrance, Search},
    ops::{
        cluster_status::ClusterStatus,
        listener::OpsListener,
        state::{NodeControl, NodeView, OpsState},
    },
    partners::{Attribute, Kind, Listener, Partner, Partners, Socket, Tcp},
};

/// Returns the internal calls of the backend behind any wrappers.
pub fn internal_registry(adapter: &dyn crate::adapter::DistributedAdapter) -> Option<&dyn InternalRegistry> {
    Some(adapter.extras()?.registry)
}

/// Parks a new or an existing room with `snapshot`, as `roomraft import` does.
pub async fn import_room(
    adapter: &dyn crate::adapter::DistributedAdapter,
    import: RoomImport,
    snapshot: &crate::model::RoomSnapshot,
) -> crate::adapter::AdapterResult<()> {
    adapter.import_room(import, &crate::adapter::RawSnapshot::of(snapshot)?).await
}

/// Returns an adapter's running node.
#[cfg(feature = "raft")]
pub fn raft_node(adapter: &crate::raft::RaftAdapter) -> Option<RaftNode> {
    adapter.running()
}

/// Returns the bytes that count against the quota.
pub fn quota_usage(registry: &Registry) -> u64 {
    registry.stored_bytes()
}

/// Returns a room's probation.
pub fn probation<'a>(registry: &'a Registry, room_id: &RoomId) -> Option<&'a Probation> {
    registry.room_details(room_id)?.probation.as_deref()
}

/// Returns a system clock that follows `clock`, and a function that sets its error in milliseconds.
pub fn shifted(clock: Clock) -> (Clock, impl Fn(i64)) {
    clock.shifted()
}

/// Like `Game::from_args`, with this command line.
#[cfg(feature = "cli")]
pub fn game_from(words: &[std::ffi::OsString]) -> crate::node::Game {
    crate::node::Game::from_command_line(words)
}

/// Returns how many rooms have lost their last changes in the stop. A node exits with 1 unless it is 0.
pub fn unsaved_rooms(manager: &crate::manager::DistributedRoomManager) -> usize {
    manager.unsaved_rooms()
}

/// Returns the state that `roomraft export` would write.
#[cfg(feature = "gateway")]
pub async fn exported_state(
    manager: &crate::manager::DistributedRoomManager,
    room_id: &RoomId,
) -> crate::adapter::AdapterResult<serde_json::Value> {
    Ok(manager.export_room(room_id, false).await?.saved.value)
}

/// Decodes untrusted bytes and encodes the result again. Returns `None` if decoding fails.
pub type Decoder = fn(&[u8]) -> Option<Vec<u8>>;

/// Returns every decoder of untrusted input with its name, for fuzz tests.
#[cfg(all(feature = "internals", feature = "cli"))]
pub fn decoders() -> impl Iterator<Item = (&'static str, Decoder)> {
    use crate::{gateway, matchmaking, node, partners, raft, relay, room};

    let config: (_, fn(&[u8]) -> _) = ("configuration", node::config::decode);
    raft::decoders::DECODERS
        .iter()
        .chain(gateway::decoders::DECODERS)
        .chain(relay::DECODERS)
        .chain(room::decoders::DECODERS)
        .chain(matchmaking::DECODERS)
        .chain(partners::COPY_DECODERS)
        .chain(partners::WITNESS_DECODERS)
        .copied()
        .chain([config])
}
