//! Only a client that asks for `listShifts` gets patches that remove and insert the items of a shifted list, and only
//! one that asks for `motion` gets predicted numbers.

use std::collections::VecDeque;

use roomraft::{internals::Tape, prelude::*};
use tokio_tungstenite::tungstenite::Message;

use super::{
    cluster::{builder, built, relay},
    raw::Raw,
};

#[derive(Serialize, Deserialize)]
struct Chat {
    lines: VecDeque<String>,
}

impl Default for Chat {
    fn default() -> Self {
        Self { lines: (0..50).map(|number| format!("line {number}")).collect() }
    }
}

#[derive(Deserialize)]
enum Input {
    Say(String),
}

impl Chat {
    fn say(&mut self, line: String) {
        self.lines.pop_front();
        self.lines.push_back(line);
    }

    fn tape(&self) -> Tape {
        let mut tape = Tape::default();
        tape.write(self).expect("it is JSON");
        tape
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Ball {
    x: i32,
}

impl Room for Ball {
    type Input = Input;

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, _: Input) -> Result<(), RoomError> {
        self.x += 1_000;
        Ok(())
    }
}

impl Room for Chat {
    type Input = Input;

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, Input::Say(line): Input) -> Result<(), RoomError> {
        self.say(line);
        Ok(())
    }
}

/// The next compact message of this kind: 0 for a state, 1 for a patch, 5 for one with codes.
async fn compact(raw: &mut Raw, kind: u8) -> Vec<u8> {
    loop {
        if let Message::Binary(bytes) = raw.next().await.expect("a connection").expect("a message")
            && bytes[3] == kind
        {
            return bytes.to_vec();
        }
    }
}

async fn two_servers() -> Vec<Server> {
    let memory = MemoryAdapter::default();
    let mut servers = Vec::new();
    for name in ["a", "b"] {
        let server = built(builder(memory.sibling(), name).relay(relay())).await;
        server.room::<Chat>("chat").expect("a valid type");
        server.room::<Ball>("ball").expect("a valid type");
        server.start().await.expect("the backend is there");
        servers.push(server);
    }
    servers
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relay_room_announces_its_state_only_to_clients_that_ask() {
    let (servers, mut players) = (two_servers().await, Vec::new());
    for (server, asks) in [(0, false), (0, true), (1, false), (1, true)] {
        let mut raw = Raw::to(&servers[server]).await;
        let response = raw.call("JoinRoom", json!({ "roomType": "relay", "listShifts": asks })).await;
        assert!(response[2]["roomId"].is_string(), "{response}");
        assert_eq!(response[2]["state"] == true, asks, "{response}");
        assert_eq!(raw.packet().await[2]["type"], "$state");
        players.push(raw);
    }
    assert_eq!(servers[0].relayed_players() + servers[1].relayed_players(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn direct_and_relayed_players_of_one_room_each_get_the_patch_that_they_asked_for() {
    let servers = two_servers().await;
    let mut players = Vec::new();
    for (server, asks) in [(0, false), (0, true), (1, false), (1, true)] {
        let mut raw = Raw::to(&servers[server]).await;
        raw.say(json!([0, 1, "JoinRoom", { "roomType": "chat", "compactState": true, "listShifts": asks }])).await;
        compact(&mut raw, 0).await;
        players.push((raw, asks));
    }
    assert_eq!(servers[0].relayed_players() + servers[1].relayed_players(), 2);

    players[0].0.say(json!([3, "RoomMessage", { "type": "say", "data": "hello" }])).await;
    let mut chat = Chat::default();
    let old = chat.tape();
    chat.say("hello".to_owned());
    let by_position = chat.tape().compact_changes(&old, false).expect("a patch");
    let shifted = chat.tape().compact_changes_with_shifts(&old, false).expect("a patch");
    assert!(shifted.len() * 10 < by_position.len());
    for (raw, asks) in &mut players {
        assert_eq!(&compact(raw, 1).await, if *asks { &shifted } else { &by_position });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn direct_and_relayed_players_get_codes_from_their_second_patch_on_if_they_ask() {
    let servers = two_servers().await;
    let mut players: Vec<(Raw, bool)> = Vec::new();
    for (server, asks) in [(0, true), (0, false), (1, true), (1, false), (0, true)] {
        let mut raw = Raw::to(&servers[server]).await;
        let input = json!({ "roomType": "ball", "compactState": true, "listShifts": true, "motion": asks });
        raw.say(json!([0, 1, "JoinRoom", input])).await;
        compact(&mut raw, 0).await;
        players.push((raw, asks));
        let newcomer = players.len() - 1;
        players[newcomer].0.say(json!([3, "RoomMessage", { "type": "say", "data": "roll" }])).await;
        for (place, (raw, asks)) in players.iter_mut().enumerate() {
            if *asks && place != newcomer {
                assert_eq!(compact(raw, 5).await, b"$rf\x05\x00\x01\x01", "one exact prediction");
            } else {
                compact(raw, 1).await;
            }
        }
    }
    assert_eq!(servers[0].relayed_players() + servers[1].relayed_players(), 2);
}
