//! Releases of a game with guilds, and servers that run them.

use std::{sync::Arc, time::Duration};

use roomraft::{adapter::Consistency, game::hosted, model::RoomRegistration, prelude::*};
use serde::de::DeserializeOwned;
use test_support::{player::Player as Client, wait::until};

use crate::cluster::{address, builder, built, relay};

pub(super) type Adapter = Arc<dyn DistributedAdapter>;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Guild<F, const SEATS: u32 = 4> {
    notes: Vec<String>,
    #[serde(flatten)]
    fields: F,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Old {
    items: Vec<Item>,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Item {
    Sword,
}

/// A release that knows every field.
pub(super) type New = serde_json::Map<String, Value>;

impl<F: Default + Serialize + DeserializeOwned + Send + 'static, const SEATS: u32> Room for Guild<F, SEATS> {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().max_players(SEATS).reconnect_grace(Duration::ZERO);
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        player.send("view", &self.view());
        Ok(())
    }

    fn on_remote_message(&mut self, ctx: &mut RoomContext, note: &str, data: Value) {
        self.notes.push(note.to_owned());
        match note {
            "set" => self.fields = serde_json::from_value(data).expect("the release's fields"),
            "later" => ctx.set_timer("timer", Duration::from_secs(2), &()),
            _ => {}
        }
    }

    fn on_timer(&mut self, _: &mut RoomContext, name: &str, _: Value) {
        self.notes.push(name.to_owned());
    }
}

/// Fields of which [`Old`] lacks a top-level and a nested one.
pub(super) fn purchases() -> Value {
    json!({ "gems": 100, "items": [{ "kind": "Sword", "level": 7 }] })
}

pub(super) fn options(name: &str, release: u64) -> ManagerOptions {
    ManagerOptions { server_id: name.parse().expect("an id"), release, ..ManagerOptions::default() }
}

pub(super) async fn server<R: Room>(adapter: Adapter, options: ManagerOptions) -> Server {
    let builder = builder(MemoryAdapter::default(), "unused").adapter(adapter).distributed(options);
    let server = Box::pin(built(builder.relay(relay()))).await;
    server.named::<R>("guild").expect("a valid type");
    Box::pin(server.start()).await.expect("the backend is there");
    server
}

/// Starts a server without sockets, for tests on virtual time.
pub(super) async fn manager<R: Room>(memory: &MemoryAdapter, options: ManagerOptions) -> DistributedRoomManager {
    let manager = DistributedRoomManager::new(Arc::new(memory.sibling()), options);
    manager.define_named("guild", R::CONFIG, hosted::<R>).expect("a valid type");
    manager.start().await.expect("the backend is there");
    manager
}

pub(super) async fn connect(adapters: &[Adapter; 2]) {
    tokio::try_join!(adapters[0].connect(), adapters[1].connect()).expect("the backend is there");
}

pub(super) fn guild(number: usize) -> RoomId {
    RoomId::named("guild", &number.to_string()).expect("a valid key")
}

pub(super) async fn tell(manager: &DistributedRoomManager, id: &RoomId, note: &str) {
    manager.send_to_remote_room(id, note, Value::Null, None).await.expect("the message is sent");
}

/// Creates a guild with these fields, and waits until it sleeps.
pub(super) async fn found(manager: &DistributedRoomManager, id: &RoomId, fields: Value) {
    manager.send_to_remote_room(id, "set", fields, None).await.expect("the message is sent");
    saved_after(manager, id, "set").await;
}

pub(super) async fn record(manager: &DistributedRoomManager, id: &RoomId) -> RoomRegistration {
    manager.adapter().room(id, Consistency::Linearizable).await.expect("a backend").expect("a room")
}

/// Waits until the guild sleeps with this as its last note, and returns its other saved fields.
pub(super) async fn saved_after(manager: &DistributedRoomManager, id: &RoomId, note: &str) -> Value {
    until(&format!("the sleep of {id} after {note}"), async || {
        let snapshot = manager.adapter().load_snapshot(id).await.expect("a backend");
        let mut fields = snapshot.map_or(Value::Null, |snapshot| snapshot.state["state"].clone());
        let notes = fields.as_object_mut().and_then(|fields| fields.remove("notes")).unwrap_or_default();
        let is_last = notes.as_array().and_then(|notes| notes.last()).is_some_and(|last| last == note);
        if is_last && record(manager, id).await.is_asleep() { Ok(fields) } else { Err(notes) }
    })
    .await
}

pub(super) async fn join(server: &Server, id: &RoomId) -> Option<Client> {
    let client = Client::connect(&address(server)).await.expect("connected");
    Some(client.join_with(json!({ "roomId": id })).await.ok()?.0)
}
