//! The task that sends this server's tickets and matches to the queue's owner. It sleeps while the server has neither.

use std::{sync::Arc, time::Duration};

use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};

use super::{QueueClient, reports::Reports};
use crate::{
    adapter::{AdapterResult, EventFilter, EventItem},
    manager::StartedMatch,
    matchmaking::wire::{BATCH, Batch, HEARTBEAT, Order, Reply, Update, in_messages, reply_kind},
    model::{EventPayload, RoomId, SeatId},
    util::{log_limit::log_limited, task::spawn},
};

/// Changes are collected for this long, so that a busy gateway sends few batches.
const BATCH_DELAY: Duration = Duration::from_millis(10);
/// Delay before starting a new session after a failure.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// How long the session with the queue's owner stays open while this server has no tickets or matches.
const IDLE_MAX: Duration = Duration::from_secs(5);

pub(in crate::matchmaking) struct Link {
    client: Arc<QueueClient>,
    new_matches: mpsc::UnboundedReceiver<StartedMatch>,
    reports: Reports,
    withdrawals: FuturesUnordered<BoxFuture<'static, Option<Update>>>,
}

#[derive(Default)]
struct Session {
    id: u64,
    batches: u64,
    replies: u64,
    unsent: Vec<Update>,
}

/// Why a session has ended without an error.
enum End {
    Idle,
    /// A message was lost, or the queue has a new owner.
    OutOfSequence,
}

impl Link {
    pub(super) fn new(client: Arc<QueueClient>) -> Self {
        let manager = &client.queue.manager;
        let new_matches = manager.watch_matches(&client.queue.name);
        let reports = Reports::new(manager.player_address(), &client.queue.options);
        Self { client, new_matches, reports, withdrawals: FuturesUnordered::new() }
    }

    pub(in crate::matchmaking) async fn run(mut self) {
        loop {
            tokio::select! {
                () = self.client.wake.notified() => {}
                Some(room) = self.new_matches.recv() => self.reports.watch(room),
            }
            let client = Arc::clone(&self.client);
            tokio::select! {
                () = self.run_while_needed() => {}
                () = client.disconnect_when_cut() => {}
            }
        }
    }

    async fn run_while_needed(&mut self) {
        loop {
            let end = self.run_session().await;
            self.client.tickets.lock().end_session();
            self.reports.end_session();
            match end {
                Ok(End::Idle) => return,
                Ok(End::OutOfSequence) => sleep(BATCH_DELAY).await,
                Err(error) => {
                    log_limited!(warn, queue = self.client.queue.name, %error, "a queue's server cannot be reached");
                    sleep(RETRY_PAUSE).await;
                    self.client.tickets.lock().send_progress(Instant::now());
                    while let Ok(room) = self.new_matches.try_recv() {
                        self.reports.watch(room);
                    }
                    if !self.is_needed() {
                        return;
                    }
                }
            }
        }
    }

    async fn run_session(&mut self) -> AdapterResult<End> {
        let client = Arc::clone(&self.client);
        let filter = EventFilter::Kind(reply_kind(&client.queue.name));
        let mut events = client.queue.manager.adapter().subscribe(filter, None).await?;
        let mut session = Session { id: rand::random(), ..Session::default() };
        let mut needed_at = Instant::now();
        let mut heartbeat_at = needed_at;
        let mut send_at = needed_at;
        loop {
            tokio::select! {
                event = events.next() => match event {
                    // Lag can be ignored: a missed reply shows up as a gap in the sequence numbers.
                    Some(EventItem::Lagged) => {}
                    Some(EventItem::Event(event)) => {
                        if let Some(end) = self.on_reply(&mut session, &event.payload) {
                            return Ok(end);
                        }
                    }
                    None => return Ok(End::OutOfSequence),
                },
                Some(room) = self.new_matches.recv() => self.reports.watch(room),
                Some(update) = self.withdrawals.next() => {
                    session.unsent.extend(update);
                    client.wake.notify_one();
                }
                () = client.wake.notified() => send_at = send_at.min(Instant::now() + BATCH_DELAY),
                () = sleep_until(send_at) => {
                    let now = Instant::now();
                    let is_heartbeat = now >= heartbeat_at;
                    if self.is_needed() {
                        needed_at = now;
                    } else if now - needed_at > IDLE_MAX {
                        return Ok(End::Idle);
                    }
                    if is_heartbeat {
                        heartbeat_at = now + HEARTBEAT;
                        client.tickets.lock().send_progress(now);
                        session.unsent.extend(self.reports.changes(now));
                    }
                    self.send(&mut session, is_heartbeat).await?;
                    send_at = heartbeat_at;
                }
            }
        }
    }

