//! Reacts to the backend's events.
//!
//! The loop never waits for the backend, since answers and the witnesses' notice to pause would wait behind it. An
//! event about a room queues a check of that room only. Thousands of rooms may end at once, and a full reconciliation
//! for each would occupy all the threads that serve players.

use std::sync::Arc;

use tokio::sync::{broadcast, mpsc};

use super::{
    handovers::Handovers,
    health::reports::HealthReports,
    hosting::{Hosting, reconcile::PERIOD},
    local_server::{LocalServer, Phase},
    operators::carry_out_kick,
    room_messages::RoomMessages,
};
use crate::{
    adapter::{
        AdapterResult, CLAIM_REQUEST, CLAIMED, Consistency, EventItem, EventStream, HEARTBEAT_REQUEST, witnessed_end,
    },
    calls::peers::PeerMessage,
    model::{DistributedEvent, EventKind, EventPayload, RoomEpoch, RoomId, RoomKind, ServerId},
    util::task::spawn,
};

/// Capacity of the channel that broadcasts server events.
const SERVER_EVENTS_KEPT: usize = 256;
/// Further checks are left to the next comparison.
const CHECKS_MAX: usize = 16_384;

/// What an event says about a room.
enum Check {
    PlacedHere(RoomId),
    Lost(RoomEpoch),
}

pub(super) struct Events {
    local: Arc<LocalServer>,
    hosting: Arc<Hosting>,
    handovers: Arc<Handovers>,
    messages: Arc<RoomMessages>,
    /// Server events. [`EventItem::Lagged`] is sent at the start, and whenever events may have been missed.
    pub(super) about_servers: broadcast::Sender<EventItem>,
    pub(super) health_reports: HealthReports,
}

impl Events {
    pub(super) fn new(hosting: Arc<Hosting>, handovers: Arc<Handovers>) -> Self {
        let about_servers = broadcast::Sender::new(SERVER_EVENTS_KEPT);
        let messages = Arc::new(RoomMessages::new(Arc::clone(&hosting)));
        Self {
            local: Arc::clone(&hosting.local),
            hosting,
            handovers,
            messages,
            about_servers,
            health_reports: HealthReports::default(),
        }
    }

    /// Never returns.
    pub(super) async fn follow(self: Arc<Self>, mut subscription: AdapterResult<EventStream>) {
        let (checks, queued) = mpsc::channel(CHECKS_MAX);
        self.local.spawn_until_stopped(Arc::clone(&self).run_checks(queued));
        loop {
            match subscription {
                Ok(mut events) => {
                    // Reconcile to catch changes from before the subscription.
                    self.hosting.compare_now.notify_one();
                    self.forward_server_event(&EventItem::Lagged);
                    while let Some(item) = events.next().await {
                        self.forward_server_event(&item);
                        match item {
                            EventItem::Event(event) => self.on_event(&event, &checks),
                            // All servers receive this at once after a Redis failover.
                            EventItem::Lagged => {
                                self.hosting.compare_soon();
                                self.hosting.check_now.notify_one();
                            }
                        }
                    }
                }
                Err(error) => tracing::debug!(%error, "events could not be subscribed to"),
            }
            tokio::time::sleep(PERIOD).await;
            subscription = self.local.adapter.own_events().await;
        }
    }

    /// Forwards server events and `Lagged` to `about_servers`.
    fn forward_server_event(&self, item: &EventItem) {
        let is_about_server = |kind: &EventKind| {
            matches!(kind, EventKind::ServerOnline | EventKind::ServerOffline | EventKind::ServerDraining)
        };
        if !matches!(item, EventItem::Event(event) if !is_about_server(&event.kind)) {
            // Ignore the error, which only means that the channel has no subscriber.
            let _ = self.about_servers.send(item.clone());
        }
    }

    fn on_event(self: &Arc<Self>, event: &DistributedEvent, checks: &mpsc::Sender<Check>) {
        if matches!(event.kind, EventKind::RoomMigrated | EventKind::RoomDisposed | EventKind::ServerOffline) {
            self.handovers.notify();
        }
        self.local.env.host.departures.note(event);
        match (&event.kind, &event.server_id, &event.room_id) {
            (_, _, Some(room_id)) => {
                let check = self.on_room_event(event, room_id);
                if check.is_some_and(|check| checks.try_send(check).is_err()) {
                    self.hosting.compare_soon();
                }
            }
            (EventKind::ServerOnline, Some(server_id), _) => self.handovers.end_suspicion(server_id),
            (EventKind::ServerOffline, Some(server_id), _) => self.on_offline(event, server_id),
            (EventKind::Custom(kind), ..) if kind == CLAIM_REQUEST => self.hosting.claim_now.notify_one(),
            (EventKind::Custom(kind), ..) if kind == CLAIMED => self.handovers.notify(),
            (EventKind::Custom(kind), ..) if kind == HEARTBEAT_REQUEST => {
                self.local.env.host.lease.heartbeat_now.notify_one();
            }
            (_, Some(sender), _) if let Some(message) = self.local.env.calls.peers.receive(event) => {
                self.on_message(sender, message);
            }
            _ => {}
        }
    }

