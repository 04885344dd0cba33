//! The part of a queue that runs on every server: keeps local players' tickets and reports local matches.

mod link;
mod reports;
mod tickets;

use std::{
    panic::AssertUnwindSafe,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures_util::FutureExt;
use parking_lot::Mutex;
use serde_json::json;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, timeout},
};

use link::Link;
use tickets::{Seeker, Tickets};

use super::{
    Deposit, Entrant,
    deposit::Charge,
    queue::DefinedQueue,
    resume::ResumeKey,
    ticket::key,
    wire::{HEARTBEAT, PlayerTicket, TicketId},
};
use crate::{
    model::{PlayerId, RoomId, SeatId},
    protocol::{ErrorCode, message},
    room::{Connection, ConnectionId, JoinError, Outgoing},
    util::log_limit::log_limited,
};

/// Timeout for the game's check callback.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// When resuming a ticket, how long to wait for the queue's owner to send the key that verifies resume tokens.
const KEY_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of recent matches that a client may list.
const FORMER_ROOMS_MAX: usize = 8;

/// A gateway's client for one matchmaking queue.
pub(crate) struct QueueClient {
    queue: Arc<DefinedQueue>,
    tickets: Mutex<Tickets>,
    charge: Charge,
    /// Wakes the `Link` task when there are updates to send to the queue's owner.
    wake: Notify,
    /// The key for resume tokens; `None` until the owner has replied.
    key: watch::Sender<Option<ResumeKey>>,
}

/// A player that has passed the queue's checks.
pub(crate) struct Admitted {
    ticket: PlayerTicket,
    has_login: bool,
    deposit: Option<Deposit>,
}

/// Liveness check for a player's connection.
pub(crate) trait Presence: Send + Sync {
    fn ping(&self);

    fn was_heard_since(&self, time: Instant) -> bool;

    /// The ping timeout.
    fn patience(&self) -> Duration;

    /// Whether the same connection also has a seat in a room.
    fn has_seat(&self) -> bool;
}

/// Removes the player from the queue when dropped.
pub(crate) struct TicketGuard {
    client: Arc<QueueClient>,
    player_id: PlayerId,
    connection: ConnectionId,
    /// The id of the matched ticket; set once `$match` is sent to the player.
    matched: Arc<OnceLock<TicketId>>,
}

impl QueueClient {
    pub(super) fn new(queue: Arc<DefinedQueue>, charge: Charge) -> (Arc<Self>, Link) {
        let tickets = Mutex::new(Tickets::new(queue.options.capacity, queue.manager.options().clock.clone()));
        let client = Arc::new(Self { queue, tickets, charge, wake: Notify::new(), key: watch::Sender::new(None) });
        (Arc::clone(&client), Link::new(client))
    }

    pub(super) fn name(&self) -> &str {
        &self.queue.name
    }

    /// The number of players in the queue's smallest match; at least 1.
    pub(crate) fn players_min(&self) -> usize {
        self.queue.options.teams.count * self.queue.options.teams.players_min
    }

    /// Whether a new ticket would get to the queue's owner, and this server would let its player join the match.
    pub(crate) async fn takes_tickets(&self) -> bool {
        self.queue.manager.accepts_players().await && !self.is_cut_from_owner().await
    }

    /// Returns the `$match` that leads a player back to its seat in a match of this queue.
    pub(crate) async fn own_match(&self, player_id: &PlayerId) -> Result<Option<Outgoing>, JoinError> {
        let DefinedQueue { manager, match_type, name, .. } = &*self.queue;
        let seat = manager.own_match(player_id, match_type, name).await?;
        Ok(seat.map(|(room_id, seat_id)| {
            let found = json!({ "roomId": room_id, "reservation": SeatId::OWN, "team": seat_id.team() });
            Outgoing::message(message::MATCH, found)
        }))
    }

