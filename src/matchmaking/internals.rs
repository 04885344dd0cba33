//! A queue without the gateway's WebSockets, for the simulation. It may change with any release.

use std::fmt;

use serde_json::json;

use super::{Entrant, InvalidQueue, Party, Queue, Queues};
use crate::{
    model::{Metadata, PlayerId, RoundTrips},
    room::{Connection, DistributedRoomManager},
};

const NAME: &str = "simulated";

/// One server's part of a queue.
pub struct QueueEntrance(Queues);

impl QueueEntrance {
    /// Defines the queue. Its tasks run on the caller's runtime.
    pub fn new(manager: &DistributedRoomManager, queue: Queue) -> Result<Self, InvalidQueue> {
        let queues = Queues::new();
        queues.define(manager, NAME, queue)?;
        Ok(Self(queues))
    }

    /// Does what `FindMatch` does for a player with a login. The ticket ends when the result is dropped.
    pub async fn enter(
        &self,
        player_id: PlayerId,
        party: Option<Party>,
        resume: Option<&str>,
        connection: &Connection,
    ) -> Result<impl Send + use<>, String> {
        let (profile, round_trips, attributes) = (Some(json!({})), RoundTrips::default(), Metadata::default());
        let entrant = Entrant { player_id, profile, skill: 0.0, region: None, round_trips, attributes, party };
        let queue = self.0.client(NAME)?;
        let admitted = queue.admit(entrant, resume, None).await.map_err(|(_, problem)| problem)?;
        Ok(queue.enter(admitted, connection))
    }
}

impl fmt::Debug for QueueEntrance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueueEntrance").finish_non_exhaustive()
    }
}
