//! Finds damaged room snapshots in the background, and fetches intact copies from other members.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{StreamExt, stream::FuturesUnordered};
use openraft::async_runtime::WatchReceiver;
use tokio::{sync::oneshot, time::sleep};

use crate::{
    raft::{
        peers::{
            links::Links,
            messages::{PeerRequest, PeerResponse},
        },
        storage::{RaftHandle, packs::SavedRoom, state::shared_registry::SharedRegistry},
        types::NodeNumber,
    },
    util::threads,
};

const FIRST_SCRUB_AFTER: Duration = Duration::from_mins(1);
const PAUSE_BETWEEN_SCRUBS: Duration = Duration::from_hours(6);
const SCRUB_BYTES_PER_SECOND: u64 = 1024 * 1024;
/// The pause between attempts to repair known damage. It doubles while the damage stays the same.
const RETRY_PAUSE_MIN: Duration = Duration::from_secs(2);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(16);
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// How many members are asked for a room at once, so that a dead one delays nothing.
const MEMBERS_AT_ONCE: usize = 3;
const ROOMS_AT_ONCE: usize = 8;

#[derive(Debug)]
pub(super) struct Repair {
    pub(super) raft: RaftHandle,
    pub(super) links: Links,
    pub(super) registry: SharedRegistry,
}

impl Repair {
    /// Runs until the node stops.
    pub(super) async fn run(self) {
        tokio::join!(self.serve(), self.retry(), self.scrub());
    }

    async fn serve(&self) {
        let mut requests = self.registry.copy_requests();
        let mut fetches = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some(()) = fetches.next() => {}
                Some((room, answer)) = requests.recv(), if fetches.len() < ROOMS_AT_ONCE => {
                    fetches.push(self.fetch(room, answer));
                }
                else => return,
            }
        }
    }

    async fn fetch(&self, room: Arc<SavedRoom>, answer: oneshot::Sender<Bytes>) {
        let mut others = self.others();
        let mut asked = FuturesUnordered::new();
        while !others.is_empty() || !asked.is_empty() {
            if asked.len() < MEMBERS_AT_ONCE
                && let Some((node, listed)) = others.pop()
            {
                asked.push(self.ask(node, listed, &room));
            } else if let Some(Some(bytes)) = asked.next().await {
                // If the reader has given up, the room is repaired at the next retry.
                let _ = answer.send(bytes);
                return;
            }
        }
    }

    fn others(&self) -> Vec<(NodeNumber, String)> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let others = metrics.membership_config.nodes().filter(|(node, _)| **node != metrics.id);
        others.map(|(node, member)| (*node, member.addr.clone())).collect()
    }

    async fn ask(&self, node: NodeNumber, listed: String, room: &SavedRoom) -> Option<Bytes> {
        let address = self.links.address_of(node, &listed);
        match self.links.ask(&address, Some(node), PeerRequest::RoomSnapshot(room.index), ANSWER_MAX).await {
            Ok(PeerResponse::RoomSnapshot(bytes)) => bytes.filter(|bytes| room.matches(bytes)),
            _ => None,
        }
    }

    async fn retry(&self) {
        let mut pause = RETRY_PAUSE_MIN;
        loop {
            sleep(pause).await;
            let damaged: Vec<_> = self.registry.packs.damage.rooms().iter().map(Arc::downgrade).collect();
            for room in &damaged {
                // The read records its own outcome.
                let _ = self.registry.read_rooms(room.upgrade().as_slice()).await;
            }
            let is_stuck = !damaged.is_empty() && self.registry.packs.damage.rooms().len() == damaged.len();
            pause = if is_stuck { RETRY_PAUSE_MAX.min(2 * pause) } else { RETRY_PAUSE_MIN };
        }
    }

    async fn scrub(&self) {
        sleep(FIRST_SCRUB_AFTER).await;
        loop {
            let registry = self.registry.clone();
            let listed = threads::blocking(move || {
                registry.snapshots.scrub();
                scrub_order(&registry)
            });
            let mut rooms = listed.await.unwrap_or_default().into_iter();
            while rooms.len() > 0 {
                let batch =
                    SavedRoom::batch(&mut rooms.by_ref().filter_map(|room| room.upgrade()), SCRUB_BYTES_PER_SECOND);
                let _ = self.registry.read_rooms(&batch).await;
                sleep(Duration::from_secs(1)).await;
            }
            sleep(PAUSE_BETWEEN_SCRUBS).await;
        }
    }
}

/// Lists all room snapshots from a random one on, so that a node that restarts often still verifies them all.
fn scrub_order(registry: &SharedRegistry) -> Vec<Weak<SavedRoom>> {
    let mut rooms: Vec<_> = registry.state().rooms.iter().map(Arc::downgrade).collect();
    let first = rand::random_range(0..=rooms.len());
    rooms.rotate_left(first);
    rooms
}