    /// Runs the game's check callback on a player, and restores the waiting time from the `resume` token.
    /// `former_rooms` are the player's recent matches.
    pub(crate) async fn admit(
        &self,
        entrant: Entrant,
        resume: Option<&str>,
        former_rooms: &[RoomId],
        deposit: Option<Deposit>,
    ) -> Result<Admitted, (ErrorCode, String)> {
        let player_id = entrant.player_id.clone();
        let has_login = entrant.profile.is_some();
        let entrant = self.check(entrant).await?;
        entrant.validate(self.queue.options.teams).map_err(|problem| (ErrorCode::InvalidRequest, problem))?;
        let now_ms = self.queue.manager.options().clock.wall_ms();
        let resumed = match resume {
            Some(token) => self.key().await?.verify(token, has_login.then_some(&player_id), now_ms),
            None => None,
        };
        let Entrant { skill, region, round_trips, attributes, party, .. } = entrant;
        let ticket = PlayerTicket {
            waited_ms: resumed.as_ref().map_or(0, |id| now_ms.saturating_sub(id.entered_us / 1000)),
            is_repeated: resumed.is_some(),
            is_resumed: resumed.is_some(),
            id: resumed.unwrap_or_else(|| TicketId { player_id, entered_us: self.tickets.lock().next_entry_us() }),
            account: deposit.as_ref().map(|deposit| deposit.account),
            skill,
            region,
            round_trips,
            attributes,
            party: party.filter(|party| party.size > 1),
            former_rooms: former_rooms
                .iter()
                .rev()
                .take(FORMER_ROOMS_MAX)
                .map(|room_id| key(room_id.as_str()))
                .collect(),
        };
        Ok(Admitted { ticket, has_login, deposit })
    }

    /// Adds a player to the queue. The connection receives `$waiting` updates, and finally `$match` or `$unmatched`.
    pub(crate) fn enter(
        self: Arc<Self>,
        admitted: Admitted,
        connection: &Connection,
        presence: Arc<dyn Presence>,
    ) -> TicketGuard {
        let player_id = admitted.ticket.id.player_id.clone();
        let matched = Arc::default();
        let seeker = Seeker { connection: connection.clone(), presence, matched: Arc::clone(&matched) };
        self.tickets.lock().enter(admitted, seeker, Instant::now());
        self.wake.notify_one();
        TicketGuard { client: self, player_id, connection: connection.id(), matched }
    }

    async fn is_cut_from_owner(&self) -> bool {
        self.queue.manager.is_cut_from_room(&self.queue.room_id).await
    }

    /// Makes the waiting players enter through another server while this one cannot reach the queue. Never returns.
    async fn disconnect_when_cut(&self) {
        loop {
            sleep(HEARTBEAT).await;
            if self.is_cut_from_owner().await && self.tickets.lock().disconnect_players() {
                let queue = self.name();
                log_limited!(
                    warn,
                    queue,
                    "this server does not reach a queue's server, and disconnects those who wait"
                );
            }
        }
    }

    async fn check(&self, entrant: Entrant) -> Result<Entrant, (ErrorCode, String)> {
        let Some(check) = &self.queue.options.check else { return Ok(entrant) };
        match timeout(CHECK_TIMEOUT, AssertUnwindSafe(async { check(entrant).await }).catch_unwind()).await {
            Ok(Ok(Ok(entrant))) => Ok(entrant),
            Ok(Ok(Err(refusal))) if refusal.is_refusal => Err((ErrorCode::InvalidRequest, refusal.to_string())),
            Ok(Ok(Err(error))) => {
                log_limited!(warn, queue = self.name(), %error, "a queue's check has failed");
                Err((ErrorCode::Unavailable, "the queue cannot check players now: try again".to_owned()))
            }
            Ok(Err(_)) => Err((ErrorCode::InternalError, "the queue's check has panicked".to_owned())),
            Err(_) => Err((ErrorCode::Unavailable, "the queue's check took too long: try again".to_owned())),
        }
    }

    async fn key(&self) -> Result<ResumeKey, (ErrorCode, String)> {
        let mut key = self.key.subscribe();
        self.wake.notify_one();
        let known = timeout(KEY_TIMEOUT, key.wait_for(Option::is_some)).await.ok().and_then(|key| *key.ok()?);
        known.ok_or_else(|| (ErrorCode::Unavailable, "the queue's server does not answer: try again".to_owned()))
    }
}

impl TicketGuard {
    /// Leaves the queue. If the player was matched but has not joined, also releases the held seat.
    pub(crate) fn cancel(self) {
        self.client.tickets.lock().cancel(&self.player_id, self.connection, &self.matched);
        self.client.wake.notify_one();
    }
}

impl Drop for TicketGuard {
    fn drop(&mut self) {
        if self.client.tickets.lock().leave(&self.player_id, self.connection) {
            self.client.wake.notify_one();
        }
    }
}
