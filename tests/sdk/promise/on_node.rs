//! Plays with a client as Ada on a real node. Ben, her line and the node are the test's.

use roomraft::client::{Client, JoinOptions};
use serde_json::{Value, json};
use test_support::{
    line::{Line, Wire},
    process::Cluster,
    snapshots::until_saved,
    tokens::{now_seconds, signed_with_secret},
};

use super::{
    FOLDER,
    clients::{connect, obey_input},
    scenario::{Actor, Order, Who, plays},
};

const SECRET: &str = "a key for this test only 0123456789";

struct OnNode<'a, A, S> {
    /// Ada's client and line on each device.
    devices: Vec<(A, Wire)>,
    device: usize,
    start: &'a S,
    /// The part of her address that has her login.
    login: String,
    ben: Client,
    room_id: String,
    cluster: &'a mut Cluster,
}

/// `start` gets the address of Ada's line and the id of her room.
pub(super) async fn play_on_node<A: Actor>(name: &str, start: impl AsyncFn(&str, &str) -> A) {
    let room = format!("game={FOLDER}/game.js");
    // One node has no standby, and so a crash leaves no copy. A redirect would lead past the line.
    let flags = ["--bootstrap-expect", "1", "--redirect", "never", "--room", &room];
    let key = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&key, SECRET).expect("written");
    let with_logins = [&flags[..], &["--jwt-secret-file", key.path().to_str().expect("text")]].concat();
    let mut clusters = [Cluster::started(1, &flags).await, Cluster::started(1, &with_logins).await];
    for (number, play) in plays(name).enumerate() {
        let cluster = &mut clusters[usize::from(play.has_login)];
        let login = |who| {
            let claims = json!({ "sub": format!("{who}{number}"), "exp": now_seconds() + 3600 });
            if play.has_login { format!("/?token={}", signed_with_secret(SECRET, claims)) } else { String::new() }
        };
        let (ben, _) = connect(&format!("ws://{}{}", cluster.any().gateway, login("ben"))).await;
        let options = JoinOptions::room_type("game".parse().expect("a type")).private();
        let room_id =
            ben.join(options.player_data(json!({ "name": "Ben" }))).await.expect("a seat").room_id.to_string();
        let mut actor =
            OnNode { devices: Vec::new(), device: 0, start: &start, login: login("ada"), ben, room_id, cluster };
        actor.obey(&Order::Device { number: 0 }).await;
        play.run(name, actor).await;
    }
}

impl<A: Actor, S: AsyncFn(&str, &str) -> A> Actor for OnNode<'_, A, S> {
    async fn obey(&mut self, order: &Order) -> Value {
        match order {
            Order::Device { number } => {
                self.device = *number;
                if self.devices.len() == *number {
                    let wire = Wire::to(self.cluster.any().gateway.clone()).await;
                    let ada = (self.start)(&format!("ws://{}{}", wire.address, self.login), &self.room_id).await;
                    self.devices.push((ada, wire));
                }
            }
            Order::Line { line } => self.devices[self.device].1.set_line(*line),
            Order::Snapshot { players } => until_saved(self.cluster, &self.room_id, *players, |_| true).await,
            Order::Crash => {
                self.devices[self.device].1.set_line(Line::Broken);
                self.cluster.nodes[0].kill();
                self.cluster.start().await;
            }
            Order::Send(input) | Order::Ask(input) if input.who == Who::Ben => {
                return obey_input(&self.ben, order).await;
            }
            _ => return self.devices[self.device].0.obey(order).await,
        }
        Value::Null
    }
}
