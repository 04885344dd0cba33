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
        Self { guest: Guest { client, events, seat }, wire, known: BTreeSet::new(), _balancer: balancer }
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

    /// Returns the ids of the messages up to `last`, with any `$missed`. Each must be new, and for this player.
    pub(super) async fn hears_until(&mut self, last: &str) -> Vec<String> {
        let mut heard = Vec::new();
        while heard.last().is_none_or(|id| id != last) {
            let is_reliable = |name: &str| name == "post" || name == "$missed";
            let event = self
                .guest
                .until(|event| matches!(event, Event::Message { message_type, .. } if is_reliable(message_type)));
            let Event::Message { message_type, data } = event.await else { unreachable!() };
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
