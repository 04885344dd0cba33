//! Child process that runs one Raft node and generates writes on it.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bench_support::{
    game_server::{self, live_room},
    raft_node,
};
use futures_util::future::join_all;
use roomraft::{
    adapter::DistributedAdapter,
    model::{RoomType, ServerEpoch},
    raft::RaftAdapter,
};
use serde_json::{Value, json};

use super::PAYLOAD_BYTES;

/// Handles commands until the parent exits.
pub fn serve(role: &Value) {
    let mut registered = None;
    raft_node::serve(role, async |adapter, command| {
        let node = match &registered {
            Some(node) => node,
            None => registered.insert(Node::register(adapter, role).await),
        };
        let (work, callers, seconds): (String, _, _) = serde_json::from_value(command).expect("a command");
        json!(node.run(&work, callers, Duration::from_secs(seconds)).await)
    });
}

#[derive(Clone)]
struct Node {
    adapter: Arc<RaftAdapter>,
    server: ServerEpoch,
    room_type: RoomType,
    number: u64,
}

impl Node {
    async fn register(adapter: Arc<RaftAdapter>, role: &Value) -> Self {
        let room_type = RoomType::new("arena").expect("a name");
        let shared: Arc<dyn DistributedAdapter> = Arc::clone(&adapter) as _;
        let server = game_server::online(shared, raft_node::name("server", role), room_type.clone(), 4).await;
        Self { adapter, server, room_type, number: role["number"].as_u64().expect("a number") }
    }

    /// Runs the workload for `length` and returns the latency of each commit, in microseconds.
    async fn run(&self, work: &str, callers: usize, length: Duration) -> Vec<u64> {
        let until = Instant::now() + length;
        let callers = (0..callers).map(|number| {
            let (node, locks) = (self.clone(), work == "locks");
            tokio::spawn(async move {
                if locks { node.locks(number, until).await } else { node.registrations(until).await }
            })
        });
        join_all(callers).await.into_iter().flat_map(|times| times.expect("no caller fails")).collect()
    }

    async fn locks(self, number: usize, until: Instant) -> Vec<u64> {
        let name = format!("node-{}-caller-{number}-", self.number);
        let key = name.clone() + &"k".repeat(PAYLOAD_BYTES - name.len());
        let (mut times, mut held) = (Vec::new(), None);
        while Instant::now() < until {
            let began = Instant::now();
            held = match held {
                None => self.adapter.acquire_lock(&key, Duration::from_mins(1)).await.expect("an answer"),
                Some(token) => {
                    assert!(self.adapter.release_lock(&key, token).await.expect("an answer"), "the lock was held");
                    None
                }
            };
            times.push(micros(began));
        }
        if let Some(token) = held {
            self.adapter.release_lock(&key, token).await.expect("an answer");
        }
        times
    }

    async fn registrations(self, until: Instant) -> Vec<u64> {
        let metadata = [("map".to_owned(), json!("m".repeat(PAYLOAD_BYTES)))].into_iter().collect();
        let room = live_room(self.room_type.clone(), 4, metadata);
        let mut times = Vec::new();
        while Instant::now() < until {
            let began = Instant::now();
            let made = self.adapter.register_room(&self.server, room.clone()).await.expect("a room");
            times.push(micros(began));
            let began = Instant::now();
            self.adapter.unregister_room(&made.room_epoch(), "measured").await.expect("removed");
            times.push(micros(began));
        }
        times
    }
}

fn micros(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX)
}
