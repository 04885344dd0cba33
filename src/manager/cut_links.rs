//! Tells gateways and queues which links are cut, so that they send their players to other servers.

use std::sync::atomic::Ordering;

use super::{
    DistributedRoomManager,
    link::{Link, Port},
    local_server::RelayPing,
    unreached::{DialFails, watch_link},
};
use crate::{
    adapter::Consistency,
    model::{RoomId, ServerEpoch},
    quic::Peer,
};

impl DistributedRoomManager {
    pub(crate) fn set_relay_ping(&self, ping: RelayPing) {
        self.parts.local.relay_ping.get_or_init(|| ping);
    }

    /// Finds out whether the link to a server's relay port is cut, after its connection was lost or a dial has failed.
    pub(crate) fn watch_relay_link(&self, server: &ServerEpoch, peer: &Peer) {
        let dialled = peer.clone();
        let dial_fails: DialFails = Box::new(move || {
            let peer = dialled.clone();
            Box::pin(async move { peer.hello().await.is_err() })
        });
        watch_link(&self.parts.local, Link::relay(server), peer.address(), dial_fails);
    }

    /// Whether a server has a lease, and this one does not reach its relay port.
    pub(crate) fn is_relay_link_cut(&self, server: &ServerEpoch) -> bool {
        self.parts.local.failing_links.borrow().is_cut(&Link::relay(server))
    }

    pub(crate) async fn wait_until_relay_link_is_cut(&self, server: &ServerEpoch) {
        let link = Link::relay(server);
        // The manager holds the sender, so this cannot fail.
        let _ = self.parts.local.failing_links.subscribe().wait_for(|links| links.is_cut(&link)).await;
    }

    /// Whether this server's messages cannot reach a room, while those of other servers may.
    pub(crate) async fn is_cut_from_room(&self, room_id: &RoomId) -> bool {
        let local = &self.parts.local;
        if !local.env.host.lease.may_act() {
            return local.is_cut_off.load(Ordering::Relaxed);
        }
        let cut: Vec<_> = {
            let links = local.failing_links.borrow();
            let cut = links.cut().filter(|link| link.port == Port::Raft);
            cut.map(|link| link.server.server_id.clone()).collect()
        };
        if cut.is_empty() {
            return false;
        }
        let record = local.adapter.room(room_id, Consistency::Local).await.ok().flatten();
        record.and_then(|room| room.server_id).is_some_and(|owner| cut.contains(&owner))
    }
}
