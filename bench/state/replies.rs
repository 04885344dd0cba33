//! Measures reply latency in a room of fifty players with per-player views.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bench_support::figures::{Figure, median};
use roomraft::{
    adapter::MemoryAdapter,
    game::hosted,
    prelude::*,
    room::{Connection, JoinRequest, JoinTarget, Outgoing, SendQueue},
};

const PLAYERS: u32 = 50;
const REPLIES: usize = 100;

#[derive(Deserialize)]
enum Input {
    Ask,
}

/// The room under test. If `OWN` is true, each player has a private view; otherwise all players share one view.
#[derive(Default, Serialize, Deserialize)]
struct Field<const OWN: bool> {
    places: BTreeMap<PlayerId, (f32, f32)>,
}

impl<const OWN: bool> Room for Field<OWN> {
    type Input = Input;

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.places.insert(player.id().clone(), (0.5, 1.5));
        Ok(())
    }

    fn on_input(&mut self, _: &mut RoomContext, player: &Player, _: Input) -> Result<(), RoomError> {
        player.send("reply", &());
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        (!OWN).then_some(&self.places)
    }

    fn view_for(&self, _: &PlayerId) -> impl Serialize {
        OWN.then_some(&self.places)
    }
}

/// Measures reply latency with per-player views. The baseline is a room with one shared view.
pub fn measure(turns: usize) -> Figure {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let (own, shared): (Vec<f64>, Vec<f64>) =
        (0..turns).map(|_| (runtime.block_on(reply_us::<true>()), runtime.block_on(reply_us::<false>()))).unzip();
    let case = "a reply to one of 50 players with `view_for`".to_owned();
    Figure { case, ours: median(&own), peer: Some(median(&shared)), unit: "µs" }
}

async fn reply_us<const OWN: bool>() -> f64 {
    let manager = DistributedRoomManager::new(Arc::new(MemoryAdapter::default()), ManagerOptions::default());
    let config = RoomConfig::new().max_players(PLAYERS).patch_rate(1);
    manager.define("field", config, hosted::<Field<OWN>>).expect("a valid type");
    manager.start().await.expect("it is in memory");
    let mut players = Vec::new();
    for number in 0..PLAYERS {
        let (id, (connection, queue)) = (PlayerId::new(format!("p{number}")).expect("an id"), Connection::new(1024));
        let target = JoinTarget::Type {
            room_type: "field".parse().expect("a valid type"),
            options: Value::Null,
            metadata: Metadata::default(),
        };
        manager.join(JoinRequest::new(target, id.clone(), connection)).await.expect("a seat");
        players.push((id, queue));
    }
    let (id, queue) = &mut players[0];
    let mut times = Vec::new();
    for _ in 0..REPLIES {
        tokio::time::sleep(Duration::from_millis(10)).await;
        let began = Instant::now();
        manager.handle_message(id, "ask", Value::Null).await.expect("it has a seat");
        reply(queue).await;
        times.push(began.elapsed().as_secs_f64() * 1e6);
    }
    manager.stop(false).await.expect("it is in memory");
    median(&times)
}

async fn reply(queue: &mut SendQueue) {
    while !matches!(queue.recv().await.expect("connected"), Outgoing::Text(text) if text.contains(r#""reply""#)) {}
}
