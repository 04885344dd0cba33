//! Fetches the copies of rooms that this server takes over. All rooms that wait share one request to each server.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

use super::{
    Requests,
    frame::{Offer, Wanted},
};
use crate::{
    model::RoomId,
    partners::{Kind, Partner, Partners, stream},
    quic::{QuicError, read_frame},
    registry::limits::SNAPSHOT_BYTES_MAX,
    room::SnapshotId,
    util::log_limit::log_limited,
};

/// The most rooms in one request.
const ROOMS_MAX: usize = 1_024;
/// How long a server may take to answer, beside the round trips. It is busy: it takes rooms over as well. To wait in vain
/// costs less than to miss a copy, and happens only if a second server is gone.
const BUSY_MAX: Duration = Duration::from_millis(500);
/// How many round trips it gets: enough for a lost packet.
const ROUND_TRIPS: u32 = 4;
/// How long a dial may take, before which no round trip is known.
const DIAL_MAX: Duration = Duration::from_secs(1);
/// How long the copies may take once the server has answered.
const TRANSFER_MAX: Duration = Duration::from_secs(5);

/// A room that waits for its copy. Without one, `reply` is dropped.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) room_id: RoomId,
    pub(super) snapshot: SnapshotId,
    pub(super) reply: oneshot::Sender<Bytes>,
}

impl Partners {
    pub(super) async fn keep_fetching(self, Requests(mut waiting): Requests) {
        let mut requests = Vec::new();
        while waiting.recv_many(&mut requests, ROOMS_MAX).await > 0 {
            let holders = self.of_ended_servers().await;
            self.spawn(self.clone().fetch(holders, std::mem::take(&mut requests)));
        }
    }

    async fn fetch(self, holders: Vec<Partner>, requests: Vec<Request>) {
        let wanted: Wanted = requests.iter().map(|request| (request.room_id.clone(), request.snapshot)).collect();
        let own = self.inner.copies.store.lock().take(&wanted, Instant::now());
        let others = join_all(holders.iter().map(|holder| copies_of(holder, &wanted))).await;
        // A server of an older release may have run the room since, and has not made the copy void.
        let age_max = self.inner.roster.lock().older_server_left_at().map_or(Duration::MAX, |time| time.elapsed());
        let mut found: Vec<_> = others.into_iter().flatten().chain(own).collect();
        found.retain(|(offer, _)| Duration::from_millis(offer.released_ms) <= age_max);
        found.sort_by_key(|(offer, _)| offer.serial);
        let mut replies: Vec<_> = requests.into_iter().map(|request| Some(request.reply)).collect();
        for (offer, content) in found.into_iter().rev() {
            if let Some(reply) = replies.get_mut(offer.position).and_then(Option::take) {
                // The room may have been stopped meanwhile.
                let _ = reply.send(content);
            }
        }
    }
}

/// What a server sends in time.
async fn copies_of(holder: &Partner, wanted: &Wanted) -> Vec<(Offer, Bytes)> {
    let mut copies = Vec::new();
    if let Err(error) = ask(holder, wanted, &mut copies).await {
        let server = &holder.server().server_id;
        log_limited!(warn, %server, %error, "a server that may have copies of rooms has not sent them");
    }
    copies
}

async fn ask(holder: &Partner, wanted: &Wanted, copies: &mut Vec<(Offer, Bytes)>) -> Result<(), QuicError> {
    let late = |_| QuicError::Deadline { address: holder.attribute().address.clone() };
    let (mut send, mut receive) = timeout(DIAL_MAX, holder.open(Kind::Fetch)).await.map_err(late)??;
    let offers = async {
        stream::write(&mut send, wanted).await?;
        stream::expect::<Vec<Offer>>(&mut receive).await
    };
    let patience = BUSY_MAX + holder.round_trip().unwrap_or_default() * ROUND_TRIPS;
    let offers = timeout(patience, offers).await.map_err(late)??;
    let transfer = async {
        for offer in offers {
            let Some(content) = read_frame(&mut receive, SNAPSHOT_BYTES_MAX).await? else { break };
            copies.push((offer, content.into()));
        }
        Ok(())
    };
    timeout(TRANSFER_MAX, transfer).await.map_err(late)?
}
