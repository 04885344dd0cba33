//! Has all servers save before a stop takes the Raft majority away, since no save succeeds afterwards.
//!
//! A saved room pauses, so that it does not change while the majority still exists. It goes on once a heartbeat is
//! acknowledged after that pause: at once if the majority has stayed after all. A server whose own stop meets the
//! pause does not wait for the majority, since it has nothing left to lose.

use std::{collections::BTreeMap, ptr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::local_server::LocalServer;
use crate::{
    adapter::{AdapterError, AdapterResult, EventItem, EventStream},
    model::{EventKind, RoomId, ServerId, ServerRegistration},
    room::{
        RoomHandle,
        peers::{PeerMessage, Peers},
        shared::rollout::answers_starts,
    },
    util::task::spawn,
};

const REPEAT: Duration = Duration::from_millis(100);
/// How long rooms pause after the last request. The stopping node is gone by then.
const PAUSE: Duration = Duration::from_secs(2);

/// The stopping server's side. Call it after this server has unregistered.
pub(super) async fn ask_others(local: &LocalServer) {
    let asked = tokio::select! {
        biased;
        asked = timeout(local.options.migration_timeout, ask_until_saved(local)) => asked,
        // The last node of that majority has asked.
        () = local.majority_stopped() => return,
    };
    let problem = match asked {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.to_string(),
        Err(_) => "they have not answered in time".to_owned(),
    };
    tracing::warn!(problem, "if this stop takes the majority away, other servers may not have saved their rooms");
}

async fn ask_until_saved(local: &LocalServer) -> AdapterResult<()> {
    // This server's event loop has ended.
    let events = local.adapter.own_events().await?;
    // Earlier releases do not know the request.
    let (updated, older): (Vec<_>, Vec<_>) =
        local.adapter.dependent_servers().await?.into_iter().partition(answers_starts);
    for server in older.iter().filter(|server| server.room_count > 0).map(|server| &server.server_id) {
        tracing::warn!(%server, "this stop takes the majority from a server that is not updated, and so does not save");
    }
    let (peers, request) = (&local.shared.peers, rand::random());
    // The last server to stop takes the majority with it, so a request may still be under way.
    tokio::select! {
        biased;
        saved = await_answers(peers, events, request, updated) => saved,
        error = repeat_request(peers, request) => Err(error),
    }
}

/// Returns once each of the servers has saved or is offline.
async fn await_answers(
    peers: &Peers,
    mut events: EventStream,
    request: u32,
    mut servers: Vec<ServerRegistration>,
) -> AdapterResult<()> {
    while !servers.is_empty() {
        if let EventItem::Event(event) = events.next().await.ok_or(AdapterError::Disconnected)?
            && (event.kind == EventKind::ServerOffline
                || matches!(peers.receive(&event), Some(PeerMessage::Saved { request: answered }) if answered == request))
        {
            servers.retain(|server| event.server_id.as_ref() != Some(&server.server_id));
        }
    }
    Ok(())
}

async fn repeat_request(peers: &Peers, request: u32) -> AdapterError {
    loop {
        if let Err(error) = peers.send(None, &PeerMessage::SaveAndPause { request }).await {
            return error;
        }
        sleep(REPEAT).await;
    }
}

/// The other servers' side.
#[derive(Default)]
pub(super) struct LastSave(Mutex<Option<Pause>>);

struct Pause {
    until: Instant,
    over: CancellationToken,
    rooms: BTreeMap<RoomId, RoomHandle>,
    saving: TaskTracker,
}

impl Pause {
    /// Asks each run of a room only once, whatever its epoch: a paused room would not answer again.
    fn include(&mut self, room: &RoomHandle) {
        let known = self.rooms.insert(room.id().clone(), room.clone());
        if known.is_none_or(|known| !ptr::eq(known.core(), room.core())) {
            let (room, over) = (room.clone(), self.over.clone());
            spawn(self.saving.track_future(async move { room.save_and_pause(over).await }));
        }
    }
}

impl LastSave {
    /// `rooms` is called under the lock, so that a room that starts meanwhile is not missed.
    pub(super) fn on_request(
        self: &Arc<Self>,
        local: &Arc<LocalServer>,
        rooms: impl FnOnce() -> Vec<RoomHandle>,
        sender: &ServerId,
        request: u32,
    ) {
        let mut pause = self.0.lock();
        let pause = pause.get_or_insert_with(|| {
            tracing::info!(server = %sender, "a stop takes the majority away: all rooms are saved, and pause");
            local.shared.lease.begin_outage();
            local.spawn_until_stopped(Arc::clone(self).end_pause(Arc::clone(local)));
            let (over, rooms, saving) = Default::default();
            Pause { until: Instant::now(), over, rooms, saving }
        });
        pause.until = Instant::now() + PAUSE;
        for room in rooms() {
            pause.include(&room);
        }
        if pause.saving.is_empty() {
            local.majority_leaves.send_replace(true);
            // To all, because the sender is no longer registered.
            local.shared.peers.send_soon(None, PeerMessage::Saved { request });
        }
    }

    /// Makes a room that starts during the pause join it.
    pub(super) fn on_launch(&self, room: &RoomHandle) {
        if let Some(pause) = &mut *self.0.lock() {
            pause.include(room);
        }
    }

    async fn end_pause(self: Arc<Self>, local: Arc<LocalServer>) {
        let pause = loop {
            let Some(until) = self.0.lock().as_ref().map(|pause| pause.until) else { return };
            sleep_until(until).await;
            if let Some(pause) = self.0.lock().take_if(|pause| pause.until <= Instant::now()) {
                break pause;
            }
        };
        local.pause_until_confirmed();
        pause.over.cancel();
        local.shared.lease.renewed().await;
        local.majority_leaves.send_replace(false);
    }
}
