//! A room that sets its metadata keeps the attributes that it was created with.

use roomraft::prelude::*;
use test_support::player::Player as Client;

use crate::cluster::{address, relaying};

#[derive(Default, Serialize, Deserialize)]
struct Table {}

#[derive(Deserialize)]
enum Input {
    Show(serde_json::Map<String, Value>),
}

impl Room for Table {
    type Input = Input;

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, Input::Show(shown): Input) -> Result<(), RoomError> {
        ctx.set_metadata(shown.into_iter().collect());
        player.send("metadata", &ctx.metadata());
        Ok(())
    }
}

async fn show(client: &mut Client, shown: Value) -> Value {
    client.say("show", shown).await.expect("connected");
    client.heard("metadata").await.expect("an answer")
}

#[tokio::test]
async fn set_metadata_keeps_only_the_first_attributes_also_after_a_move() {
    let [first, second, _] = relaying().await;
    first.room::<Table>("table").expect("a valid type");
    let client = Client::connect(&address(&first)).await.expect("connected");
    let (mut ada, _) =
        client.join_with(json!({ "roomType": "table", "metadata": { "mode": 1 } })).await.expect("a seat");
    assert_eq!(show(&mut ada, json!({ "title": "Friday" })).await, json!({ "mode": 1, "title": "Friday" }));

    second.room::<Table>("table").expect("a valid type");
    let room = first.manager().rooms().remove(0);
    first.manager().migrate_room(room.id(), &second.manager().options().server_id).await.expect("a move");
    assert_eq!(show(&mut ada, json!({ "map": "ice" })).await, json!({ "mode": 1, "map": "ice" }));
    assert_eq!(show(&mut ada, json!({ "mode": 2 })).await, json!({ "mode": 2 }));
}
