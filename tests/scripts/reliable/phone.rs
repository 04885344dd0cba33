//! A player on the Rust client, whose line to the cluster can break or fall silent.

use std::{collections::BTreeSet, time::Duration};

use roomraft::client::{Client, ClientConfig, Event, JoinOptions};
use serde_json::{Value, json};
use test_support::{balancer::Balancer, wait::DEADLINE};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::watch,
};
use tokio_util::task::AbortOnDropHandle;

use crate::fixture::Guest;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Line {
    Up,
    /// Both ends learn of it, and new connections fail.
    Broken,
    /// Nothing passes. The client learns of it when the line is up again, and the server never does.
    Silent,
}

pub(super) struct Phone {
    pub(super) guest: Guest,
    line: watch::Sender<Line>,
    /// The ids of all messages so far.
    known: BTreeSet<String>,
    _carrying: (Balancer, AbortOnDropHandle<()>),
}

impl Phone {
    pub(super) async fn join(gateways: Vec<String>, room_type: &str, key: &str) -> Self {
        let balancer = Balancer::start(gateways).await;
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let (line, watched) = watch::channel(Line::Up);
        let server = balancer.address.clone();
        let carrying = AbortOnDropHandle::new(tokio::spawn(async move {
            while let Ok((phone, _)) = listener.accept().await {
                if *watched.borrow() == Line::Up {
                    tokio::spawn(carry(phone, server.clone(), watched.clone()));
                }
            }
        }));
        let backoff_max = Duration::from_millis(100);
        let config = ClientConfig { call_timeout: DEADLINE, backoff_max, ..ClientConfig::default() };
        let (client, events) = Client::connect([address], config).await.expect("a connection");
        let options = JoinOptions::named(room_type.parse().expect("a type"), key).player_data(json!({ "name": "Ada" }));
        let seat = client.join(options).await.expect("a seat");
        Self { guest: Guest { client, events, seat }, line, known: BTreeSet::new(), _carrying: (balancer, carrying) }
    }

    pub(super) fn id(&self) -> &str {
        self.guest.seat.player_id.as_str()
    }

    pub(super) fn line(&self) -> Line {
        *self.line.borrow()
    }

    pub(super) fn set_line(&self, line: Line) {
        self.line.send_replace(line);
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

async fn carry(mut phone: TcpStream, server: String, mut line: watch::Receiver<Line>) {
    let Ok(mut server) = TcpStream::connect(server).await else { return };
    tokio::select! {
        biased;
        _ = line.wait_for(|line| *line != Line::Up) => {}
        _ = copy_bidirectional(&mut phone, &mut server) => return,
    }
    if *line.borrow() == Line::Silent {
        drop(line.wait_for(|line| *line != Line::Silent).await);
        drop(phone);
        // Only the end of the test closes the server's side.
        drop(line.wait_for(|_| false).await);
    }
}
