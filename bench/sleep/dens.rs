//! Child process that runs the server of the `join_room` benchmark, extended with named rooms that can sleep.

use std::{sync::Arc, time::Duration};

use bench_support::{child, joins::server};
use futures_util::{StreamExt, future::join_all, stream};
use roomraft::{clock::Clock, internals::internal_registry, prelude::*};

/// Number of rooms handled in one batch.
const AT_ONCE: usize = 64;
const AWAKE_MAX: usize = 1_000;

#[derive(Default, Serialize, Deserialize)]
struct Den {
    ballast: String,
    /// How late each timer fired, in milliseconds.
    late_ms: Vec<u64>,
}

impl Room for Den {
    type Input = ();
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);

    fn on_remote_message(&mut self, ctx: &mut RoomContext, _: &str, timer_at: Value) {
        self.ballast = "x".repeat(2_000);
        if let Some(wall_ms) = timer_at.as_u64() {
            ctx.set_timer_at("alarm", wall_ms, &wall_ms);
        }
    }

    fn on_timer(&mut self, ctx: &mut RoomContext, _: &str, due: Value) {
        self.late_ms.push(ctx.clock().wall_ms().saturating_sub(due.as_u64().expect("a time")));
        ctx.save();
    }

    fn view(&self) -> impl Serialize {}
}

pub fn den(number: usize) -> RoomId {
    RoomId::named("den", &number.to_string()).expect("a valid key")
}

/// Handles commands until the parent exits. A command is either a single word, or a JSON array
/// `[action, start, end, data]` that applies to the rooms numbered `start..end`.
pub fn serve(role: &Value) {
    let runtime = bench_support::runtime();
    let (adapter, raft) = server::backend(role);
    let define = |server: &Server| server.named::<Den>("den").expect("a room type");
    let server = runtime.block_on(server::start(role, Arc::clone(&adapter), define));
    child::serve(|command| match command {
        "gateway" => json!(server.address().to_string()),
        "commands" => json!(0),
        "asleep" => json!(runtime.block_on(internal_registry(&*adapter).expect("built in").sleeping_room_count()).ok()),
        "now" => json!(Clock::default().wall_ms()),
        "standing" => {
            let (status, epoch) = (raft.as_ref().and_then(|raft| raft.status()), server.manager().server_epoch());
            let (term, leader) = status.map(|status| (status.term, status.leader)).unzip();
            json!({ "term": term, "leader": leader, "epoch": epoch })
        }
        _ => {
            let (what, first, end, data): (String, usize, usize, Value) = serde_json::from_str(command).expect("JSON");
            let batches = stream::iter(first..end).map(den).chunks(AT_ONCE);
            runtime.block_on(batches.then(|rooms| visit(server.manager(), rooms, &what, &data)).concat()).into()
        }
    });
}

/// Applies the action `what` to `rooms`. `"tell"` wakes the rooms and sends them `data`. The other actions only load
/// snapshots: `"read"` returns each room's `late_ms`, and `"empty"` returns the states whose `ballast` is empty.
async fn visit(manager: &DistributedRoomManager, rooms: Vec<RoomId>, what: &str, data: &Value) -> Vec<Value> {
    let adapter = manager.adapter();
    if what != "tell" {
        let states = join_all(rooms.iter().map(|room_id| adapter.load_snapshot(room_id))).await.into_iter();
        let states = states.map(|read| read.expect("a backend").expect("a snapshot").state["state"].take());
        return match what {
            "read" => states.map(|mut state| state["late_ms"].take()).collect(),
            _ => states.filter(|state| state["ballast"] == "").collect(),
        };
    }
    let pause = || tokio::time::sleep(Duration::from_millis(50));
    let own = || adapter.server(&manager.options().server_id);
    while own().await.ok().flatten().is_some_and(|own| own.room_count as usize > AWAKE_MAX) {
        pause().await;
    }
    join_all(rooms.iter().map(async |room_id| {
        while manager.send_to_remote_room(room_id, what, data.clone(), None).await.is_err() {
            pause().await;
        }
    }))
    .await;
    Vec::new()
}
