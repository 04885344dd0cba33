//! Waits until a room on any server has started.
//!
//! Only the owner knows why `on_create` has refused, so the caller asks it.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, timeout};

use super::Hosting;
use crate::{
    adapter::Consistency,
    calls::{
        answer::{Outcome, RemoteAnswer},
        peers::{PeerMessage, StartQuestion},
    },
    manager::refusal::refusal,
    model::{RoomEpoch, RoomRegistration, RoomState},
    room::{JoinError, RequestError, RoomError},
    util::backoff::Backoff,
};

/// A little longer than `on_create` may take.
const START_MAX: Duration = Duration::from_secs(35);
const REPEAT: Backoff = Backoff { first: Duration::from_millis(250), max: Duration::from_secs(1) };

/// How far a room must have come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::manager) enum Milestone {
    /// `on_create` has succeeded.
    Created,
    /// Its present owner has created or restored it.
    Running,
    /// It runs and has a snapshot, if it saves any state.
    Saved,
}

impl Hosting {
    /// Has the owner start a room, and waits for that. Fails with `Refused` if `on_create` fails. A room that has
    /// ended since its start has reached every milestone.
    pub(in crate::manager) async fn wait_for_start(
        self: &Arc<Self>,
        room: &RoomRegistration,
        milestone: Milestone,
    ) -> Result<(), JoinError> {
        let (address, mut answers, _awaiting) = self.local.env.calls.peers.return_address();
        let room_id = &room.room_id;
        let began = Instant::now();
        let mut record = room.clone();
        let mut is_gone = false;
        let mut round = 0;
        while began.elapsed() < START_MAX {
            if record.state == RoomState::Live && milestone == Milestone::Created {
                return Ok(());
            }
            let needs_save = milestone == Milestone::Saved && record.snapshot_version.is_none();
            self.ask_owner(&record, StartQuestion { room: record.room_epoch(), needs_save, address: address.clone() })
                .await;
            if let Ok(Some(PeerMessage::Answer(answer))) = timeout(REPEAT.pause(round), answers.recv()).await {
                return answer.outcome.map(drop).map_err(|error| match error {
                    RequestError::Refused(reason) => JoinError::Refused { room_id: room_id.clone(), reason },
                    error => JoinError::Unavailable(error.to_string()),
                });
            }
            match self.local.adapter.room(room_id, Consistency::Linearizable).await.map_err(refusal)? {
                Some(found) if found.state == RoomState::Parked => break,
                Some(found) => record = found,
                None if is_gone => break,
                // The owner's answer may still be on its way.
                None => is_gone = true,
            }
            round += 1;
        }
        Err(JoinError::Unavailable(format!("room {room_id} has not started: try again")))
    }

    async fn ask_owner(self: &Arc<Self>, record: &RoomRegistration, question: StartQuestion) {
        let Some(owner) = &record.server_id else { return };
        if *owner == self.local.options.server_id {
            return self.answer_when_started(question);
        }
        let start = PeerMessage::Start { to: owner.clone(), question };
        if let Err(error) = self.local.env.calls.peers.send(Some(owner), &start).await {
            tracing::debug!(room = %record.room_id, %error, "cannot ask a room's owner to start it");
        }
    }

    pub(in crate::manager) fn answer_when_started(
        self: &Arc<Self>,
        StartQuestion { room, needs_save, address }: StartQuestion,
    ) {
        let hosting = Arc::clone(self);
        self.local.spawn_until_stopped(async move {
            let refused = || Some(Err(RequestError::Refused(hosting.table.failure(&room)?)));
            let finished = || hosting.table.has_finished(&room).then(|| Ok(String::new()));
            if let Ok(started) = timeout(START_MAX, hosting.start_here(&room, needs_save)).await
                && let Some(outcome) = started.or_else(refused).or_else(finished)
            {
                hosting.local.env.calls.peers.answer(RemoteAnswer { address, outcome, wants_receipt: false });
            }
        });
    }

    /// Returns `None` if the room does not run here.
    async fn start_here(self: &Arc<Self>, room: &RoomEpoch, needs_save: bool) -> Option<Outcome> {
        let mut running = self.table.room(&room.room_id).filter(|running| running.epoch() == room.epoch);
        if running.is_none() {
            let server = self.local.registration()?;
            let record = self.local.adapter.room(&room.room_id, Consistency::Linearizable).await.ok()??;
            if record.epoch == room.epoch && record.server_id.as_ref() == Some(&server.server_id) {
                running = self.ensure_running(&server, &record).ok()?;
            }
        }
        let running = running?;
        running.begun().await.ok()?;
        match if needs_save { running.save().await.err() } else { None } {
            None | Some(RoomError::NothingToSave) => Some(Ok(String::new())),
            Some(RoomError::Ended) => {
                running.wait_until_ended().await;
                None
            }
            Some(error) => Some(Err(RequestError::TimedOut(error.to_string()))),
        }
    }
}
