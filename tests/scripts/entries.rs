//! What a script gets from those who enter and play: spectators' data, and the order of keys.

use serde_json::json;
use test_support::player::Player;

use crate::fixture::{Guest, in_memory, new_room};

#[tokio::test]
async fn spectator_passes_check_join() {
    let script = "export default {
      settings: { spectators: 2 },
      checkJoin(room, { watching, data }) {
        if (watching && data.name !== 'friend') room.refuse(`only ${room.players.length} may play`)
      },
    }";
    let cluster = in_memory(script, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let refusal = Guest::try_join(&cluster, "stranger", ada.room().spectate()).await.map(drop).expect_err("a refusal");
    assert!(refusal.contains("only 1 may play"), "{refusal}");
    Guest::join(&cluster, "friend", ada.room().spectate()).await;
}

#[tokio::test]
async fn options_and_inputs_keep_the_order_of_their_keys_and_their_numbers() {
    let script = "export default {
      onCreate(room, options) { room.state.options = JSON.stringify(options) },
      inputs: { echo: (room, player, data) => room.send(player.id, 'echo', [room.state.options, JSON.stringify(data), data.z]) },
    }";
    let cluster = in_memory(script, "").await;
    let sent = r#"{"z":1000000000000000000,"a":[{"y":1,"x":2}]}"#;
    for private in [true, false] {
        let mut ada = Player::connect(&cluster.any().gateway).await.expect("connected");
        let join = format!(r#"[0,1,"JoinRoom",{{"roomType":"game","private":{private},"options":{sent}}}]"#);
        ada.send_text(&join).await.expect("connected");
        ada.send_text(&format!(r#"[3,"RoomMessage",{{"type":"echo","data":{sent}}}]"#)).await.expect("connected");
        let echo = ada.heard("echo").await.expect("an answer");
        assert_eq!([&echo[0], &echo[1]], [&json!(sent); 2]);
        assert_eq!(echo[2].as_f64(), Some(1e18));
    }
}

#[tokio::test]
async fn player_data_and_steps_keep_the_order_of_their_keys() {
    let script = "export default {
      settings: { tickRate: 30, steps: true },
      onStep: (room, player, input) => room.send(player.id, 'echo', [player.data, input].map((it) => JSON.stringify(it))),
    }";
    let cluster = in_memory(script, "").await;
    let sent = r#"{"z":1,"a":[{"y":1,"x":2}]}"#;
    let mut ada = Player::connect(&cluster.any().gateway).await.expect("connected");
    ada.send_text(&format!(r#"[0,1,"JoinRoom",{{"roomType":"game","playerData":{sent}}}]"#)).await.expect("connected");
    for step in [format!("[8,1,{sent}]"), "[8,2]".to_owned()] {
        ada.send_text(&step).await.expect("connected");
        assert_eq!(ada.heard("echo").await.expect("an answer"), json!([sent, sent]));
    }
}
