//! Embeds the room manager in a program that handles player connections itself, without the gateway or CLI.
//!
//! The servers run in this one process, and a send queue stands in for each player's socket.
//!
//! ```text
//! $ cargo run --example embed                              # in memory
//! $ cargo run --example embed -- redis://127.0.0.1:6379    # on Redis
//! ada joins counter-5
//! s2 sees the event room:created
//! bob is redirected to 127.0.0.1:3001
//! bob joins counter-5
//! bob receives [3,"RoomMessage",{"type":"$state","data":{"count":2},"whole":true}]
//! servers: 2, open rooms: 1
//! route for cyd: Redirect { server_address: "127.0.0.1:3001", room_id: Some("counter-5") }
//! s2 holds the lock
//! s3 restores {"count":2}
//! ```

use std::{error::Error, sync::Arc, time::Duration};

use roomraft::{
    adapter::{EventFilter, EventItem},
    game,
    model::{RoomQuery, RoutingRequest},
    prelude::*,
    room::{Connection, JoinOutcome, JoinRequest, JoinTarget, Outgoing, SendQueue},
};

type Result<T, E = Box<dyn Error>> = std::result::Result<T, E>;
type Adapter = Arc<dyn DistributedAdapter>;

#[derive(Deserialize)]
enum Input {
    Add(i64),
}

#[derive(Default, Serialize, Deserialize)]
struct Counter {
    count: i64,
}

impl Room for Counter {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(4);

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, Input::Add(number): Input) -> Result<(), RoomError> {
        self.count = self.count.saturating_add(number);
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<(), String> {
    run(std::env::args().nth(1).as_deref()).await.map(drop).map_err(|error| error.to_string())
}

/// Runs the example. Returns the room's state as restored by a third server after the first two have stopped.
pub(crate) async fn run(redis_url: Option<&str>) -> Result<Value> {
    // A unique prefix separates this run from earlier runs and from a real game.
    let memory = MemoryAdapter::default();
    let prefix = format!("embed-{}:", std::process::id());
    // Only the adapter depends on the backend. For Raft, see three_nodes.rs.
    let adapter = || -> Adapter {
        match redis_url {
            Some(url) => {
                Arc::new(RedisAdapter::new(RedisOptions { prefix: prefix.clone(), ..RedisOptions::new([url]) }))
            }
            None => Arc::new(memory.sibling()),
        }
    };
    let servers = [start(adapter(), "s1", 3001).await?, start(adapter(), "s2", 3002).await?];
    let [s1, s2] = &servers;
    let mut events = s2.adapter().subscribe(EventFilter::from_pattern("room:created"), None).await?;

    let (room_id, _ada) = join(s1, &servers, "ada").await?;
    if let Some(EventItem::Event(event)) = events.next().await {
        println!("s2 sees the event {}", event.kind.name());
    }
    let (_, mut bob) = join(s2, &servers, "bob").await?;
    // Pass incoming messages to `handle_message`, and write the send queue's items to the socket.
    s1.handle_message(&PlayerId::new("ada")?, "add", json!(2)).await?;
    while let Some(Outgoing::Text(packet)) = bob.recv().await {
        if packet.contains(r#""count":2"#) {
            println!("bob receives {packet}");
            break;
        }
    }
    s1.save_snapshot(&room_id).await?;
    look_around(s2, &room_id).await?;

    // A graceful stop hands rooms to other servers. The last server to stop parks its rooms.
    stop(s2).await?;
    stop(s1).await?;
    let s3 = start(adapter(), "s3", 3003).await?;
    s3.restore_from_snapshot(&room_id).await?;
    let state = s3.adapter().load_snapshot(&room_id).await?.ok_or("the room has no snapshot")?.state["state"].take();
    println!("s3 restores {state}");
    stop(&s3).await?;
    Ok(state)
}

async fn start(adapter: Adapter, name: &str, server_port: u16) -> Result<DistributedRoomManager> {
    // With failover (the default), s3 would restore the parked room automatically.
    let options = ManagerOptions {
        server_id: ServerId::new(name)?,
        server_port,
        enable_failover: false,
        ..ManagerOptions::default()
    };
    let manager = DistributedRoomManager::new(adapter, options);
    game::define::<Counter>(&manager, "counter")?;
    manager.start().await?;
    Ok(manager)
}

async fn stop(manager: &DistributedRoomManager) -> Result<()> {
    let stopped = manager.stop(true).await;
    manager.adapter().disconnect().await?;
    Ok(stopped?)
}

/// Joins through one server, and follows a redirect as the player's client would.
async fn join(
    first: &DistributedRoomManager,
    all: &[DistributedRoomManager],
    name: &str,
) -> Result<(RoomId, SendQueue)> {
    // Call `connection.close()` when the socket ends.
    let (connection, queue) = Connection::new(1024);
    let counter = RoomType::new("counter")?;
    let player = PlayerId::new(name)?;
    let mut outcome =
        first.join_or_create_distributed(&counter, player.clone(), connection.clone(), Value::Null).await?;
    if let JoinOutcome::Redirect(redirect) = outcome {
        println!("{name} is redirected to {}", redirect.address);
        let owner = all.iter().find(|server| Some(&server.options().server_id) == redirect.server_id.as_ref());
        let mut request = JoinRequest::new(JoinTarget::Room(redirect.room_id), player, connection);
        request.reservation = redirect.reservation;
        outcome = owner.ok_or("unknown server")?.join(request).await?;
    }
    let JoinOutcome::Joined(joined) = outcome else { return Err("the room has moved again".into()) };
    println!("{name} joins {}", joined.room_id);
    Ok((joined.room_id, queue))
}

/// Demonstrates room queries, routing and locks. All are cluster-wide and work from any server.
async fn look_around(manager: &DistributedRoomManager, room_id: &RoomId) -> Result<()> {
    let open = RoomQuery { has_space: Some(true), not_locked: Some(true), ..RoomQuery::default() };
    let servers = manager.servers().await?;
    let rooms = manager.query_distributed_rooms(&open).await?;
    println!("servers: {}, open rooms: {}", servers.len(), rooms.len());

    let request = RoutingRequest { room_id: Some(room_id.clone()), ..RoutingRequest::new(PlayerId::new("cyd")?) };
    println!("route for cyd: {:?}", manager.route(&request).await?);

    if let Some(token) = manager.adapter().acquire_lock("daily-reward", Duration::from_secs(5)).await? {
        println!("{} holds the lock", manager.options().server_id);
        manager.adapter().release_lock("daily-reward", token).await?;
    }
    Ok(())
}
