//! The task that runs a queue while this server owns the queue's room. The task does the I/O; [`State`] has the logic.

mod inherited;
mod matches;
mod seating;
mod sessions;
mod state;
#[cfg(test)]
mod tests;
mod waiting;

use std::{sync::Arc, time::Duration};

use metrics::{counter, gauge, histogram};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep_until},
};

use seating::Seating;
use state::State;

use super::{
    Pool,
    queue::DefinedQueue,
    queue_room::OwnerRun,
    wire::{Batch, Reply, reply_kind},
};
use crate::{
    model::{DistributedEvent, EventPayload, RoomRegistration, ServerId},
    room::{JoinError, RoomHandle},
    util::{
        log_limit::log_limited,
        task::{boxed, join_all},
        threads,
    },
};

/// Time between two runs of the matcher.
const TICK: Duration = Duration::from_millis(100);
/// Maximum number of players whose seats are being reserved at once. Further tickets wait for the matcher's next run.
const SEATING_MAX: usize = 4096;

type Inbox = mpsc::Receiver<(OwnerRun, Batch)>;

struct Owner {
    queue: Arc<DefinedQueue>,
    run: OwnerRun,
    room: RoomHandle,
    state: State,
    seatings: JoinSet<(Seating, Result<RoomRegistration, JoinError>)>,
}

/// Starts the queue whenever a [`Batch`] arrives while this server owns the queue's room.
pub(super) async fn run(queue: Arc<DefinedQueue>, mut inbox: Inbox) {
    while let Some((run, batch)) = inbox.recv().await {
        let Some(room) = queue.manager.room(&queue.room_id) else { continue };
        let held = if run.is_restored { inherited::held_seats(&queue).await } else { Ok(Vec::new()) };
        let Ok(held) = held.inspect_err(|error| log_limited!(warn, queue = queue.name, %error, "a queue cannot start"))
        else {
            // Retry on the next batch.
            continue;
        };
        let mut state = State::new(&queue.options, run.key, run.is_restored, Instant::now());
        state.inherit(held, Instant::now());
        state.on_batch(batch, Instant::now());
        let mut owner = Owner { queue: Arc::clone(&queue), run, room, state, seatings: JoinSet::new() };
        owner.serve(&mut inbox).await;
        // Let the tasks that reserve seats finish. An aborted task could leave behind a new room with no reserved
        // seats. Nobody notifies the matched players any more, so the reservations will expire.
        owner.seatings.detach_all();
        gauge!("roomraft_queue_players", "queue" => queue.name.clone()).set(0);
    }
}

impl Owner {
    /// Processes batches and runs the matcher until this instance of the queue's room ends.
    async fn serve(&mut self, inbox: &mut Inbox) {
        let mut tick_at = Instant::now() + TICK;
        while self.room.core().ended.get().is_none() && !self.room.has_ended() {
            self.send_replies().await;
            let mut received = Vec::new();
            tokio::select! {
                _ = inbox.recv_many(&mut received, usize::MAX) => {}
                Some(Ok((seating, outcome))) = self.seatings.join_next() => self.on_seated(&seating, outcome),
                () = sleep_until(tick_at), if !self.state.is_idle() => {}
            }
            // Process all pending batches before checking for timeouts. Otherwise, after a slow run of the matcher,
            // every server would appear to have gone silent.
            received.extend(std::iter::from_fn(|| inbox.try_recv().ok()));
            for (run, batch) in received {
                if run != self.run {
                    return;
                }
                self.state.on_batch(batch, Instant::now());
            }
            while let Some(Ok((seating, outcome))) = self.seatings.try_join_next() {
                self.on_seated(&seating, outcome);
            }
            if Instant::now() >= tick_at {
                self.tick().await;
                tick_at = Instant::now() + TICK;
            }
        }
    }

    async fn tick(&mut self) {
        let now = Instant::now();
        self.state.expire(now);
        let players = u32::try_from(self.state.players()).unwrap_or(u32::MAX);
        gauge!("roomraft_queue_players", "queue" => self.queue.name.clone()).set(players);
        if self.room.core().is_moving() {
            return;
        }
        for seating in self.state.reunite_parties(now) {
            self.start(seating);
        }
        let Some((pool, running)) = self.state.pool(now) else { return };
        self.send_replies().await;
        let Some((pool, matches)) = self.find_matches(pool).await else { return };
        for found in matches {
            if self.state.players_being_seated() >= SEATING_MAX {
                break;
            }
            let room_id = found.running.map(|index| running[index].clone());
            let seating = self.state.begin_seating(&pool, &found, room_id);
            self.start(seating);
        }
    }

    /// Runs the game's matcher, and keeps its valid matches.
    async fn find_matches(&self, pool: Pool) -> Option<(Pool, Vec<super::Match>)> {
        let defined = Arc::clone(&self.queue);
        let queue = &self.queue.name;
        let found = threads::blocking(move || {
            let matches = defined.options.matcher.find_matches(&pool);
            (pool.check(&matches), matches, pool)
        });
        let Ok((verdicts, matches, pool)) = found.await else {
            log_limited!(error, queue, "a queue's matcher has panicked");
            return None;
        };
        if let Some(problem) = verdicts.iter().find_map(|verdict| verdict.err()) {
            log_limited!(error, queue, problem, "a match of a queue's matcher is ignored");
        }
        let valid = matches.into_iter().zip(verdicts).filter_map(|(found, verdict)| verdict.ok().map(|()| found));
        Some((pool, valid.collect()))
    }

    fn start(&mut self, seating: Seating) {
        let queue = Arc::clone(&self.queue);
        self.seatings.spawn(boxed(async move {
            let outcome = seating.take_seats(&queue).await;
            (seating, outcome)
        }));
    }

    fn on_seated(&mut self, seating: &Seating, outcome: Result<RoomRegistration, JoinError>) {
        let queue = self.queue.name.clone();
        match outcome {
            Ok(room) => {
                let wait_seconds = histogram!("roomraft_queue_wait_seconds", "queue" => queue.clone());
                for waited in self.state.on_seats_taken(seating, &room, Instant::now()) {
                    wait_seconds.record(waited);
                }
                let kind = if seating.room_id.is_some() { "filled" } else { "new" };
                counter!("roomraft_queue_matches_total", "queue" => queue, "kind" => kind).increment(1);
            }
            Err(error) => {
                if seating.room_id.is_none() {
                    log_limited!(warn, queue, %error, "cannot create a room for a match");
                }
                self.state.on_seats_refused(seating, &error, Instant::now());
            }
        }
    }

    async fn send_replies(&mut self) {
        let replies = self.state.take_replies();
        let queue = &self.queue;
        join_all(replies.into_iter().map(|(server_id, replies)| send(queue, server_id, replies))).await;
    }
}

async fn send(queue: &DefinedQueue, server_id: ServerId, replies: Vec<Reply>) {
    for reply in replies {
        let event = DistributedEvent {
            kind: reply_kind(&queue.name),
            server_id: Some(server_id.clone()),
            room_id: None,
            payload: EventPayload::Json(serde_json::to_string(&reply).unwrap_or_default().into()),
            timestamp: queue.manager.options().clock.wall_ms(),
            revision: None,
        };
        // No retry: the gateway detects a missing reply.
        if let Err(error) = queue.manager.adapter().send_to_server(&server_id, event).await {
            return tracing::debug!(queue = queue.name, server = %server_id, %error, "a queue's reply was not sent");
        }
    }
}
