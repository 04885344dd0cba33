//! Plays with a client as Ada on a real node. Ben, her line and the node are the test's.

use roomraft::client::{Client, JoinOptions};
use serde_json::{Value, json};
use test_support::{
    line::{Line, Wire},
    process::Cluster,
    snapshots::until_saved,
};

use super::{
    FOLDER,
    clients::{connect, obey_input},
    scenario::{Actor, Order, Who, plays},
};

struct OnNode<'a, A> {
    ada: A,
    wire: Wire,
    ben: Client,
    room_id: String,
    cluster: &'a mut Cluster,
}

/// `start` gets the address of Ada's line and the id of her room.
pub(super) async fn play_on_node<A: Actor>(name: &str, start: impl AsyncFn(&str, &str) -> A) {
    let room = format!("game={FOLDER}/game.js");
    // One node has no standby, and so a crash leaves no copy. A redirect would lead past the line.
    let mut cluster = Cluster::started(1, &["--bootstrap-expect", "1", "--redirect", "never", "--room", &room]).await;
    for play in plays(name) {
        let gateway = cluster.any().gateway.clone();
        let (ben, _) = connect(&gateway).await;
        let options = JoinOptions::room_type("game".parse().expect("a type")).private();
        let room_id =
            ben.join(options.player_data(json!({ "name": "Ben" }))).await.expect("a seat").room_id.to_string();
        let wire = Wire::to(gateway).await;
        let ada = start(&wire.address, &room_id).await;
        play.run(name, OnNode { ada, wire, ben, room_id, cluster: &mut cluster }).await;
    }
}

impl<A: Actor> Actor for OnNode<'_, A> {
    async fn obey(&mut self, order: &Order) -> Value {
        match order {
            Order::Line { line } => self.wire.set_line(*line),
            Order::Snapshot { players } => until_saved(self.cluster, &self.room_id, *players, |_| true).await,
            Order::Crash => {
                self.wire.set_line(Line::Broken);
                self.cluster.nodes[0].kill();
                self.cluster.start().await;
            }
            Order::Send(input) | Order::Ask(input) if input.who == Who::Ben => {
                return obey_input(&self.ben, order).await;
            }
            _ => return self.ada.obey(order).await,
        }
        Value::Null
    }
}
