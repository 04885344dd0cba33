//! A private room can be joined only by its id.

use std::sync::Arc;

use async_trait::async_trait;
use roomraft::{
    adapter::{DistributedAdapter, MemoryAdapter},
    model::{RoomType, RoutingRequest, RoutingResult},
    room::{GroupRequest, Player, RoomConfig, RoomContext, RoomError, RoomHooks},
};
use serde_json::json;

use crate::{
    backends::on_every_backend,
    cluster::{RELAY, builder, built},
    raw::Raw,
};

/// Refuses every player, so that a join falls back to another room.
struct Closed;

#[async_trait]
impl RoomHooks for Closed {
    async fn on_join(&mut self, _: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        Err("not today".into())
    }
}

on_every_backend!(open_room_search_skips_private_rooms);
async fn open_room_search_skips_private_rooms([adapter, other]: [Arc<dyn DistributedAdapter>; 2]) {
    let server = built(builder(MemoryAdapter::default(), "a").adapter(adapter)).await;
    server.define("closed", RoomConfig::new(), || Closed).expect("a valid type");
    tokio::try_join!(async { server.start().await.map_err(drop) }, async { other.connect().await.map_err(drop) })
        .expect("the backend is there");
    let mut host = Raw::to(&server).await;
    let joined = host.call("JoinRoom", json!({ "roomType": RELAY, "private": true })).await;
    let secret = joined[2]["roomId"].as_str().expect("a room");

    let stranger = || "eve".parse().expect("an id");
    let anywhere = server.manager().route(&RoutingRequest::new(stranger())).await.expect("the backend is there");
    assert!(matches!(anywhere, RoutingResult::Unavailable { .. }), "{anywhere:?}");

    let stored: RoomType = "relay$private".parse().expect("a valid name");
    let second_choice = json!({ "roomId": "closed-0", "reservation": "1".repeat(32), "roomType": stored });
    for input in [json!({ "roomType": stored }), json!({ "roomType": stored, "watch": true }), second_choice] {
        let response = Raw::to(&server).await.call("JoinRoom", input.clone()).await;
        assert!(!response.to_string().contains(secret), "{input}: {response}");
    }
    let seats = server.manager().reserve(GroupRequest::new(stored, vec![stranger()])).await;
    assert!(!format!("{seats:?}").contains(secret), "{seats:?}");
}
