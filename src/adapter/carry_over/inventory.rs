//! Lists what the old backend has, apart from the rooms' snapshots.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    adapter::{AdapterResult, Consistency, DistributedAdapter},
    model::{RoomQuery, RoomRegistration, RoomType, ServerId, ServerRegistration, ServerStatus},
    registry::{KeyEntry, Registry, StoredCall},
    util::gather::Gather,
};

#[derive(Default)]
pub(crate) struct Inventory {
    pub(crate) rooms: Vec<RoomRegistration>,
    pub(super) servers: Vec<ServerRegistration>,
    pub(super) sleeping_types: Vec<RoomType>,
    pub(super) keys: Vec<(Arc<str>, KeyEntry)>,
    pub(super) calls: Vec<StoredCall>,
}

impl Inventory {
    /// Of a backup.
    pub(crate) fn of_registry(registry: &Registry) -> Self {
        Self {
            rooms: registry.rooms(&RoomQuery::default()),
            servers: registry.servers().cloned().collect(),
            sleeping_types: registry.types_that_sleep().cloned().collect(),
            keys: registry.all_keys(),
            calls: registry.all_calls(),
        }
    }

    pub(super) async fn of_adapter(adapter: &dyn DistributedAdapter) -> AdapterResult<Self> {
        let servers = adapter.servers(Consistency::Linearizable).await?;
        let rooms = adapter.rooms(&RoomQuery::default(), Consistency::Linearizable).await?;
        let mut sleeping_types = Vec::new();
        let room_types: BTreeSet<&RoomType> = rooms.iter().map(|room| &room.room_type).gather();
        for room_type in room_types {
            if adapter.needs_sleep_rule(room_type, Consistency::Linearizable).await? {
                sleeping_types.push(room_type.clone());
            }
        }
        let calls = adapter.all_calls().await?;
        Ok(Self { rooms, servers, sleeping_types, keys: adapter.list_keys().await?, calls })
    }

    /// Names the servers that own a room or could claim one, which would then run on both backends.
    pub(crate) fn undrained_servers(&self) -> Option<String> {
        let online = self.servers.iter().filter(|server| server.status == ServerStatus::Online);
        let owners = self.rooms.iter().filter_map(|room| room.server_id.as_ref());
        let names: BTreeSet<_> = online.map(|server| &server.server_id).chain(owners).map(ServerId::as_str).gather();
        (!names.is_empty()).then(|| names.into_iter().collect::<Vec<_>>().join(", "))
    }
}
