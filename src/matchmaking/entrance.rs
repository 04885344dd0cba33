//! A queue without the gateway's WebSockets, for the simulation.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use serde_json::json;
use tokio::time::Instant;

use super::{Entrant, InvalidQueue, Party, Presence, Queue, Queues, TicketGuard};
use crate::{
    manager::DistributedRoomManager,
    model::{Metadata, PlayerId, RoundTrips},
    room::Connection,
};

const NAME: &str = "simulated";

/// One server's entry point to a matchmaking queue.
pub struct QueueEntrance(Queues);

/// A player's ticket. Dropping it simulates a disconnect.
pub struct Search {
    ticket: TicketGuard,
    line: Arc<Line>,
}

#[derive(Default)]
struct Line {
    is_silent: AtomicBool,
}

impl Search {
    /// Cancels the search, like `LeaveQueue`.
    pub fn cancel(self) {
        self.ticket.cancel();
    }

    /// Sets whether the player ignores pings.
    pub fn set_silent(&self, is_silent: bool) {
        self.line.is_silent.store(is_silent, Ordering::Relaxed);
    }
}

impl Presence for Line {
    fn ping(&self) {}

    fn was_heard_since(&self, _: Instant) -> bool {
        !self.is_silent.load(Ordering::Relaxed)
    }

    fn patience(&self) -> Duration {
        Duration::from_secs(5)
    }

    fn has_seat(&self) -> bool {
        false
    }
}

impl QueueEntrance {
    /// Defines the queue. Its tasks run on the caller's runtime.
    pub fn new(manager: &DistributedRoomManager, queue: Queue) -> Result<Self, InvalidQueue> {
        let queues = Queues::new();
        queues.define(manager, NAME, queue)?;
        Ok(Self(queues))
    }

    /// Enters the queue, like `FindMatch` for a logged-in player.
    pub async fn enter(
        &self,
        player_id: PlayerId,
        party: Option<Party>,
        resume: Option<&str>,
        connection: &Connection,
    ) -> Result<Search, String> {
        let profile = Some(json!({}));
        let round_trips = RoundTrips::default();
        let attributes = Metadata::default();
        let entrant = Entrant { player_id, profile, skill: 0.0, region: None, round_trips, attributes, party };
        let queue = self.0.client(NAME)?;
        let admitted = queue.admit(entrant, resume, &[], None).await.map_err(|(_, problem)| problem)?;
        let line = Arc::new(Line::default());
        Ok(Search { ticket: queue.enter(admitted, connection, Arc::clone(&line) as _), line })
    }
}

impl fmt::Debug for Search {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Search").finish_non_exhaustive()
    }
}

impl fmt::Debug for QueueEntrance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueueEntrance").finish_non_exhaustive()
    }
}
