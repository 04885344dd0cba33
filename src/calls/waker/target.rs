//! What a room needs before it can receive a message: a wake, or its creation.

use rand::{RngExt, seq::SliceRandom};

use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, DistributedAdapter, Freshness},
    calls::single,
    model::{NewRoom, RoomClaim, RoomId, RoomRegistration, RoomType, ServerEpoch, ServerRegistration},
    registry::{Rejection, may_restore},
};

/// What a send does if its single or named room does not exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfMissing {
    Create,
    Fail,
}

/// A room that needs a place on a server.
#[derive(Debug)]
pub(super) enum Target {
    Ownerless(Box<RoomRegistration>),
    /// A named room that does not exist.
    Missing(RoomId, RoomType),
}

impl Target {
    /// Looks a room up. Returns `None` if it has an owner. A single room is registered at once, since there are few.
    pub(super) async fn find(
        adapter: &dyn DistributedAdapter,
        room_id: &RoomId,
        if_missing: IfMissing,
    ) -> AdapterResult<Option<Self>> {
        match adapter.room(room_id, Consistency::Linearizable).await? {
            Some(record) if record.server_id.is_some() => return Ok(None),
            Some(record) if record.has_sleep_note() => return Ok(Some(Self::Ownerless(Box::new(record)))),
            Some(_) => return Err(Rejection::RoomOrphaned(room_id.clone()).into()),
            None if if_missing == IfMissing::Fail => return Err(Rejection::RoomUnknown(room_id.clone()).into()),
            None => {}
        }
        if let Some(room_type) = RoomType::of_single(room_id)
            && adapter.is_served(&room_type, Freshness::Cached).await?
            && single::ensure(adapter, room_id, Some(room_type), Freshness::Cached).await?.is_some()
        {
            return Ok(None);
        }
        let named = Self::of_named(adapter, room_id).await?;
        named.map(Some).ok_or_else(|| Rejection::RoomUnknown(room_id.clone()).into())
    }

    /// Returns the target for a missing room without looking it up, if it is a named room.
    pub(super) async fn of_named(adapter: &dyn DistributedAdapter, room_id: &RoomId) -> AdapterResult<Option<Self>> {
        let Some((room_type, _)) = room_id.type_and_key() else { return Ok(None) };
        let servers = adapter.server_list(Freshness::Cached).await?;
        let is_served = |room_type: &RoomType| servers.iter().any(|server| server.room_types.contains_key(room_type));
        let is_single = RoomType::of_single(room_id).as_ref().is_some_and(is_served);
        Ok((!is_single && is_served(&room_type)).then(|| Self::Missing(room_id.clone(), room_type)))
    }

    pub(super) fn room_id(&self) -> &RoomId {
        match self {
            Self::Ownerless(record) => &record.room_id,
            Self::Missing(room_id, _) => room_id,
        }
    }

    pub(super) fn room_type(&self) -> &RoomType {
        match self {
            Self::Ownerless(record) => &record.room_type,
            Self::Missing(_, room_type) => room_type,
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(self, Self::Ownerless(record) if record.failure.is_some())
    }

    /// Fails if none of the servers could run the room, even with a free place.
    pub(super) fn check_servers(&self, servers: &[ServerRegistration]) -> AdapterResult<()> {
        if servers.iter().any(|server| self.suits(server)) { Ok(()) } else { Err(self.refusal()) }
    }

    /// Ranks a server that has so many rooms; lower is better.
    pub(super) fn rank(&self, server: &ServerRegistration, rooms: usize) -> Option<usize> {
        self.suits(server).then(|| match self {
            // Otherwise all senders would pick the same server for a whole round.
            Self::Ownerless(_) => rand::rng().random::<u32>() as usize,
            Self::Missing(..) => rooms,
        })
    }

    /// The error if the room gets no place.
    pub(super) fn refusal(&self) -> AdapterError {
        match self {
            // The room failed to wake, and waits for an owner like any other failed room.
            Self::Ownerless(record) if !record.is_asleep() => Rejection::RoomOrphaned(record.room_id.clone()).into(),
            _ => Rejection::NoCapacity(self.room_type().defined()).into(),
        }
    }

    /// Assigns the room to a server, which starts the room on its next message.
    pub(super) async fn assign(
        &self,
        adapter: &dyn DistributedAdapter,
        server: &ServerEpoch,
    ) -> AdapterResult<RoomRegistration> {
        match self {
            Self::Ownerless(record) => {
                adapter.claim_room(RoomClaim { claimant: server.clone(), room: record.room_epoch() }).await
            }
            Self::Missing(room_id, room_type) => {
                let servers = adapter.server_list(Freshness::Cached).await?;
                let listed = servers.iter().find(|listed| listed.server_id == server.server_id);
                let spec = listed.and_then(|listed| listed.room_types.get(room_type)).cloned();
                let spec = spec.ok_or_else(|| Rejection::ServerUnknown(server.server_id.clone()))?;
                let room = NewRoom { room_id: Some(room_id.clone()), ..NewRoom::new(room_type.clone(), spec) };
                adapter.register_room(server, room).await
            }
        }
    }

    /// Assigns the room without waiting for a place. Returns `None` if no server takes it.
    pub(super) async fn assign_anywhere(
        &self,
        adapter: &dyn DistributedAdapter,
    ) -> AdapterResult<Option<RoomRegistration>> {
        let servers = adapter.server_list(Freshness::Cached).await?;
        let mut suited: Vec<&ServerRegistration> = servers.iter().filter(|server| self.suits(server)).collect();
        // The room counts are cached, so the least loaded server would get a whole burst of rooms.
        suited.shuffle(&mut rand::rng());
        for server in suited {
            match self.assign(adapter, &server.server_epoch()).await {
                Err(error) if error.is_server_unfit() => {}
                assigned => return assigned.map(Some),
            }
        }
        Ok(None)
    }

    fn suits(&self, server: &ServerRegistration) -> bool {
        let may_run = match self {
            Self::Ownerless(record) => may_restore(server, record),
            Self::Missing(..) => true,
        };
        may_run && server.room_types.contains_key(self.room_type())
    }
}

/// Whether an assignment has failed because another caller changed the room first. The next send shows how.
pub(super) fn is_lost_race(error: &AdapterError) -> bool {
    matches!(
        error,
        AdapterError::Rejected(Rejection::RoomOwned(_) | Rejection::RoomExists(_) | Rejection::RoomUnknown(_))
    )
}