    fn on_room_event(self: &Arc<Self>, event: &DistributedEvent, room_id: &RoomId) -> Option<Check> {
        self.hosting.notify_room(room_id);
        if let Some(reason) = event.expiry_reason() {
            tracing::info!(room = %room_id, reason, "a room has expired, and is deleted");
        }
        let own_id = &self.local.options.server_id;
        match &event.kind {
            EventKind::RoomCreated if event.server_id.as_ref() == Some(own_id) => {
                // A named room is started by the join or message that created it.
                if self.local.types.type_by_name(room_id).is_none_or(|room_type| room_type.kind() != RoomKind::Named) {
                    return Some(Check::PlacedHere(room_id.clone()));
                }
                self.compare_unless_running(room_id);
            }
            EventKind::RoomMessage => self.messages.receive(room_id, event),
            EventKind::RoomUpdated if offered_to(event) == Some(own_id.as_str()) => {
                // A task of its own, since the room is paused.
                let events = Arc::clone(self);
                let room_id = room_id.clone();
                spawn(async move {
                    if let Err(error) = events.answer_offer(&room_id).await {
                        tracing::debug!(room = %room_id, %error, "an offered room is left to the next comparison");
                    }
                });
            }
            _ if ends_ownership(event) => {
                let running = self.hosting.table.room(room_id).filter(|room| room.core().ended.get().is_none())?;
                return Some(Check::Lost(running.core().room_epoch()));
            }
            _ => {}
        }
        None
    }

    fn on_offline(&self, event: &DistributedEvent, server_id: &ServerId) {
        self.handovers.end_suspicion(server_id);
        self.health_reports.set(server_id, None);
        match &event.payload {
            EventPayload::Reason(reason) if reason != "unregistered" => {
                tracing::warn!(server = %server_id, reason, "a server is offline: others take its rooms over");
            }
            _ => tracing::info!(server = %server_id, "a server has stopped"),
        }
        if witnessed_end(event) == Some(&self.local.options.server_id) {
            // Pause rather than stop, because the event may concern an earlier registration of this server. The next
            // heartbeat shows whether the current registration is still valid.
            self.local.pause_until_confirmed();
        }
        // Look for the offline server's rooms. On Redis, selected servers receive a claim request instead.
        self.hosting.check_now.notify_one();
    }

    fn on_message(&self, sender: &ServerId, message: PeerMessage) {
        match message {
            PeerMessage::Start { question, .. } => self.hosting.answer_when_started(question),
            PeerMessage::Attempt { attempt, .. } => self.local.env.calls.caller.attempt_for_older(*attempt),
            PeerMessage::Kick { player_id, reason } => carry_out_kick(&self.hosting, &player_id, &reason),
            PeerMessage::SaveAndPause { request } => {
                self.hosting.last_save.on_request(&self.local, || self.hosting.table.rooms(), sender, request);
            }
            PeerMessage::Sharing { awaits_absent } => self.hosting.on_sharing(sender, awaits_absent),
            PeerMessage::SharingOver {} => self.hosting.end_sharing(),
            PeerMessage::Heartbeat { .. } => self.local.env.host.lease.heartbeat_now.notify_one(),
            PeerMessage::Health(report) if *sender != self.local.options.server_id => {
                self.health_reports.set(sender, Some(report));
            }
            PeerMessage::Export { transfer, message: crate::calls::peers::ExportStep::Request(room), .. } => {
                super::room_files::live_state::answer(Arc::clone(&self.hosting), sender.clone(), transfer, room);
            }
            _ => {}
        }
    }

    /// An event is published after its change is applied, so local reads are fresh enough.
    async fn run_checks(self: Arc<Self>, mut queued: mpsc::Receiver<Check>) {
        while let Some(check) = queued.recv().await {
            let checked = match (check, self.local.registration()) {
                (Check::PlacedHere(room_id), _) => {
                    let started = self.start_placed(&room_id).await;
                    self.compare_unless_running(&room_id);
                    started
                }
                (Check::Lost(room), Some(server)) => {
                    self.hosting.check_ownership(&server, &room, Consistency::Local).await
                }
                (Check::Lost(_), None) => Ok(()),
            };
            if let Err(error) = checked {
                tracing::debug!(%error, "a room is left to the next comparison");
                self.hosting.compare_soon();
            }
        }
    }

    async fn start_placed(&self, room_id: &RoomId) -> AdapterResult<()> {
        let read = self.local.adapter.room(room_id, Consistency::Local);
        match self.local.adapter.unless_stalled(room_id, read).await.transpose()?.flatten() {
            Some(record) => self.hosting.start_if_placed_here(&record).await,
            None => Ok(()),
        }
    }

    fn compare_unless_running(&self, room_id: &RoomId) {
        if self.hosting.table.room(room_id).is_none() {
            self.hosting.compare_soon();
        }
    }

    /// Claims a room that is offered to this server.
    async fn answer_offer(&self, room_id: &RoomId) -> AdapterResult<()> {
        let server = self.local.registration();
        let Some(server) = server.filter(|_| self.local.phase() == Phase::Running) else { return Ok(()) };
        match self.local.adapter.room(room_id, Consistency::Local).await? {
            Some(record) => self.hosting.take_offer(&server, &record).await,
            None => Ok(()),
        }
    }
}

/// Whether the event reports that a room was taken from its owner.
fn ends_ownership(event: &DistributedEvent) -> bool {
    match (&event.kind, &event.payload) {
        (EventKind::RoomUpdated, EventPayload::Json(change)) => change["imported"] == true,
        (kind, _) => matches!(kind, EventKind::RoomDisposed | EventKind::RoomMigrated),
    }
}

/// Extracts the target server of a migration offer from a `room:updated` event.
fn offered_to(event: &DistributedEvent) -> Option<&str> {
    match &event.payload {
        EventPayload::Json(change) => change["offeredTo"].as_str(),
        _ => None,
    }
}
