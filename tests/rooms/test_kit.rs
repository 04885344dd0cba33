//! `TestCluster` simulates crashes, partitions and updates for game authors.

use std::{collections::BTreeMap, time::Duration};

use roomraft::{
    game::{TestCluster, TestRoom},
    prelude::*,
};

#[derive(Deserialize)]
enum Input {
    Score(u32),
}

#[derive(Default, Serialize, Deserialize)]
struct First {
    score: u32,
}

impl Room for First {
    type Input = Input;

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, Input::Score(points): Input) -> Result<(), RoomError> {
        self.score += points;
        ctx.save();
        Ok(())
    }
}

/// Version 2 of the test room, with one more field. Version 1 can still read snapshots saved by version 2.
#[derive(Default, Serialize, Deserialize)]
struct Second {
    score: u32,
    #[serde(default)]
    best: u32,
}

impl Room for Second {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().state_version(2).readable_by(1);

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, Input::Score(points): Input) -> Result<(), RoomError> {
        self.score += points;
        self.best = self.best.max(points);
        ctx.save();
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_room_outlives_its_server() {
    let mut cluster = TestCluster::start::<First>("arena", 3).await;
    let (mut ada, mut ben) = (cluster.join("ada").await, cluster.join("ben").await);
    ada.say("score", 3).await;
    ben.sees(|state| state["score"] == 3).await;
    cluster.kill(ada.server()).await;
    ben.say("score", 4).await;
    ada.sees(|state| state["score"] == 7).await;
}

#[tokio::test(start_paused = true)]
async fn state_survives_a_rolling_update_and_rollback() {
    let mut cluster = TestCluster::start::<First>("arena", 3).await;
    let mut ada = cluster.join("ada").await;
    ada.say("score", 3).await;
    for server in 0..3 {
        cluster.deploy::<Second>(server).await;
        ada.say("score", 1).await;
    }
    ada.sees(|state| *state == json!({ "score": 6, "best": 1 })).await;
    for server in 0..3 {
        cluster.deploy::<First>(server).await;
        ada.say("score", 1).await;
    }
    ada.sees(|state| *state == json!({ "score": 9 })).await;
}

#[tokio::test(start_paused = true)]
async fn partitioned_server_loses_rooms_and_later_rejoins() {
    let mut cluster = TestCluster::start::<First>("arena", 2).await;
    let mut ada = cluster.join("ada").await;
    ada.say("score", 3).await;
    ada.sees(|state| state["score"] == 3).await;
    let first = ada.server();
    cluster.cut(first, Duration::from_secs(5)).await;
    // Wait for the lease to expire: messages sent to the isolated server before then are lost.
    tokio::time::sleep(Duration::from_secs(3)).await;
    ada.say("score", 4).await;
    ada.sees(|state| state["score"] == 7).await;
    assert_ne!(ada.server(), first);
    tokio::time::sleep(Duration::from_secs(3)).await;
    cluster.kill(ada.server()).await;
    ada.say("score", 5).await;
    ada.sees(|state| state["score"] == 12).await;
    assert_eq!(ada.server(), first);
}

#[tokio::test(start_paused = true)]
async fn server_keeps_its_rooms_after_a_short_pause_but_not_a_long_one() {
    let mut cluster = TestCluster::start::<First>("arena", 2).await;
    let mut ada = cluster.join("ada").await;
    ada.say("score", 3).await;
    ada.sees(|state| state["score"] == 3).await;
    let first = ada.server();
    for (pause, stays) in [(Duration::from_millis(300), true), (Duration::from_secs(5), false)] {
        cluster.pause(first, pause).await;
        ada.say("score", 1).await;
        let score = if stays { 4 } else { 5 };
        ada.sees(|state| state["score"] == score).await;
        assert_eq!(ada.server() == first, stays);
        tokio::time::sleep(Duration::from_secs(6)).await;
        ada.sees(|state| state["score"] == score).await;
    }
}

/// A room that records the largest time step (`dt`) of any tick.
#[derive(Default, Serialize, Deserialize)]
struct Race {
    ticks: u32,
    longest: f32,
}

impl Room for Race {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(20);

    fn on_tick(&mut self, _: &mut RoomContext, dt: f32) {
        self.ticks += 1;
        self.longest = self.longest.max(dt);
    }
}

#[tokio::test(start_paused = true)]
async fn tick_delta_excludes_the_time_the_server_was_paused() {
    let mut cluster = TestCluster::start::<Race>("race", 1).await;
    let mut ada = cluster.join("ada").await;
    ada.sees(|state| state["ticks"].as_u64() > Some(2)).await;
    cluster.pause(0, Duration::from_millis(700)).await;
    let before = ada.sees(|_| true).await["ticks"].as_u64();
    let state = ada.sees(|state| state["ticks"].as_u64() > before.map(|ticks| ticks + 3)).await;
    assert!(state["longest"].as_f64() < Some(0.2), "{state}");
}

#[tokio::test(start_paused = true)]
async fn idle_player_reconnects_when_its_room_moves_off_a_paused_server() {
    let mut cluster = TestCluster::start::<Race>("race", 2).await;
    let mut ada = cluster.join("ada").await;
    ada.sees(|state| state["ticks"].as_u64() > Some(10)).await;
    cluster.pause(ada.server(), Duration::from_secs(3)).await;
    ada.sees(|state| state["ticks"].as_u64() > Some(20)).await;
}

#[test]
fn restored_test_room_keeps_the_fields_of_a_newer_release_as_a_server_does() {
    let newer = TestRoom::<Second>::from_saved(json!({ "score": 4, "best": 3 })).saved();
    let rolled_back = TestRoom::<First>::from_saved(newer).saved();
    assert_eq!(TestRoom::<Second>::from_saved(rolled_back).best, 3);
}

#[derive(Default, Serialize, Deserialize)]
struct Hands(BTreeMap<PlayerId, u32>);

impl Room for Hands {
    type Input = Input;

    fn on_input(&mut self, _: &mut RoomContext, player: &Player, Input::Score(card): Input) -> Result<(), RoomError> {
        self.0.insert(player.id().clone(), card);
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        self.0.len()
    }

    fn view_for(&self, player: &PlayerId) -> impl Serialize {
        self.0.get(player)
    }
}

#[tokio::test(start_paused = true)]
async fn player_of_a_cluster_sees_its_private_view() {
    let cluster = TestCluster::start::<Hands>("cards", 1).await;
    let (mut ada, mut ben) = (cluster.join("ada").await, cluster.join("ben").await);
    ada.say("score", 7).await;
    ben.say("score", 2).await;
    assert_eq!(ada.sees_alone(Value::is_number).await, 7);
    assert_eq!(ben.sees_alone(Value::is_number).await, 2);
}
