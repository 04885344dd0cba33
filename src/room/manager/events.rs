//! Reacts to the backend's events.
//!
//! An event about a room triggers a check of that room only. Thousands of rooms may end at once, and a full
//! reconciliation for each would occupy all the threads that serve players.

use std::sync::Arc;

use tokio::sync::broadcast;

use super::{
    handovers::Handovers,
    health::reports::HealthReports,
    hosting::{Hosting, reconcile::PERIOD, start::START},
    local_server::{LocalServer, Phase},
    operators::{KICK, carry_out_kick},
    room_messages::RoomMessages,
};
use crate::{
    adapter::{
        AdapterResult, CLAIM_REQUEST, CLAIMED, Consistency, EventItem, EventStream, HEARTBEAT_REQUEST, witnessed_end,
    },
    model::{DistributedEvent, EventKind, EventPayload, RoomId, RoomKind},
    room::{requests::ANSWER, services::SERVICE_ANSWER},
    util::task::spawn,
};

/// Capacity of the channel that broadcasts server events.
const SERVER_EVENTS_KEPT: usize = 256;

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
        let health_reports = HealthReports::default();
        Self { local: Arc::clone(&hosting.local), hosting, handovers, messages, about_servers, health_reports }
    }

    pub(super) async fn follow(self: Arc<Self>, mut subscription: AdapterResult<EventStream>) {
        loop {
            match subscription {
                Ok(mut events) => {
                    // Reconcile to catch changes from before the subscription.
                    self.hosting.compare_now.notify_one();
                    self.forward_server_event(&EventItem::Lagged);
                    loop {
                        let item = tokio::select! {
                            () = self.local.cancel.cancelled() => return,
                            item = events.next() => item,
                        };
                        if let Some(item) = &item {
                            self.forward_server_event(item);
                        }
                        match item {
                            Some(EventItem::Event(event)) => self.on_event(&event).await,
                            // Delay the reconciliation, because all servers receive `Lagged` at once after a Redis
                            // failover.
                            Some(EventItem::Lagged) if self.local.adapter.is_remote() => {
                                self.hosting.compare_soon();
                            }
                            Some(EventItem::Lagged) => self.hosting.compare_now.notify_one(),
                            None => break,
                        }
                    }
                }
                Err(error) => tracing::debug!(%error, "events could not be subscribed to"),
            }
            tokio::select! {
                () = self.local.cancel.cancelled() => return,
                () = tokio::time::sleep(PERIOD) => {}
            }
            subscription = self.local.adapter.own_events(None).await;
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

    async fn on_event(self: &Arc<Self>, event: &DistributedEvent) {
        if let Some(room_id) = &event.room_id {
            self.hosting.notify_room(room_id);
            if let Some(reason) = event.expiry_reason() {
                tracing::info!(room = %room_id, reason, "a room has expired, and is deleted");
            }
        }
        if matches!(event.kind, EventKind::RoomMigrated | EventKind::RoomDisposed | EventKind::ServerOffline) {
            self.handovers.notify();
        }
        self.on_server_event(event);
        self.health_reports.on_event(event, &self.local.options.server_id);
        self.local.shared.departures.note(event);
        match (&event.kind, &event.room_id) {
            // Nothing to do: a named room is started by the join or message that created it. Reading the registry here
            // would delay room messages during a burst.
            (EventKind::RoomCreated, Some(room_id))
                if self
                    .local
                    .types
                    .type_by_name(room_id)
                    .is_some_and(|room_type| room_type.kind() == RoomKind::Named) => {}
            (EventKind::RoomCreated, Some(room_id))
                if event.server_id.as_ref() == Some(&self.local.options.server_id) =>
            {
                let read = self.local.adapter.room(room_id, Consistency::Local);
                let started = match self.local.adapter.unless_stalled(room_id, read).await {
                    Some(Ok(Some(record))) => self.hosting.start_if_placed_here(&record).await,
                    Some(other) => other.map(drop),
                    None => return self.hosting.compare_soon(),
                };
                if let Err(error) = started {
                    tracing::debug!(room = %room_id, %error, "a placed room is left to the next comparison");
                }
            }
            (EventKind::RoomMessage, Some(room_id)) => self.messages.receive(room_id, event).await,
            (EventKind::RoomUpdated, Some(room_id))
                if offered_to(event) == Some(self.local.options.server_id.as_str()) =>
            {
                // Spawn a task, so that the claim does not delay events of other rooms.
                let (events, room_id) = (Arc::clone(self), room_id.clone());
                spawn(async move {
                    if let Err(error) = events.answer_offer(&room_id).await {
                        tracing::debug!(room = %room_id, %error, "an offered room is left to the next comparison");
                    }
                });
            }
            (_, Some(room_id)) if ends_ownership(event) => {
                let server = self.local.registration();
                let running = self.hosting.table.room(room_id).filter(|room| room.core().ended.get().is_none());
                if let (Some(server), Some(room)) = (server, running) {
                    // An event is published after its change is applied, so a local read is fresh enough.
                    let room = room.core().room_epoch();
                    if let Err(error) = self.hosting.check_ownership(&server, &room, Consistency::Local).await {
                        tracing::debug!(room = %room_id, %error, "a lost room is left to the next comparison");
                    }
                }
            }
            // Look for the offline server's rooms. On Redis, selected servers receive a claim request instead.
            (EventKind::ServerOffline, _) if !self.local.adapter.is_remote() => {
                self.hosting.compare_now.notify_one();
            }
            (EventKind::Custom(kind), _) if kind == CLAIM_REQUEST => self.hosting.claim_now.notify_one(),
            (EventKind::Custom(kind), _) if kind == ANSWER => {
                self.local.shared.dispatcher.receive_answer(&event.payload);
            }
            (EventKind::Custom(kind), _) if kind == SERVICE_ANSWER => {
                self.local.shared.caller.receive_answer(&event.payload);
            }
            (EventKind::Custom(kind), _) if kind == START => self.hosting.on_start_event(&event.payload),
            (EventKind::Custom(kind), _) if kind == CLAIMED => self.handovers.notify(),
            (EventKind::Custom(kind), _) if kind == HEARTBEAT_REQUEST => self.local.heartbeat_now.notify_one(),
            #[cfg(feature = "gateway")]
            (EventKind::Custom(kind), _) if kind == super::remote_leave::LEAVE => {
                super::remote_leave::carry_out(&self.local, &event.payload);
            }
            #[cfg(feature = "gateway")]
            (EventKind::Custom(kind), _) if kind == super::room_files::live_state::EXPORT => {
                super::room_files::live_state::answer(&self.hosting, event);
            }
            (EventKind::Custom(kind), _) if kind == KICK => {
                if let EventPayload::Json(request) = &event.payload {
                    carry_out_kick(&self.hosting, request);
                }
            }
            _ => {}
        }
        if self.lacks_room_of(event) {
            self.hosting.compare_soon();
        }
    }

    /// Clears the suspicion that a server is dead once it goes online or offline. Pauses the local server if witnesses
    /// have reported it as dead.
    fn on_server_event(&self, event: &DistributedEvent) {
        let (EventKind::ServerOffline | EventKind::ServerOnline, Some(server_id)) = (&event.kind, &event.server_id)
        else {
            return;
        };
        self.handovers.end_suspicion(server_id);
        if witnessed_end(event) == Some(&self.local.options.server_id) {
            // Pause rather than stop, because the event may concern an earlier registration of this server. The next
            // heartbeat shows whether the current registration is still valid.
            self.local.pause_until_confirmed();
        }
    }

    /// Whether the event gives this server a room that does not run here.
    fn lacks_room_of(&self, event: &DistributedEvent) -> bool {
        event.kind == EventKind::RoomCreated
            && event.server_id.as_ref() == Some(&self.local.options.server_id)
            && event.room_id.as_ref().is_some_and(|room_id| self.hosting.table.room(room_id).is_none())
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
