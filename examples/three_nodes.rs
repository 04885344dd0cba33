//! A Raft cluster of three embedded servers, here in one process. A player's server crashes, and the room continues
//! from its standby's copy.
//!
//! ```text
//! $ cargo run --example three_nodes
//! Ada plays in counter-… on north
//! north crashes at a count of 20
//! Ada is back on another server, at a count of 19
//! ```

use std::{net::UdpSocket, path::Path, sync::Arc, time::Duration};

use roomraft::{
    client::{Client, ClientConfig, Event, Events, JoinOptions},
    prelude::*,
    relay::RelayOptions,
};
use tokio::runtime::Runtime;

type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[derive(Deserialize)]
enum Input {
    Add(u32),
}

/// A number that everybody in the room can add to.
#[derive(Default, Serialize, Deserialize)]
struct Counter {
    count: u32,
}

impl Room for Counter {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(2);

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, Input::Add(number): Input) -> Result<(), RoomError> {
        self.count = self.count.saturating_add(number);
        Ok(())
    }
}

/// Starts one server with its Raft node. In production, each server is a process on its own machine.
async fn server(raft: RaftConfig) -> Outcome<Server> {
    let server = Server::builder()
        .bind_address([127, 0, 0, 1].into())
        .port(0)
        // Clients learn the servers' public addresses, and reconnect there.
        .distributed(ManagerOptions::new(raft.server_id.as_str(), "127.0.0.1", 0)?)
        // Without a relay there is no standby, and a crash loses up to 30 s of play.
        .relay(RelayOptions::new("127.0.0.1:0".parse()?, raft.security.clone()))
        .adapter(Arc::new(RaftAdapter::new(RaftOptions::new(raft))))
        .build()
        .await?;
    server.room::<Counter>("counter")?;
    server.start().await?;
    Ok(server)
}

/// Returns the settings of three Raft nodes on free ports.
fn configs(data: &Path) -> Outcome<[RaftConfig; 3]> {
    let security = ClusterSecurity::Secret(ClusterSecret::parse(&ClusterSecret::generate())?);
    let sockets = [UdpSocket::bind("127.0.0.1:0")?, UdpSocket::bind("127.0.0.1:0")?, UdpSocket::bind("127.0.0.1:0")?];
    let peers = sockets.iter().map(|socket| Ok(socket.local_addr()?.to_string())).collect::<Outcome<Vec<_>>>()?;
    let config = |name: &str, index: usize| -> Outcome<RaftConfig> {
        let mut raft = RaftConfig::new(ServerId::new(name)?, data.join(name), security.clone());
        (raft.listen, raft.peers) = (peers[index].parse()?, peers.clone());
        Ok(raft)
    };
    Ok([config("north", 0)?, config("south", 1)?, config("west", 2)?])
}

/// Waits for the room's next state update and returns the counter's value.
async fn next_count(events: &mut Events) -> Outcome<u64> {
    loop {
        if let Event::Message { data, .. } = events.next().await.ok_or("the client has closed")?
            && let Some(count) = data["count"].as_u64()
        {
            return Ok(count);
        }
    }
}

/// Runs the example and returns the counter's value after the crash.
pub(crate) async fn run() -> Outcome<u64> {
    let data = tempfile::tempdir()?;
    let [north, south, west] = configs(data.path())?;
    // Run the server `north` on its own runtime, so that a crash can be simulated by ending all its tasks.
    let north_runtime = Runtime::new()?;
    // Start the nodes concurrently, because a new cluster forms only when all of them are running.
    let north = north_runtime.spawn(server(north));
    let (north, south, west) = tokio::try_join!(async { north.await? }, server(south), server(west))?;

    let addresses = [&north, &south, &west].map(|server| server.address().to_string());
    let (ada, mut events) = Client::connect(addresses, ClientConfig::default()).await?;
    let joined = ada.join(JoinOptions::room_type(RoomType::new("counter")?)).await?;
    println!("Ada plays in {} on north", joined.room_id);
    while next_count(&mut events).await? < 20 {
        tokio::time::sleep(Duration::from_millis(100)).await;
        ada.send("add", json!(1)).await?;
    }

    println!("north crashes at a count of 20");
    north_runtime.shutdown_background();
    north.manager().adapter().disconnect().await?;
    let count = next_count(&mut events).await?;
    println!("Ada is back on another server, at a count of {count}");

    // Stopping a server needs a majority, so the Raft nodes stop last.
    tokio::try_join!(south.stop(false), west.stop(false))?;
    tokio::try_join!(south.manager().adapter().disconnect(), west.manager().adapter().disconnect())?;
    Ok(count)
}

#[tokio::main]
async fn main() -> Outcome<()> {
    run().await.map(drop)
}
