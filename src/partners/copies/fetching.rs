//! Fetches the copies of rooms that this server takes over. Pending fetches are batched into one request per server.

use std::time::Duration;

use bytes::Bytes;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

use super::{Requests, asking::Found, frame::Wanted};
use crate::{
    host::standby::SnapshotId,
    model::RoomId,
    partners::{Partner, Partners},
    util::task::join_all,
};

/// Maximum number of rooms per request.
const ROOMS_MAX: usize = 1_024;
/// How long connections stay open after a fetch, so that later fetches of the same takeover can reuse them.
const CONNECTIONS_KEPT: Duration = Duration::from_secs(10);

/// A room's request for its copy. `reply` is dropped if no copy exists.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) room_id: RoomId,
    pub(super) snapshot: SnapshotId,
    pub(super) reply: oneshot::Sender<Bytes>,
}

impl Partners {
    pub(super) async fn keep_fetching(self, Requests(mut waiting): Requests) {
        let mut requests = Vec::new();
        let mut holders = Vec::new();
        loop {
            let next = waiting.recv_many(&mut requests, ROOMS_MAX);
            let received = if holders.is_empty() { Ok(next.await) } else { timeout(CONNECTIONS_KEPT, next).await };
            match received {
                Ok(0) => return,
                Ok(_) => {
                    holders = self.of_ended_servers(&holders).await;
                    self.spawn(self.clone().fetch(holders.clone(), std::mem::take(&mut requests)));
                }
                Err(_) => holders.clear(),
            }
        }
    }

    /// Fetches and delivers a batch of copies.
    async fn fetch(self, holders: Vec<Partner>, requests: Vec<Request>) {
        let wanted: Wanted = requests.iter().map(|request| (request.room_id.clone(), request.snapshot)).collect();
        let copies = self.newest_copies(&holders, &wanted).await;
        for (request, copy) in requests.into_iter().zip(copies) {
            // The room may have been stopped meanwhile.
            let _ = copy.map(|content| request.reply.send(content));
        }
    }

    /// Returns the newest copy of each wanted room, searching both the local store and the `holders`.
    async fn newest_copies(&self, holders: &[Partner], wanted: &Wanted) -> Vec<Option<Bytes>> {
        let process = self.inner.endpoint.identity().node_id();
        let offered_at = Instant::now();
        let own = self.inner.copies.store.lock().take(wanted, process, offered_at);
        let own = own.into_iter().map(|(offer, content)| Found { offer, offered_at, content });
        let others = join_all(holders.iter().map(|holder| self.copies_of(holder, wanted))).await;
        // After an owner gives up a room, a server without partners may run the room. Such a server does not
        // invalidate standby copies, so the copy would be stale. Therefore ignore a copy if such a server went offline
        // after the owner gave up the room.
        let loner_left_at = self.inner.roster.lock().loner_left_at();
        let is_valid = |copy: &Found| {
            let age = Duration::from_millis(copy.offer.released_ms);
            loner_left_at.is_none_or(|time| copy.offered_at.checked_duration_since(time) >= Some(age))
        };
        let mut newest: Vec<Option<Found>> = wanted.iter().map(|_| None).collect();
        for copy in others.into_iter().flatten().chain(own).filter(is_valid) {
            let best = &mut newest[copy.offer.position];
            if best.as_ref().is_none_or(|best| best.offer.serial <= copy.offer.serial) {
                *best = Some(copy);
            }
        }
        newest.into_iter().map(|copy| copy.map(|copy| copy.content)).collect()
    }
}
