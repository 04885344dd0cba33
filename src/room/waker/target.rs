//! What a room needs before it can receive a message: a wake, or its creation.

use rand::Rng;

use super::Cause;
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, DistributedAdapter, Freshness, is_served, server_list},
    model::{NewRoom, RoomClaim, RoomId, RoomRegistration, RoomType, ServerEpoch, ServerRegistration},
    registry::{Rejection, may_restore},
    room::single,
};

/// A room that needs a place on a server.
#[derive(Debug)]
pub(super) enum Target {
    Asleep(Box<RoomRegistration>),
    /// A named room that does not exist.
    Missing(RoomId, RoomType),
}

impl Target {
    /// Looks a room up. Returns `None` if it has an owner. A single room is registered at once, since there are few.
    pub(super) async fn find(
        adapter: &dyn DistributedAdapter,
        room_id: &RoomId,
        cause: Cause,
    ) -> AdapterResult<Option<Self>> {
        match adapter.room(room_id, Consistency::Linearizable).await? {
            Some(record) if record.server_id.is_some() => return Ok(None),
            Some(record) if record.has_sleep_note() => return Ok(Some(Self::Asleep(Box::new(record)))),
            Some(_) => return Err(Rejection::RoomOrphaned(room_id.clone()).into()),
            None if cause == Cause::RequestToExisting => return Err(Rejection::RoomUnknown(room_id.clone()).into()),
            None => {}
        }
        if single::ensure(adapter, room_id, RoomType::of_single(room_id), Freshness::Cached).await?.is_some() {
            return Ok(None);
        }
        match room_id.type_and_key() {
            Some((room_type, _)) if is_served(adapter, &room_type, Freshness::Cached).await? => {
                Ok(Some(Self::Missing(room_id.clone(), room_type)))
            }
            _ => Err(Rejection::RoomUnknown(room_id.clone()).into()),
        }
    }

    pub(super) fn room_id(&self) -> &RoomId {
        match self {
            Self::Asleep(record) => &record.room_id,
            Self::Missing(room_id, _) => room_id,
        }
    }

    pub(super) fn room_type(&self) -> &RoomType {
        match self {
            Self::Asleep(record) => &record.room_type,
            Self::Missing(_, room_type) => room_type,
        }
    }

    /// Fails if none of the servers could run the room, even with a free place.
    pub(super) fn check_servers(&self, servers: &[ServerRegistration]) -> AdapterResult<()> {
        if let Self::Missing(_, room_type) = self {
            single::check_rollout(room_type, servers)?;
        }
        if servers.iter().any(|server| self.suits(server)) { Ok(()) } else { Err(self.refusal()) }
    }

    /// Ranks a server that has so many rooms; lower is better.
    pub(super) fn rank(&self, server: &ServerRegistration, rooms: usize) -> Option<usize> {
        self.suits(server).then(|| match self {
            // Otherwise all senders would pick the same server for a whole round.
            Self::Asleep(_) => rand::rng().random::<u32>() as usize,
            Self::Missing(..) => rooms,
        })
    }

    /// The error if the room gets no place.
    pub(super) fn refusal(&self) -> AdapterError {
        match self {
            // The room failed to wake, and waits for an owner like any other failed room.
            Self::Asleep(record) if !record.is_asleep() => Rejection::RoomOrphaned(record.room_id.clone()).into(),
            _ => Rejection::NoCapacity(self.room_type().defined()).into(),
        }
    }

    /// Assigns the room to a server, which starts the room on its next message.
    pub(super) async fn assign(&self, adapter: &dyn DistributedAdapter, server: &ServerEpoch) -> AdapterResult<()> {
        let assigned = match self {
            Self::Asleep(record) => {
                adapter.claim_room(RoomClaim { claimant: server.clone(), room: record.room_epoch() }).await
            }
            Self::Missing(room_id, room_type) => {
                let servers = server_list(adapter, Freshness::Cached).await?;
                let listed = servers.iter().find(|listed| listed.server_id == server.server_id);
                let spec = listed.and_then(|listed| listed.room_types.get(room_type)).cloned();
                let spec = spec.ok_or_else(|| Rejection::ServerUnknown(server.server_id.clone()))?;
                let room = NewRoom { room_id: Some(room_id.clone()), ..NewRoom::new(room_type.clone(), spec) };
                adapter.register_room(server, room).await
            }
        };
        match assigned {
            // Another caller has changed the room meanwhile. The next send shows how.
            Err(AdapterError::Rejected(
                Rejection::RoomOwned(_) | Rejection::RoomExists(_) | Rejection::RoomUnknown(_),
            )) => Ok(()),
            assigned => assigned.map(drop),
        }
    }

    fn suits(&self, server: &ServerRegistration) -> bool {
        let may_run = match self {
            Self::Asleep(record) => may_restore(server, record),
            Self::Missing(..) => true,
        };
        may_run && server.room_types.contains_key(self.room_type())
    }
}