    fn is_needed(&self) -> bool {
        let waits_for_key = self.client.key.receiver_count() > 0;
        waits_for_key || !self.reports.is_empty() || !self.client.tickets.lock().is_empty()
    }

    async fn send(&mut self, session: &mut Session, even_if_empty: bool) -> AdapterResult<()> {
        let mut updates = std::mem::take(&mut session.unsent);
        updates.extend(self.client.tickets.lock().take_unsent());
        if updates.is_empty() && !even_if_empty {
            return Ok(());
        }
        let queue = &self.client.queue;
        for updates in in_messages(updates) {
            let server_id = queue.manager.options().server_id.clone();
            let batch = Batch { server_id, session: session.id, serial: session.batches, updates };
            session.batches += 1;
            let text = serde_json::to_string(&batch).unwrap_or_default();
            queue.manager.send_internal(&queue.room_id, BATCH, text.into()).await?;
        }
        Ok(())
    }

    fn on_reply(&mut self, session: &mut Session, payload: &EventPayload) -> Option<End> {
        let EventPayload::Json(text) = payload else { return None };
        let reply = serde_json::from_str::<Reply>(text.as_str()?).ok().filter(|reply| reply.session == session.id)?;
        let Some(status) = reply.status.filter(|_| reply.serial == session.replies) else {
            return Some(End::OutOfSequence);
        };
        session.replies += 1;
        self.client.key.send_replace(Some(status.key));
        let mut tickets = self.client.tickets.lock();
        tickets.on_status(status, Instant::now());
        if reply.serial == 0 {
            self.client.wake.notify_one();
        }
        for order in reply.orders {
            match order {
                Order::Matched(id, room_id, seat_id) => tickets.matched(&id, &room_id, seat_id),
                Order::Refused(id, refusal) => tickets.refused(&id, &refusal),
                Order::PartyWaits(id, members) => tickets.party_waits(&id, members, Instant::now()),
                Order::Free(room_id, seat_id) => self.free(room_id, seat_id),
                Order::Charge(account, room_id) => {
                    if let Some(charge) = self.client.charge.get() {
                        charge(account, room_id);
                    }
                }
                Order::Restart(id) => {
                    tickets.restart(&id, Instant::now());
                    self.client.wake.notify_one();
                }
                Order::Withdraw(room_id, seat_id) => {
                    if let Some(report) = self.reports.departure(&room_id, seat_id) {
                        session.unsent.push(report);
                        self.client.wake.notify_one();
                    } else if !self.client.queue.manager.kick_from_seat(&room_id, seat_id) {
                        self.free(room_id, seat_id);
                    }
                }
            }
        }
        None
    }

    /// Frees a held seat. The request runs in its own task, so it makes progress even while the caller is sending or
    /// sleeping.
    fn free(&self, room_id: RoomId, seat_id: SeatId) {
        let manager = self.client.queue.manager.clone();
        let task =
            async move { manager.free_held_seat(&room_id, seat_id).await.then_some(Update::Freed(room_id, seat_id)) };
        self.withdrawals.push(spawn(task).map(|update| update.ok().flatten()).boxed());
    }
}
