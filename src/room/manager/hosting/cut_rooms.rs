//! Moves a room to its players' gateway, if a cut link keeps all of them out.
//!
//! A busy server relays its players to rooms on other servers. If they know only its address, they have no other way.
//! The room's server decides alone, since a message from the gateway could be lost on the same link.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;

use super::Hosting;
use crate::{
    model::{RoomId, ServerId, ServerStatus},
    room::{DistributedRoomManager, OverloadPolicy, RoomHandle, manager::link::Link},
    util::log_limit::log_limited,
};

/// Most players are back by then, and their room costs no ping.
const RETURN_TIME: Duration = Duration::from_secs(1);
/// How long players get to find another gateway, once their own has noticed the cut.
const SEARCH_TIME: Duration = Duration::from_secs(2);
/// How many rooms move at once.
pub(super) const PARALLEL: usize = 16;

impl DistributedRoomManager {
    /// Call this when a room has lost the stream of a gateway that had players in it.
    pub(crate) fn on_gateway_lost(&self, room_id: &RoomId, gateway: ServerId) {
        self.parts.hosting.watch_players(room_id, gateway);
    }
}

impl Hosting {
    /// Watches a room that has moved here, since the link may be cut before its players have followed.
    pub(super) fn watch_arrival(self: &Arc<Self>, room_id: &RoomId, source: &ServerId) {
        let is_cut = |(link, is_cut): (&Link, &bool)| *is_cut && link.server.server_id == *source;
        // A room that comes because of a cut must not go back.
        if !self.local.failing_links.borrow().iter().any(is_cut) {
            self.watch_players(room_id, source.clone());
        }
    }

    fn watch_players(self: &Arc<Self>, room_id: &RoomId, gateway: ServerId) {
        let may_move = *self.local.overload_policy.lock() == OverloadPolicy::Move;
        if let Some(room) = self.table.room(room_id).filter(|_| may_move) {
            let hosting = Arc::clone(self);
            self.local.spawn_until_stopped(async move { _ = hosting.move_if_cut(&room, &gateway).await });
        }
    }

    async fn move_if_cut(&self, room: &RoomHandle, gateway: &ServerId) -> Option<()> {
        let local = &self.local;
        let core = room.core();
        let lacks_players = || room.is_staying() && core.player_count() > 0 && core.audience().is_empty();
        core.gone.run_until_cancelled(core.begun.cancelled()).await?;
        sleep(RETURN_TIME).await;
        lacks_players().then_some(())?;
        let server = local.adapter.server_record(gateway).await.ok()??;
        (server.status == ServerStatus::Online && !local.reaches_relay_of(&server).await).then_some(())?;
        // An offer to a dead server would pause the room while its players return.
        let link = Link::relay(&server.server_epoch());
        local.failing_links.subscribe().wait_for(|links| links.get(&link) != Some(&false)).await.ok()?;
        sleep(SEARCH_TIME).await;
        let _turn = self.cut_moves.acquire().await;
        (lacks_players() && link.is_cut(&local.failing_links.borrow())).then_some(())?;
        let moved = if local.shares_code_with(&server, &core.saved_type) {
            self.move_room(room, gateway).await.map_err(|error| error.to_string())
        } else {
            Err("that server runs other code, or takes no moved rooms".to_owned())
        };
        let room = room.id();
        match moved {
            Ok(_) => log_limited!(info, %room, %gateway, "a room has moved to its players' gateway: the link is cut"),
            Err(why) => log_limited!(warn, %room, %gateway, why, "a room stays behind a link that is cut"),
        }
        Some(())
    }
}
