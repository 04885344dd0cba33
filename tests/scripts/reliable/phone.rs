//! A player on the Rust client, whose line to the cluster can break or fall silent.

use std::{collections::BTreeSet, time::Duration};

use roomraft::client::{Client, ClientConfig, Event, JoinOptions};
use serde_json::{Value, json};
use test_support::{
    balancer::Balancer,
    line::{Line, Wire},
    wait::DEADLINE,
};

use crate::fixture::Guest;

pub(super) struct Phone {
    pub(super) guest: Guest,
    wire: Wire,
    /// The ids of all messages so far.
    known: BTreeSet<String>,
    /// The numbers of the moves that the client has given back.
    pub(super) uncertain: BTreeSet<u64>,
    pub(super) rollbacks: usize,
    _balancer: Balancer,
}

impl Phone {
    pub(super) async fn join(gateways: Vec<String>, room_type: &str, key: &str) -> Self {
        let balancer = Balancer::start(gateways).await;
        let wire = Wire::to(balancer.address.clone()).await;
        let backoff_max = Duration::from_millis(100);
        let config = ClientConfig { call_timeout: DEADLINE, backoff_max, ..ClientConfig::default() };
        let (client, events) = Client::connect([wire.address.clone()], config).await.expect("a connection");
        let options = JoinOptions::named(room_type.parse().expect("a type"), key).player_data(json!({ "name": "Ada" }));
        let seat = client.join(options).await.expect("a seat");
        Self {
            guest: Guest { client, events, seat },
            wire,
            known: BTreeSet::new(),
            uncertain: BTreeSet::new(),
            rollbacks: 0,
            _balancer: balancer,
        }
    }

    pub(super) fn id(&self) -> &str {
        self.guest.seat.player_id.as_str()
    }

    pub(super) fn line(&self) -> Line {
        self.wire.line()
    }

    pub(super) fn set_line(&self, line: Line) {
        self.wire.set_line(line);
    }

    pub(super) async fn ask(&self, input: &str, data: Value) -> Value {
        self.guest.ask(input, data).await.expect(input)
    }

    pub(super) async fn post(&self) -> String {
        self.ask("post", json!({})).await.as_str().expect("an id").to_owned()
    }

    /// Reads the next event, and enters it into the books.
    pub(super) async fn next(&mut self) -> Event {
        let event = self.guest.until(|_| true).await;
        match &event {
            Event::Uncertain(messages) => {
                let moves = messages.iter().filter(|message| message.message_type() == "move");
                self.uncertain.extend(moves.map(|message| message.data::<(u64, bool)>().expect("a move").0));
            }
            Event::RolledBack => self.rollbacks += 1,
            Event::Closed { reason } => panic!("the client has given up: {reason}"),
            _ => {}
        }
        event
    }

    /// Returns the ids of the messages up to `last`, with any `$missed`. Each must be new, and for this player.
    pub(super) async fn hears_until(&mut self, last: &str) -> Vec<String> {
        let mut heard = Vec::new();
        while heard.last().is_none_or(|id| id != last) {
            let Event::Message { message_type, data } = self.next().await else { continue };
            assert_ne!(message_type, "$left", "{data} before {last}, after {heard:?}");
            if message_type != "post" && message_type != "$missed" {
                continue;
            }
            let Some(id) = data["id"].as_str() else {
                heard.push(message_type);
                continue;
            };
            let is_receiver = data["except"] != self.id() && data.get("to").is_none_or(|to| to == self.id());
            assert!(is_receiver && data["isRefused"] != true, "{id} is for others");
            assert!(self.known.insert(id.to_owned()), "{id} has come twice");
            heard.push(id.to_owned());
        }
        heard
    }
}
