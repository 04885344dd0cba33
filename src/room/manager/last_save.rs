//! Has all servers save before a stop takes the Raft majority away, since no save succeeds afterwards.
//!
//! A saved room pauses, so that it does not change while the majority still exists. It goes on once a heartbeat is
//! acknowledged after that pause: at once if the majority has stayed after all.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{hosting::Hosting, local_server::LocalServer};
use crate::{
    adapter::{AdapterResult, EventItem},
    model::{RoomEpoch, ServerId},
    room::{peers::PeerMessage, shared::rollout::answers_starts},
    util::task::spawn,
};

const REPEAT: Duration = Duration::from_millis(100);
/// How long rooms pause after the last request. The stopping node is gone by then.
const PAUSE: Duration = Duration::from_secs(2);

/// The stopping server's side. Call it after this server has unregistered.
pub(super) async fn ask_others(local: &LocalServer) {
    let problem = match timeout(local.options.migration_timeout, ask_until_saved(local)).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.to_string(),
        Err(_) => "they have not answered in time".to_owned(),
    };
    tracing::warn!(problem, "if this stop takes the majority away, other servers may not have saved their rooms");
}

async fn ask_until_saved(local: &LocalServer) -> AdapterResult<()> {
    let (peers, request) = (&local.shared.peers, rand::random());
    // This server's event loop has ended.
    let (mut events, mut saved) = (local.adapter.own_events().await?, BTreeSet::new());
    loop {
        let dependents = local.adapter.dependent_servers().await?;
        // Earlier releases do not know the request.
        let (updated, older): (Vec<_>, Vec<_>) = dependents.iter().partition(|server| answers_starts(server));
        if updated.iter().all(|server| saved.contains(&server.server_id)) {
            for server in older.iter().map(|server| &server.server_id) {
                tracing::warn!(%server, "this stop takes the majority from a server that is not updated, and so does not save");
            }
            return Ok(());
        }
        peers.send(None, &PeerMessage::SaveAndPause { request }).await?;
        let collect = async {
            while let Some(item) = events.next().await {
                if let EventItem::Event(event) = item
                    && matches!(peers.receive(&event), Some(PeerMessage::Saved { request: answered }) if answered == request)
                {
                    saved.extend(event.server_id.clone());
                }
            }
        };
        let _ = timeout(REPEAT, collect).await;
    }
}

/// The other servers' side.
#[derive(Default)]
pub(super) struct LastSave(Mutex<Option<Pause>>);

struct Pause {
    until: Instant,
    over: CancellationToken,
    rooms: BTreeSet<RoomEpoch>,
    saving: TaskTracker,
}

impl LastSave {
    pub(super) fn on_request(self: &Arc<Self>, hosting: &Hosting, sender: &ServerId, request: u32) {
        let (local, mut pause) = (&hosting.local, self.0.lock());
        let pause = pause.get_or_insert_with(|| {
            tracing::info!(server = %sender, "a stop takes the majority away: all rooms are saved, and pause");
            local.spawn_until_stopped(Arc::clone(self).end_pause(Arc::clone(local)));
            let (over, rooms, saving) = Default::default();
            Pause { until: Instant::now(), over, rooms, saving }
        });
        pause.until = Instant::now() + PAUSE;
        for room in hosting.table.rooms().into_iter().filter(|room| pause.rooms.insert(room.core().room_epoch())) {
            let over = pause.over.clone();
            spawn(pause.saving.track_future(async move { room.save_and_pause(over).await }));
        }
        if pause.saving.is_empty() {
            // To all, because the sender is no longer registered.
            local.shared.peers.send_soon(None, PeerMessage::Saved { request });
        }
    }

    async fn end_pause(self: Arc<Self>, local: Arc<LocalServer>) {
        loop {
            let Some(until) = self.0.lock().as_ref().map(|pause| pause.until) else { return };
            sleep_until(until).await;
            if let Some(pause) = self.0.lock().take_if(|pause| pause.until <= Instant::now()) {
                local.pause_until_confirmed();
                return pause.over.cancel();
            }
        }
    }
}
