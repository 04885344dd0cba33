//! Has all servers save before a stop takes the Raft majority away, since no save succeeds afterwards.
//!
//! A saved room pauses, so that it does not change while the majority still exists. It goes on once a heartbeat is
//! acknowledged after that pause: at once if the majority has stayed after all. A server whose own stop meets the
//! pause does not wait for the majority, since it has nothing left to lose.

use std::{
    collections::BTreeMap,
    ptr,
    sync::{Arc, Once},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::local_server::LocalServer;
use crate::{
    adapter::{AdapterError, AdapterResult, EventItem, EventStream},
    calls::peers::{PeerMessage, Peers},
    health::{HealthProblem, ProblemGuard, ProblemKind},
    model::{EventKind, RoomId, ServerId, ServerRegistration},
    registry::ROOMS_NAMED_MAX,
    room::RoomHandle,
    util::task::spawn,
};

const REPEAT: Duration = Duration::from_millis(100);
/// How long rooms pause after the last request. The stopping node is gone by then.
const PAUSE: Duration = Duration::from_secs(2);

/// The stopping server's side. Call it after this server has unregistered.
///
/// `closing` is the rest of the stop. It may wait for players for seconds, in which a supervisor may kill the process.
pub(super) async fn ask_others(local: &LocalServer, closing: impl Future<Output = ()>) {
    let warning = Once::new();
    tokio::select! {
        biased;
        () = closing => {}
        () = keep_asking(local, &warning) => {}
    }
    let asked = tokio::select! {
        biased;
        asked = ask_until_saved(local, &warning) => asked,
        // The last node of that majority has asked.
        () = local.majority_stopped() => return,
    };
    if let Err(problem) = asked {
        tracing::warn!(%problem, "if this stop takes the majority away, other servers may not have saved their rooms");
    }
}

#[derive(Debug, thiserror::Error)]
enum Unanswered {
    #[error(transparent)]
    Backend(#[from] AdapterError),
    #[error("they could not be listed in time")]
    Unlisted,
    #[error("the saves of {0} make no progress")]
    Stalled(String),
}

/// Keeps the other servers paused for as long as they depend on this node: a restarting voter may return. Never returns.
async fn keep_asking(local: &LocalServer, warning: &Once) {
    let request = PeerMessage::SaveAndPause { request: rand::random() };
    loop {
        // The last request, which waits for the answers, reports errors.
        let servers = local.adapter.dependent_servers().await.unwrap_or_default();
        if !servers.is_empty() {
            warning.call_once(warn_of_lost_majority);
            let _ = local.env.calls.peers.send(None, &request).await;
        }
        sleep(REPEAT).await;
    }
}

fn warn_of_lost_majority() {
    tracing::warn!(
        "without this node the other servers have no majority. If it is to go for good, start it again with its data \
         directory, and run `roomraft leave` on it"
    );
}

async fn ask_until_saved(local: &LocalServer, warning: &Once) -> Result<(), Unanswered> {
    let patience = local.options.migration_timeout;
    // This server's event loop has ended.
    let prepare =
        async { AdapterResult::Ok((local.adapter.own_events().await?, local.adapter.dependent_servers().await?)) };
    let (events, servers) = timeout(patience, prepare).await.map_err(|_| Unanswered::Unlisted)??;
    if !servers.is_empty() {
        warning.call_once(warn_of_lost_majority);
    }
    let peers = &local.env.calls.peers;
    let request = rand::random();
    // The last server to stop takes the majority with it, so a request may still be under way.
    tokio::select! {
        biased;
        saved = await_answers(peers, events, request, servers, patience) => saved,
        error = repeat_request(peers, request) => Err(error.into()),
    }
}

/// Returns once each of the servers has saved or is offline. Fails if none has made progress for `patience`.
async fn await_answers(
    peers: &Peers,
    mut events: EventStream,
    request: u32,
    servers: Vec<ServerRegistration>,
    patience: Duration,
) -> Result<(), Unanswered> {
    let mut awaited: Vec<_> = servers.into_iter().map(|server| server.server_id).collect();
    let mut progress_at = Instant::now();
    while !awaited.is_empty() {
        let Ok(item) = timeout(patience.saturating_sub(progress_at.elapsed()), events.next()).await else {
            let names: Vec<_> = awaited.iter().map(ServerId::as_str).collect();
            return Err(Unanswered::Stalled(names.join(", ")));
        };
        let EventItem::Event(event) = item.ok_or(AdapterError::Disconnected)? else { continue };
        let Some(server) = event.server_id.as_ref().filter(|server| awaited.contains(server)) else { continue };
        match peers.receive(&event) {
            Some(PeerMessage::Saving {}) => progress_at = Instant::now(),
            Some(PeerMessage::Saved { request: answered, unsaved }) if answered == request => {
                if unsaved > 0 {
                    tracing::error!(%server, rooms = unsaved, "a server could not save all rooms: keep it running");
                }
                awaited.retain(|other| other != server);
                progress_at = Instant::now();
            }
            _ if event.kind == EventKind::ServerOffline => awaited.retain(|other| other != server),
            _ => {}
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
    /// The time of the latest save that the stopping servers have heard of.
    reported: Option<Instant>,
}

impl Pause {
    fn unsaved(&self) -> impl Iterator<Item = &RoomHandle> {
        self.rooms.values().filter(|room| room.is_unsaved())
    }

    /// Asks each run of a room only once, whatever its epoch: a paused room would not answer again.
    fn include(&mut self, room: &RoomHandle) {
        let known = self.rooms.insert(room.id().clone(), room.clone());
        if known.is_none_or(|known| !ptr::eq(known.core(), room.core())) {
            let room = room.clone();
            let over = self.over.clone();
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
            local.env.host.lease.begin_outage();
            local.spawn_until_stopped(Arc::clone(self).end_pause(Arc::clone(local)));
            let (over, rooms, saving) = Default::default();
            Pause { until: Instant::now(), over, rooms, saving, reported: local.env.host.last_saves.stored_at() }
        });
        pause.until = Instant::now() + PAUSE;
        for room in rooms() {
            pause.include(&room);
        }
        let stored_at = local.env.host.last_saves.stored_at();
        if pause.saving.is_empty() {
            local.majority_leaves.send_replace(true);
            // To all, because the sender is no longer registered.
            local.env.calls.peers.send_soon(None, PeerMessage::Saved { request, unsaved: pause.unsaved().count() });
        } else if std::mem::replace(&mut pause.reported, stored_at) != stored_at {
            local.env.calls.peers.send_soon(None, PeerMessage::Saving {});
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
        let _listed = report_unsaved(&local, &pause);
        local.pause_until_confirmed();
        pause.over.cancel();
        local.env.host.lease.renewed().await;
        local.majority_leaves.send_replace(false);
    }
}

/// Logs the rooms that pause without their last save, and lists them in the status until the guards are dropped.
fn report_unsaved(local: &LocalServer, pause: &Pause) -> Vec<ProblemGuard> {
    const MESSAGE: &str = "rooms were not saved before the majority stopped: keep this server running until it is back";
    let rooms: Vec<_> = pause.unsaved().map(|room| room.id().as_str()).collect();
    if !rooms.is_empty() {
        tracing::error!(count = rooms.len(), first = ?&rooms[..rooms.len().min(ROOMS_NAMED_MAX)], "{MESSAGE}");
    }
    let problem = |room_id: &RoomId| HealthProblem {
        kind: ProblemKind::UnsavedRoom,
        room_id: Some(room_id.clone()),
        message: MESSAGE.to_owned(),
    };
    // A room whose save has failed is listed already.
    let unlisted = pause.unsaved().filter(|room| room.core().save_failure().is_none());
    unlisted.map(|room| local.env.host.health.report(problem(room.id()))).collect()
}
