//! What players do in the rooms of `game.rs`.

use serde_json::{Value, json};
use test_support::{
    player::{CallError, Player},
    process::Node,
    wait::until,
};

/// Connects to a node and joins a room, with retries.
pub async fn member(node: &Node, key: &str) -> Player {
    let mut player = connect(node).await;
    until("a seat", async || join(&mut player, key).await).await;
    player
}

pub async fn connect(node: &Node) -> Player {
    Player::connect(&node.gateway).await.expect("a connection")
}

pub async fn join(player: &mut Player, key: &str) -> Result<(), CallError> {
    player.call("JoinRoom", json!({ "roomType": "guild", "roomKey": key })).await.map(drop)
}

pub async fn leave(player: &mut Player) -> Result<(), CallError> {
    player.call("LeaveRoom", json!({})).await.map(drop)
}

/// Sends `change` or `save`, and returns the room's number of inputs. The answer to `save` follows the commit.
pub async fn input(player: &mut Player, name: &str) -> Result<u64, CallError> {
    player.say(name, Value::Null).await?;
    Ok(player.heard("done").await?.as_u64().expect("a number"))
}

/// Wakes a stored room, changes it and leaves. The room is saved when it falls asleep.
pub async fn visit(player: &mut Player, key: &str) -> Result<(), CallError> {
    join(player, key).await?;
    assert!(input(player, "change").await? > 1, "the room {key} has lost its state");
    leave(player).await
}
