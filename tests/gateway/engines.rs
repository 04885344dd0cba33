//! JSON as browsers and game engines write it.

use std::collections::BTreeMap;

use roomraft::{
    game::{Room, Step},
    gateway::{Authenticator, SignedTokens},
    internals::Packet,
    room::{Player, RoomConfig, RoomContext, RoomError},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use test_support::{tokens::signed_with_secret, wait::DEADLINE};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

use super::{
    cluster::alone,
    raw::{Raw, code},
    requests::announced,
};

/// Returns each step and each input to its sender, as it has read them.
#[derive(Default, Serialize, Deserialize)]
struct Mirror {}

#[derive(Serialize, Deserialize)]
enum Input {
    Stock { bags: BTreeMap<u8, Vec<BTreeMap<i32, u32>>>, versions: BTreeMap<String, u8> },
}

impl Room for Mirror {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(100);
    const STEPS: bool = true;

    fn on_input(&mut self, _: &mut RoomContext, player: &Player, input: Input) -> Result<(), RoomError> {
        player.send("read", &input);
        Ok(())
    }

    fn on_step(&mut self, _: &mut RoomContext, player: &Player, step: Step) -> Result<(), RoomError> {
        player.send("read", &step.read::<u32>()?);
        Ok(())
    }
}

/// Sends each text to one [`Mirror`], and returns what that has read, or the error.
async fn mirrored(texts: &[&str]) -> Vec<Value> {
    let server = alone().await;
    server.room::<Mirror>("mirror").expect("a valid type");
    announced(&server, "mirror").await;
    let (mut raw, mut answers) = (Raw::to(&server).await, Vec::new());
    raw.call("JoinRoom", json!({ "roomType": "mirror" })).await;
    for text in texts {
        raw.send(Message::text(*text)).await;
        answers.push(answer(&mut raw).await);
    }
    answers
}

async fn answer(raw: &mut Raw) -> Value {
    let answer = async {
        loop {
            let mut packet = raw.packet().await;
            if matches!(packet[2]["type"].as_str(), Some("read" | "$error")) {
                return packet[2]["data"].take();
            }
        }
    };
    timeout(DEADLINE, answer).await.expect("the room answers")
}

async fn reply(text: &str) -> Value {
    let server = alone().await;
    let mut raw = Raw::to(&server).await;
    raw.send(Message::text(text)).await;
    raw.packet().await
}

#[test]
fn lone_surrogate_decodes_as_replacement_character() {
    let text = br#"[3,"chat",["Ada \ud83d", "\uDE00\ud83d\ud83d\ude00", "\\ud83d", {"\ud83d\n":1}]]"#;
    let data = json!(["Ada \u{fffd}", "\u{fffd}\u{fffd}😀", "\\ud83d", { "\u{fffd}\n": 1 }]);
    assert_eq!(Packet::decode(text), Ok(Packet::Message { name: "chat".to_owned(), data }));
}

#[tokio::test]
async fn requests_tolerate_game_engine_json_quirks() {
    for text in [
        "\u{feff}[0,1,\"ListRooms\",{}]",
        "[0,1,\"ListRooms\",{}]\n\0\0",
        r#"[0.0,1.0,"ListRooms",{"limit":1.0,"offset":-0.0}]"#,
        r#"[0,1,"ListRooms",[]]"#,
        r#"[0,1,"ListRooms",{"metadata":[],"limit":[],"hasSpace":null}]"#,
        r#"[0,1,"JoinRoom",{"roomType":"relay","playerData":{"name":"Ada \ud83d"}}]"#,
        r#"[0,1,"JoinRoom",{"roomType":"relay","private":null,"watch":[],"place":null,"roundTrips":[],"query":{"metadata":[]}}]"#,
    ] {
        let reply = reply(text).await;
        assert_eq!(reply[0], 1, "{text}: {reply}");
    }
}

#[tokio::test]
async fn steps_tolerate_game_engine_json_quirks() {
    let long = r#"[3,"RoomMessage",{"type":"$step","data":[5.0,50.0]}]"#;
    let texts = ["[8,1.0,10.0]", "[8,2.0]", "[8.0,3.0,30,[],null,2.0]", "\u{feff}[ 8 , 4, 40]\0", long];
    assert_eq!(mirrored(&texts).await, [10, 10, 30, 40, 50]);
    assert!(mirrored(&["[8,1.5,10]"]).await[0]["message"].is_string());
}

#[tokio::test]
async fn float_keys_become_integers_only_where_those_are_expected() {
    let stock = |suffix: &str| {
        let bag = json!([{ format!("-3{suffix}"): 1, "4": 2 }, { format!("5{suffix}"): 3 }]);
        let bags: Value = (0..40).map(|number| (format!("{number}{suffix}"), bag.clone())).collect();
        json!({ "bags": bags, "versions": { "1.0": 1 } })
    };
    let texts =
        [".0", ".5"].map(|suffix| json!([3, "RoomMessage", { "type": "stock", "data": stock(suffix) }]).to_string());
    let answers = mirrored(&[&texts[0], &texts[1]]).await;
    assert_eq!(answers[0], json!({ "Stock": stock("") }));
    assert!(answers[1]["message"].to_string().contains("bags"), "{}", answers[1]);
}

#[tokio::test]
async fn null_field_does_not_shadow_its_alias() {
    let server = alone().await;
    let input = json!({ "roomType": null, "type": "relay", "query": null, "metadata": { "level": 3.0 } });
    let mut host = Raw::to(&server).await;
    let joined = host.call("JoinRoom", input).await;
    let listed = Raw::to(&server).await.call("ListRooms", json!({ "metadata": { "level": 3 } })).await;
    assert_eq!(listed[2]["rooms"][0]["roomId"], joined[2]["roomId"].as_str().expect("a room"));
}

#[tokio::test]
async fn invalid_request_error_names_the_field() {
    for (name, input, field) in [
        ("ListRooms", json!({ "limit": 1.5 }), "limit"),
        ("ListRooms", json!({ "limit": 1e17 }), "limit"),
        ("ListRooms", json!({ "roomType": 7 }), "roomType"),
        ("JoinRoom", json!({ "roomType": "relay", "metadata": [1] }), "metadata"),
        ("JoinRoom", json!({ "roomType": "relay", "place": { "region": 1 } }), "place.region"),
        ("JoinRoom", json!({ "roomId": "x".repeat(129) }), "roomId"),
        ("ReconnectRoom", json!({ "sessionToken": null }), "sessionToken"),
    ] {
        let reply = reply(&json!([0, 1, name, input]).to_string()).await;
        assert_eq!(code(&reply), "INVALID_REQUEST");
        assert!(reply[3].to_string().contains(field), "{reply}");
    }
}

#[tokio::test]
async fn malformed_json_gets_an_error_response() {
    for text in [r#"[0,1,"JoinRoom",{"playerData":NaN}]"#, "\u{feff}[0.0,1,\"Join", "[0,1,\"ListRooms\",{}]\0x"] {
        assert_eq!(code(&reply(text).await), "INVALID_REQUEST", "{text}");
    }
    assert_eq!(reply(r#"[3,"RoomMessage",{"type":"move","data":inf}]"#).await[2]["type"], "$error");
}

#[tokio::test]
async fn token_may_contain_lone_surrogates_except_in_its_subject() {
    const SECRET: &str = "a secret of the game's own accounts";
    let login = async |claims: &str| {
        let token = signed_with_secret(SECRET, claims);
        SignedTokens::from_secret(SECRET).expect("a key").authenticate(&token).await
    };
    let user = login(r#"{"sub":"ada","exp":99999999999.0,"name":"Ada \ud83d"}"#).await.expect("a login");
    assert_eq!(user.profile["name"], "Ada \u{fffd}");
    assert!(login(r#"{"sub":"ada\ud83d","exp":99999999999}"#).await.is_err());
}
