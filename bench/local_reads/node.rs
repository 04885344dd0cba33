//! Child process that runs one Raft node, registers rooms and measures reads.

use std::{hint::black_box, sync::Arc, time::Duration};

use bench_support::{
    game_server::{self, live_room},
    raft_node,
};
use futures_util::{StreamExt, stream};
use roomraft::{
    adapter::{Consistency, DistributedAdapter},
    model::{Metadata, RoomId, RoomQuery, RoomType},
};
use serde_json::{Value, json};

use super::callers::{self, Slice};

/// Number of concurrent room registrations.
const AT_ONCE: usize = 256;
/// Poll interval while waiting for the rooms to replicate.
const PAUSE: Duration = Duration::from_millis(20);

/// Handles commands until the parent exits.
pub fn serve(role: &Value) {
    let mut rooms: Arc<[RoomId]> = Arc::default();
    raft_node::serve(role, async |adapter, order| {
        let node = Node { adapter, room_type: RoomType::new("arena").expect("a name"), role: role.clone() };
        let number = |key: &str| order[key].as_u64().unwrap_or_default();
        if let Some(read) = order["read"].as_str() {
            return json!(node.run(read, &rooms, number("callers"), number("seconds")).await);
        }
        if order["fill"].is_u64() {
            return node.fill(number("fill")).await;
        }
        rooms = node.until(number("until")).await.into();
        json!(rooms.len())
    });
}

struct Node {
    adapter: Arc<dyn DistributedAdapter>,
    room_type: RoomType,
    role: Value,
}

impl Node {
    /// Registers `rooms` open rooms and returns a sample record.
    async fn fill(&self, rooms: u64) -> Value {
        let name = raft_node::name("server", &self.role);
        let server = game_server::online(Arc::clone(&self.adapter), name, self.room_type.clone(), 4).await;
        let metadata = || Metadata::from_iter([("map", "harbour"), ("mode", "duel")]);
        stream::iter(0..rooms)
            .for_each_concurrent(AT_ONCE, |_| async {
                let room = live_room(self.room_type.clone(), 4, metadata());
                self.adapter.register_room(&server, room).await.expect("a room");
            })
            .await;
        let room = self.adapter.find_available_room(&self.room_type).await.expect("an answer");
        json!(room.expect("a room"))
    }

    /// Waits until this node has `rooms` rooms, and returns their ids.
    async fn until(&self, rooms: u64) -> Vec<RoomId> {
        loop {
            let listed = self.adapter.rooms(&RoomQuery::default(), Consistency::Local).await.expect("an answer");
            if listed.len() as u64 >= rooms {
                return listed.into_iter().map(|room| room.room_id).collect();
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn run(&self, read: &str, rooms: &Arc<[RoomId]>, callers: u64, seconds: u64) -> Slice {
        let (adapter, rooms) = (Arc::clone(&self.adapter), Arc::clone(rooms));
        let callers = usize::try_from(callers).expect("a small number");
        let consistency = if read.ends_with("local") { Consistency::Local } else { Consistency::Linearizable };
        if read.starts_with("room") {
            let room = move |number: usize| {
                let (adapter, room) = (Arc::clone(&adapter), rooms[number * 7919 % rooms.len()].clone());
                async move {
                    black_box(adapter.room(&room, consistency).await.expect("an answer").expect("the room"));
                }
            };
            return callers::run(callers, seconds, room).await;
        }
        let page = RoomQuery { room_type: Some(self.room_type.clone()), limit: Some(10), ..RoomQuery::default() };
        let (room_type, open) = (self.room_type.clone(), read.starts_with("open"));
        let list = move |_| {
            let (adapter, page, room_type) = (Arc::clone(&adapter), page.clone(), room_type.clone());
            async move {
                if open {
                    black_box(adapter.find_available_room(&room_type).await.expect("an answer").expect("a room"));
                } else {
                    black_box(adapter.rooms(&page, consistency).await.expect("an answer"));
                }
            }
        };
        callers::run(callers, seconds, list).await
    }
}
