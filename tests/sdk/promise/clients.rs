//! Ada in the two Rust clients.

use futures_util::FutureExt;
use roomraft::client::{Client, ClientConfig, ClientError, Event, Events, JoinOptions, Lobby, Seat, SeatEvent, Status};
use serde_json::{Value, json};
use test_support::wait::{DEADLINE, until};

use super::scenario::{Actor, Input, Order, View};

pub(super) struct FrameClient {
    lobby: Lobby,
    room: JoinOptions,
    seat: Option<Seat<Value>>,
    view: View,
}

impl FrameClient {
    pub(super) fn new(address: &str, room_id: &str) -> Self {
        let lobby = Lobby::new([address]).expect("an address").timeout(DEADLINE);
        Self { lobby, room: JoinOptions::room_id(room_id.parse().expect("an id")), seat: None, view: View::default() }
    }

    fn update(&mut self) -> &Seat<Value> {
        let seat = self.seat.as_mut().expect("a join");
        for event in seat.update() {
            match event {
                SeatEvent::Message(message) => {
                    self.view.heard.push((message.message_type().to_owned(), message.data().expect("JSON")));
                }
                SeatEvent::Error(problem) => self.view.heard.push(("$error".to_owned(), json!(problem))),
                SeatEvent::Uncertain(messages) | SeatEvent::Unsent(messages) => {
                    self.view.given_back.extend(messages.iter().map(|message| message.message_type().to_owned()));
                }
                SeatEvent::Left(Some(ClientError::Removed { reason })) => self.view.reason = Some(reason),
                SeatEvent::Left(error) => panic!("the seat is lost: {error:?}"),
                _ => {}
            }
        }
        self.view.state = seat.state().cloned().unwrap_or_default();
        seat
    }
}

impl Actor for FrameClient {
    async fn obey(&mut self, order: &Order) -> Value {
        let message = |input: &Input| json!({ "type": input.name, "data": input.data });
        match order {
            Order::Leave => self.update().leave(),
            Order::Join { player_data, by_type } => {
                self.seat = Some(self.lobby.join(target(&self.room, *by_type).player_data(player_data.clone())));
                until("the join", async || (self.update().status() == Status::Playing).then_some(()).ok_or("no seat"))
                    .await;
            }
            Order::Send(input) => self.update().send(&message(input)).expect("an accepted send"),
            Order::Ask(input) => return self.update().request(&message(input)).await.expect("an answer"),
            Order::Expect(_) => {
                self.update();
                return self.view.take();
            }
            _ => unreachable!("{order:?} is not for a client"),
        }
        Value::Null
    }
}

/// It reports no uncertain sends.
pub(super) struct AsyncClient {
    client: Client,
    events: Events,
    room: JoinOptions,
    view: View,
}

impl AsyncClient {
    pub(super) async fn connect(address: &str, room_id: &str) -> Self {
        let (client, events) = connect(address).await;
        Self { client, events, room: JoinOptions::room_id(room_id.parse().expect("an id")), view: View::default() }
    }
}

impl Actor for AsyncClient {
    async fn obey(&mut self, order: &Order) -> Value {
        match order {
            Order::Join { player_data, by_type } => {
                self.client.join(target(&self.room, *by_type).player_data(player_data.clone())).await.expect("a seat");
                Value::Null
            }
            Order::Leave => {
                let client = self.client.clone();
                tokio::spawn(async move { client.leave().await });
                Value::Null
            }
            Order::Expect(_) => {
                while let Some(event) = self.events.next().now_or_never().flatten() {
                    match event {
                        Event::Message { message_type, data } if message_type == "$state" => self.view.state = data,
                        Event::Message { message_type, data } => self.view.hear(message_type, data),
                        Event::Closed { reason } => panic!("the client has closed: {reason}"),
                        _ => {}
                    }
                }
                self.view.take()
            }
            _ => obey_input(&self.client, order).await,
        }
    }
}

fn target(by_id: &JoinOptions, by_type: bool) -> JoinOptions {
    if by_type { JoinOptions::room_type("game".parse().expect("a type")).private() } else { by_id.clone() }
}

pub(super) async fn connect(address: &str) -> (Client, Events) {
    let config = ClientConfig { call_timeout: DEADLINE, ..ClientConfig::default() };
    Client::connect([address.to_owned()], config).await.expect("a connection")
}

pub(super) async fn obey_input(client: &Client, order: &Order) -> Value {
    match order {
        Order::Send(input) => client.send(&input.name, input.data.clone()).await.expect("an accepted send"),
        Order::Ask(input) => return client.request(&input.name, input.data.clone()).await.expect("an answer"),
        _ => unreachable!("{order:?} is not for a client"),
    }
    Value::Null
}
