//! Spreads the rooms over all members when a whole Raft cluster starts.
//!
//! The registry shares ownerless rooms among the registered servers, and only for a second, so the first server would
//! take them all. A server therefore claims only its share, and the rooms that somebody asks for. Absent members have
//! a share for [`ABSENT_WAIT`].
//!
//! The registry cannot tell such a start from that of one node, since it still lists the servers from before. So a
//! sharing server sends `Sharing`, and any other answers `SharingOver`, which ends the limit.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tokio::time::sleep;

use super::Hosting;
use crate::{
    adapter::{AdapterResult, Consistency},
    calls::peers::PeerMessage,
    model::{Metadata, RoomId, RoomQuery, RoomType, ServerId, ServerRegistration},
    registry::RoomSurvey,
};

const ABSENT_WAIT: Duration = Duration::from_secs(5);
/// How long the servers then get to divide the rest, before any may take it all.
const REST_WAIT: Duration = Duration::from_secs(2);
/// How many open rooms a join by type checks for one that runs.
const OPEN_ROOMS_MAX: usize = 16;

/// The state of a server while it shares.
#[derive(Clone)]
pub(super) struct Sharing {
    /// The servers that are known to have started too.
    started: BTreeSet<ServerId>,
    awaits_absent: bool,
}

impl Hosting {
    /// Call after the registration, before the first claim and the first event.
    pub(crate) async fn begin_sharing(self: &Arc<Self>) {
        let adapter = &self.local.adapter;
        let server_id = &self.local.options.server_id;
        if adapter.member_count() < 2 || !adapter.totals(server_id).await.is_ok_and(|totals| totals.rooms > 0) {
            return;
        }
        *self.sharing.lock() = Some(Sharing { started: BTreeSet::new(), awaits_absent: true });
        self.local.env.calls.waker.set_claims_ownerless(true);
        let hosting = Arc::clone(self);
        self.local.spawn_until_stopped(async move {
            sleep(ABSENT_WAIT).await;
            if hosting.is_sharing() {
                // This server gets the message too.
                hosting.local.env.calls.peers.send_soon(None, PeerMessage::Sharing { awaits_absent: false });
            }
            sleep(REST_WAIT).await;
            hosting.end_sharing_everywhere();
        });
    }

    pub(crate) fn is_sharing(&self) -> bool {
        self.sharing.lock().is_some()
    }

    pub(crate) fn on_sharing(&self, other: &ServerId, awaits_absent: bool) {
        match &mut *self.sharing.lock() {
            Some(sharing) => {
                if sharing.started.insert(other.clone()) && *other != self.local.options.server_id {
                    // It has missed this server's earlier messages, and must notice if this one is lost.
                    let own = PeerMessage::Sharing { awaits_absent: sharing.awaits_absent };
                    self.local.env.calls.peers.send_soon(Some(other.clone()), own);
                }
                if !awaits_absent && std::mem::take(&mut sharing.awaits_absent) {
                    self.claim_now.notify_one();
                }
            }
            // This node may not know of the other's registration yet, but the leader does.
            None => self.local.env.calls.peers.send_soon(Some(other.clone()), PeerMessage::SharingOver {}),
        }
    }

    pub(crate) fn end_sharing(&self) {
        if self.sharing.lock().take().is_some() {
            self.local.env.calls.waker.set_claims_ownerless(false);
            self.claim_now.notify_one();
        }
    }

    /// Claims a room that waits for another member. If that fails, the caller finds the room without an owner.
    pub(crate) async fn claim_if_sharing(self: &Arc<Self>, room_id: &RoomId) {
        if self.is_sharing()
            && let Some(server) = self.local.registration()
        {
            let _ = Box::pin(self.owner(&server, room_id)).await;
        }
    }

    /// Claims one of the open rooms if none of them runs, since a join by type would create a room beside them.
    pub(crate) async fn claim_open_if_sharing(self: &Arc<Self>, room_type: &RoomType, metadata: &Metadata) {
        if !self.is_sharing() {
            return;
        }
        let query = RoomQuery { limit: Some(OPEN_ROOMS_MAX), ..RoomQuery::open(room_type.clone(), metadata.clone()) };
        let rooms = self.local.adapter.rooms(&query, Consistency::Local).await.unwrap_or_default();
        if rooms.iter().all(|room| room.server_id.is_none())
            && let Some(room) = rooms.iter().find(|room| room.failure.is_none())
        {
            self.claim_if_sharing(&room.room_id).await;
        }
    }

    /// Returns how many rooms this server may have after it has claimed ownerless ones.
    pub(super) async fn rooms_max(&self, room_types: &[RoomType]) -> AdapterResult<usize> {
        let adapter = &self.local.adapter;
        let sharing = self.sharing.lock().clone();
        let Some(Sharing { started, awaits_absent }) = sharing else {
            return Ok(usize::MAX);
        };
        self.local.env.calls.peers.send_soon(None, PeerMessage::Sharing { awaits_absent });
        // A local read could lack a server that has started.
        let servers = adapter.servers(Consistency::Linearizable).await?;
        if !is_cluster_starting(&started, &servers) {
            self.end_sharing_everywhere();
            return Ok(usize::MAX);
        }
        let rooms = usize::try_from(adapter.totals(&self.local.options.server_id).await?.rooms).unwrap_or(usize::MAX);
        let members = if awaits_absent { adapter.member_count() } else { servers.len() };
        Ok(share(room_types, rooms, &adapter.survey().await?, &servers, members))
    }

    fn end_sharing_everywhere(&self) {
        if self.is_sharing() {
            self.local.env.calls.peers.send_soon(None, PeerMessage::SharingOver {});
            self.end_sharing();
        }
    }
}

/// False once a server that has started is lost again.
fn is_cluster_starting(started: &BTreeSet<ServerId>, online: &[ServerRegistration]) -> bool {
    online.iter().filter(|server| started.contains(&server.server_id)).count() == started.len()
}

/// Divides the rooms that need a server of these types among the members that may be one.
fn share(
    room_types: &[RoomType],
    rooms: usize,
    surveys: &[RoomSurvey],
    online: &[ServerRegistration],
    members: usize,
) -> usize {
    let needless = surveys.iter().map(|survey| {
        let waiting = survey.orphaned.count + survey.parked.count + survey.failed.count;
        survey.asleep.count + if room_types.contains(&survey.room_type) { 0 } else { waiting }
    });
    let mut rooms = rooms.saturating_sub(needless.sum());
    let mut takers = members;
    for server in online {
        let serves_some = room_types.iter().any(|room_type| server.room_types.contains_key(room_type));
        if !serves_some || server.room_count >= server.capacity {
            rooms = rooms.saturating_sub(server.room_count as usize);
            takers = takers.saturating_sub(1);
        }
    }
    rooms.div_ceil(takers.max(1))
}
