//! Both players in the Rust kit.

use std::time::Duration;

use roomraft::{
    game::{TestCluster, TestPlayer, TestRoom},
    model::PlayerId,
};
use serde_json::{Value, json};
use test_support::line::Line;
use tokio::time::{sleep, timeout};

use super::{
    game::{self, Table},
    scenario::{Actor, Input, Order, View, Who},
};

/// On virtual time.
const SNAPSHOT_WAIT: Duration = Duration::from_secs(2);
const MESSAGE_WAIT: Duration = Duration::from_secs(5);

pub(super) struct InTestRoom {
    room: TestRoom<Table>,
    has_left: bool,
}

impl InTestRoom {
    pub(super) fn new() -> Self {
        let mut room = TestRoom::<Table>::new();
        room.try_join("Ben", json!({ "name": "Ben" })).expect("a seat");
        Self { room, has_left: false }
    }
}

impl Actor for InTestRoom {
    async fn obey(&mut self, order: &Order) -> Value {
        let (room, ada) = (&mut self.room, id(Who::Ada));
        match order {
            Order::Join { player_data, .. } => drop(room.try_join("Ada", player_data.clone()).expect("a seat")),
            Order::Leave => {
                self.has_left = true;
                room.leave(&ada);
            }
            Order::Device { .. } => {}
            Order::Send(input) => room.say(&id(input.who), typed(input)),
            Order::Ask(input) => return room.request(&id(input.who), typed(input)).expect("an answer"),
            Order::Line { line: Line::Up } if self.has_left => {}
            Order::Line { line: Line::Up } => room.reconnect(&ada),
            Order::Line { .. } => room.disconnect(&ada),
            Order::Expect(_) => {
                let mut view = View { state: room.sees(&ada).clone(), ..View::default() };
                for (name, data) in room.heard(&ada) {
                    view.hear(name, data);
                }
                return view.take();
            }
            Order::Snapshot { .. } | Order::Crash => unreachable!("a test room has no server"),
        }
        Value::Null
    }
}

fn id(who: Who) -> PlayerId {
    format!("{who:?}").parse().expect("an id")
}

fn typed(input: &Input) -> game::Input {
    serde_json::from_value(json!({ &input.name: input.data })).expect("an input")
}

/// A `TestPlayer` has no line, but returns only when it is used. So an outage is a move of the room.
pub(super) struct InTestCluster {
    cluster: TestCluster,
    ben: TestPlayer,
    /// Ada on each device.
    ada: [Option<TestPlayer>; 3],
    device: usize,
}

impl InTestCluster {
    pub(super) async fn start() -> Self {
        let cluster = TestCluster::start::<Table>("game", 2).await;
        let ben = cluster.join_type("Ben", "game", json!({ "name": "Ben" })).await;
        Self { cluster, ben, ada: Default::default(), device: 0 }
    }

    fn player(&mut self, who: Who) -> &mut TestPlayer {
        match who {
            Who::Ada => self.ada[self.device].as_mut().expect("a join"),
            Who::Ben => &mut self.ben,
        }
    }
}

impl Actor for InTestCluster {
    async fn obey(&mut self, order: &Order) -> Value {
        match order {
            Order::Join { player_data, by_type } => {
                self.ada[self.device] = Some(if *by_type {
                    self.cluster.join_type("Ada", "game", player_data.clone()).await
                } else {
                    self.cluster.join_room("Ada", self.ben.room_id(), player_data.clone()).await
                });
            }
            Order::Device { number } => self.device = *number,
            Order::Leave => unreachable!("a test player cannot leave"),
            Order::Send(input) => self.player(input.who).say(&input.name, &input.data).await,
            Order::Ask(input) => {
                return self.player(input.who).request(&input.name, &input.data).await.expect("an answer");
            }
            Order::Line { line: Line::Up } => {}
            Order::Line { .. } => self.cluster.deploy::<Table>(self.ben.server()).await,
            Order::Snapshot { .. } => sleep(SNAPSHOT_WAIT).await,
            Order::Crash => self.cluster.kill(self.ben.server()).await,
            Order::Expect(expected) => {
                // It hears one type at a time, and discards the others, so a needless `$missed` would go unnoticed.
                let last = if expected.reason.is_some() { "$left" } else { "chat" };
                let name = expected.heard.first().map_or(last, |(name, _)| name);
                let (ada, mut view) = (self.player(Who::Ada), View::default());
                if let Ok(data) = timeout(MESSAGE_WAIT, ada.hears(name)).await {
                    view.hear(name.to_owned(), data);
                }
                view.state = ada.sees(|_| true).await;
                return view.take();
            }
        }
        Value::Null
    }
}
