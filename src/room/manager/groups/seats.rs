//! Takes several seats in one room at once, and gives them back if one is refused.
//!
//! The requests are sent together, so on Raft they share a commit.

use std::sync::Arc;

use futures_util::future::join_all;

use crate::{
    adapter::{AdapterError, Freshness},
    model::{Preferences, RoomType, SeatGrant, SeatRelease, SeatRequest, ServerId},
    registry::limits::RELEASES_MAX,
    room::{JoinError, manager::Inner},
    routing::best_for_group,
};

/// How many seats are asked for at the same time.
const REQUESTS_MAX: usize = 128;

impl Inner {
    /// The seats that were granted, and the first refusal.
    pub(in crate::room::manager) async fn take_seats(
        self: &Arc<Self>,
        requests: &[SeatRequest],
    ) -> (Vec<SeatGrant>, Option<AdapterError>) {
        let (mut grants, mut failure) = (Vec::new(), None);
        for requests in requests.chunks(REQUESTS_MAX) {
            for outcome in join_all(requests.iter().map(|request| self.reserve(request.clone()))).await {
                match outcome {
                    Ok(grant) => grants.push(grant),
                    Err(error) => _ = failure.get_or_insert(error),
                }
            }
            if failure.is_some() {
                break;
            }
        }
        (grants, failure)
    }

    /// Frees seats in a room of any server. Nobody must know their ids yet. If this fails, they expire.
    pub(in crate::room::manager) async fn free_unused_seats(&self, grants: &[SeatGrant]) {
        let Some(owner) = grants.first().and_then(|grant| grant.room.server_id.as_ref()) else { return };
        let Ok(Some(owner)) = self.adapter.server(owner).await else { return };
        for grants in grants.chunks(RELEASES_MAX) {
            let release = |grant: &SeatGrant| SeatRelease {
                room_id: grant.room.room_id.clone(),
                seat_id: grant.seat.seat_id,
                away_ms: 0,
            };
            if let Err(error) =
                self.adapter.release_seats(&owner.server_epoch(), grants.iter().map(release).collect()).await
            {
                tracing::debug!(%error, "the seats of an incomplete group are left to expire");
            }
        }
    }

    /// The servers that are best for all players; none if they have no preferences.
    pub(in crate::room::manager) async fn servers_for_group(
        &self,
        players: &[Preferences],
        room_type: &RoomType,
    ) -> Result<Vec<ServerId>, JoinError> {
        if players.is_empty() {
            return Ok(Vec::new());
        }
        let mut servers = best_for_group(players, room_type, &self.server_list(Freshness::Cached).await?);
        servers.retain(|server_id| !self.is_suspect(server_id));
        Ok(servers)
    }
}

/// What makes the router choose the first of these servers.
pub(in crate::room::manager) fn preferring(servers: &[ServerId]) -> Preferences {
    Preferences { preferred_server_id: servers.first().cloned(), ..Preferences::default() }
}
