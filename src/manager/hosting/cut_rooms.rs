//! Moves a room to its players' gateway, if a cut link keeps all of them out.
//!
//! A busy server relays its players to rooms on other servers. If they know only its address, they have no other way.
//! The room's server decides alone, since a message from the gateway could be lost on the same link.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt, stream};
use tokio::time::sleep;

use super::Hosting;
use crate::{
    manager::{DistributedRoomManager, OverloadPolicy, link::Link},
    model::{RoomId, ServerEpoch, ServerId, ServerRegistration, ServerStatus},
    room::{DisconnectCause, MigrationError, Player, RoomHandle},
    util::log_limit::log_limited,
};

/// Most players are back by then, and their room costs no ping.
const RETURN_TIME: Duration = Duration::from_secs(1);
/// How long players get to find another gateway, once their own has noticed the cut.
const SEARCH_TIME: Duration = Duration::from_secs(2);
/// How many rooms move at once.
const PARALLEL: usize = 16;

impl DistributedRoomManager {
    /// Call this when a room has lost the stream of a gateway that had players in it.
    pub(crate) fn on_gateway_lost(&self, room_id: &RoomId) {
        if let Some(room) = self.room(room_id) {
            self.parts.hosting.check_link_for(room);
        }
    }
}

impl Hosting {
    /// The link may be cut before the players of a moved room have followed it.
    pub(super) fn note_arrival(self: &Arc<Self>, room_id: &RoomId, source: &ServerId) {
        // A room that comes because of a cut must not go back.
        if let Some(room) = self.table.room(room_id).filter(|_| !self.local.is_cut_from(source)) {
            room.core().moved_from.get_or_init(|| source.clone());
            self.check_link_for(room);
        }
    }

    /// Pings the gateway of players who stay away. Otherwise this server would notice only the cuts to its partners.
    fn check_link_for(self: &Arc<Self>, room: RoomHandle) {
        let local = Arc::clone(&self.local);
        let check = async move {
            room.core().gone.run_until_cancelled(room.core().begun.cancelled()).await?;
            sleep(RETURN_TIME).await;
            let server = local.adapter.server_record(&only_gateway(&room)?).await.ok()??;
            (server.status == ServerStatus::Online).then_some(())?;
            Some(local.reaches_relay_of(&server).await)
        };
        if self.may_move() {
            self.local.spawn_until_stopped(async move { _ = check.await });
        }
    }

    fn may_move(&self) -> bool {
        *self.local.overload_policy.lock() == OverloadPolicy::Move
    }

    /// Never returns. A link counts as cut only if its other end lives: an offer to a dead server would pause the room
    /// while its players return.
    pub(in crate::manager) async fn move_cut_rooms(self: Arc<Self>) {
        let mut links = self.local.failing_links.subscribe();
        while links.wait_for(|links| !links.cut_relays().is_empty()).await.is_ok() {
            let mut given_up = BTreeSet::new();
            while !links.borrow().cut_relays().is_empty() {
                let mut waiting = self.rooms_by_gateway(&given_up);
                sleep(SEARCH_TIME).await;
                let gateways = links.borrow().cut_relays();
                for gateway in gateways.iter().filter(|_| self.may_move()) {
                    if let Some(rooms) = waiting.remove(&gateway.server_id) {
                        given_up.extend(self.move_to_gateway(rooms, gateway).await);
                    }
                }
            }
        }
    }

    /// Returns the rooms whose players may be waiting at another gateway.
    fn rooms_by_gateway(&self, given_up: &BTreeSet<RoomId>) -> BTreeMap<ServerId, Vec<RoomHandle>> {
        let rooms = self.table.rooms();
        let has = |room: &RoomHandle, is_such: fn(&Player) -> bool| room.core().players().iter().any(is_such);
        // If players use this gateway too, one who was away before the cut may return here, and a move would hinder it.
        let has_own_players =
            rooms.iter().any(|room| has(room, |player| player.connected() && player.last_gateway().is_none()));
        let was_playing = |player: &Player| {
            matches!(player.disconnect_cause(), Some(DisconnectCause::GatewayLost | DisconnectCause::RoomRestored))
        };
        let mut waiting = BTreeMap::<_, Vec<_>>::new();
        for room in rooms.into_iter().filter(|room| !given_up.contains(room.id())) {
            if let Some(gateway) = only_gateway(&room).filter(|_| !has_own_players || has(&room, was_playing)) {
                waiting.entry(gateway).or_default().push(room);
            }
        }
        waiting
    }

    /// Returns the rooms that must not try again. Those for which the gateway lacks capacity may.
    async fn move_to_gateway(&self, rooms: Vec<RoomHandle>, gateway: &ServerEpoch) -> Vec<RoomId> {
        let record = self.local.adapter.server(&gateway.server_id).await.ok().flatten();
        let Some(record) = record.filter(|record| record.is_registered_as(gateway)) else { return Vec::new() };
        let free =
            if record.status == ServerStatus::Online { record.capacity.saturating_sub(record.room_count) } else { 0 };
        if rooms.len() > free as usize {
            let gateway = &gateway.server_id;
            log_limited!(warn, %gateway, "rooms wait behind a link that is cut: their players' gateway is full, or drains");
        }
        let moves = stream::iter(rooms).take(free as usize).map(|room| self.move_cut_room(room, &record));
        moves.buffer_unordered(PARALLEL).filter_map(std::future::ready).collect().await
    }

    /// Returns the room's id if it must not try again.
    async fn move_cut_room(&self, room: RoomHandle, server: &ServerRegistration) -> Option<RoomId> {
        let gateway = &server.server_id;
        let is_cut = self.local.failing_links.borrow().is_cut(&Link::relay(&server.server_epoch()));
        (is_cut && only_gateway(&room)? == *gateway).then_some(())?;
        let why = if self.local.shares_code_with(server, &room.core().saved_type) {
            match self.move_room(&room, gateway).await {
                Ok(_) => {
                    log_limited!(info, room = %room.id(), %gateway, "a room has moved to its players' gateway: the link is cut");
                    return None;
                }
                Err(MigrationError::Refused(_)) => return None,
                Err(error) => error.to_string(),
            }
        } else {
            "that server runs other code, or takes no moved rooms".to_owned()
        };
        log_limited!(warn, room = %room.id(), %gateway, why, "a room stays behind a link that is cut");
        Some(room.id().clone())
    }
}

/// The other server through which all players of a room came last, if nobody is connected.
fn only_gateway(room: &RoomHandle) -> Option<ServerId> {
    let core = room.core();
    let gateway_of = |player: &Player| match player.disconnect_cause()? {
        DisconnectCause::RoomRestored => core.moved_from.get().cloned(),
        _ => player.last_gateway(),
    };
    let players = core.players();
    let gateway = gateway_of(players.first()?)?;
    let is_only = players.iter().all(|player| gateway_of(player).as_ref() == Some(&gateway));
    (is_only && core.spectators().is_empty() && room.is_staying()).then_some(gateway)
}
