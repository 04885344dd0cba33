//! A map keeps its order wherever its room goes.

use std::{sync::Arc, time::Duration};

use roomraft::{adapter::Consistency, model::RoomRegistration, prelude::*};
use test_support::{ordered_map::OrderedMap, player::Player as Client, wait::until};

use crate::{
    backends::on_every_backend,
    cluster::{address, builder, built, relay},
};

/// `Extra` has the fields that a release adds. `VERSION` is its state version.
#[derive(Default, Serialize, Deserialize)]
struct Table<Extra, const VERSION: u32> {
    turns: OrderedMap<String, u32>,
    #[serde(flatten)]
    extra: Extra,
}

#[derive(Default, Serialize, Deserialize)]
struct Nothing {}

#[derive(Default, Serialize, Deserialize)]
struct Stakes {
    #[serde(default)]
    stakes: u32,
}

impl<Extra, const VERSION: u32> Room for Table<Extra, VERSION>
where
    Extra: Default + Serialize + serde::de::DeserializeOwned + Send + 'static,
{
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().state_version(VERSION).reconnect_grace(Duration::ZERO);
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);

    fn on_create(&mut self, _: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.turns = OrderedMap(["amy", "zoe", "bob"].map(|name| (name.to_owned(), 0)).into());
        Ok(())
    }

    /// Changes nothing but the order.
    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.turns.0.rotate_left(1);
        player.send("turns", &self.turns.0.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(" "));
        Ok(())
    }

    fn upgrade(_: u32, mut state: Value) -> Result<Value, RoomError> {
        state["stakes"] = json!(5);
        Ok(state)
    }
}

async fn start<R: Room>(adapter: Arc<dyn DistributedAdapter>) -> Server {
    let options = ManagerOptions::default();
    let server =
        built(builder(MemoryAdapter::default(), "unused").adapter(adapter).distributed(options).relay(relay())).await;
    server.named::<R>("table").expect("a valid type");
    server.start().await.expect("the backend is there");
    server
}

async fn next_turns(server: &Server) -> (Client, Value) {
    let client = Client::connect(&address(server)).await.expect("connected");
    let (mut client, _) = client.join_with(json!({ "roomType": "table", "roomKey": "1" })).await.expect("a seat");
    let turns = client.heard("turns").await.expect("the room greets");
    (client, turns)
}

on_every_backend!(order_survives_moves_sleep_and_stops);
async fn order_survives_moves_sleep_and_stops([first, second]: [Arc<dyn DistributedAdapter>; 2]) {
    let (a, b) =
        tokio::join!(Box::pin(start::<Table<Nothing, 1>>(first)), Box::pin(start::<Table<Nothing, 1>>(second)));
    let (mut ada, turns) = next_turns(&a).await;
    assert_eq!(turns, "zoe bob amy");

    let id = RoomId::named("table", "1").expect("a valid key");
    let (from, to) = if a.manager().room(&id).is_some() { (&a, &b) } else { (&b, &a) };
    from.manager().migrate_room(&id, &to.manager().options().server_id).await.expect("a move");
    let (mut ben, turns) = next_turns(to).await;
    assert_eq!(turns, "bob amy zoe");

    for player in [&mut ada, &mut ben] {
        player.call("LeaveRoom", json!({})).await.expect("it leaves");
    }
    until("its sleep", async || {
        let record = a.manager().adapter().room(&id, Consistency::Linearizable).await.expect("a backend");
        record.filter(RoomRegistration::is_asleep).ok_or("awake")
    })
    .await;
    assert_eq!(next_turns(&a).await.1, "amy zoe bob");

    a.stop(false).await.expect("stopped");
    assert_eq!(next_turns(&b).await.1, "zoe bob amy");
}

#[tokio::test]
async fn order_survives_releases_that_add_upgrade_or_remove_a_field() {
    async fn turns_in<R: Room>(memory: &MemoryAdapter) -> Value {
        let server = start::<R>(Arc::new(memory.sibling())).await;
        let (_, turns) = next_turns(&server).await;
        server.stop(true).await.expect("stopped");
        turns
    }
    let memory = MemoryAdapter::default();
    assert_eq!(turns_in::<Table<Nothing, 1>>(&memory).await, "zoe bob amy");
    assert_eq!(turns_in::<Table<Stakes, 1>>(&memory).await, "bob amy zoe");
    assert_eq!(turns_in::<Table<Stakes, 2>>(&memory).await, "amy zoe bob");
    assert_eq!(turns_in::<Table<Nothing, 2>>(&memory).await, "zoe bob amy");
}
