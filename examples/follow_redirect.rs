//! Two servers of one cluster in one process. A client connects to the first and is redirected to the second.
//!
//! ```text
//! $ cargo run --example follow_redirect
//! Ada joined hall-… at the second server
//! Ben was sent on to 127.0.0.1:…
//! Ben joined hall-… too
//! Ada hears of 5
//! ```

use std::sync::Arc;

use roomraft::{
    client::{Client, ClientConfig, Event, JoinOptions},
    prelude::*,
};

async fn server(adapter: MemoryAdapter) -> Result<Server, Box<dyn std::error::Error>> {
    let server =
        Server::builder().bind_address([127, 0, 0, 1].into()).port(0).adapter(Arc::new(adapter)).build().await?;
    // The built-in room, which forwards messages between players.
    server.define("hall", RoomConfig::default(), RelayRoom::default)?;
    server.start().await?;
    Ok(server)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = MemoryAdapter::default();
    let first = server(cluster.sibling()).await?;
    let second = server(cluster).await?;
    let hall = || RoomType::new("hall").map(JoinOptions::room_type);

    let (ada, mut ada_hears) = Client::connect([second.address().to_string()], ClientConfig::default()).await?;
    println!("Ada joined {} at the second server", ada.join(hall()?).await?.room_id);

    // Ben connects to the first server, but the open room is on the second.
    let (ben, mut ben_hears) = Client::connect([first.address().to_string()], ClientConfig::default()).await?;
    let joined = ben.join(hall()?).await?;
    if let Some(Event::Redirected { address }) = ben_hears.next().await {
        println!("Ben was sent on to {address}");
    }
    println!("Ben joined {} too", joined.room_id);

    ben.send("number", json!(5)).await?;
    while let Some(event) = ada_hears.next().await {
        if let Event::Message { message_type, data } = event
            && message_type == "number"
        {
            println!("Ada hears of {}", data["data"]);
            break;
        }
    }
    first.stop(true).await?;
    second.stop(true).await?;
    Ok(())
}
