//! Sends unusual inputs through one server to a room or queue on another. Each input must either be rejected as invalid
//! or arrive unchanged.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::join_all;
use proptest::{
    collection::{btree_map, vec},
    prelude::*,
    strategy::ValueTree,
    test_runner::TestRunner,
};
use roomraft::{
    adapter::{DistributedAdapter, MemoryAdapter},
    matchmaking::Queue,
    room::{self, ManagerOptions, RoomConfig, RoomContext, RoomError, RoomHooks},
    server::Server,
};
use serde_json::{Value, json};
use test_support::{
    player::{CallError, Player},
    queues::Seeker,
};

use crate::{
    backends::on_every_backend,
    cluster::{address, builder, relay},
};

/// How many inputs of each kind are tried at the same time.
const AT_ONCE: usize = 24;

/// Echoes the room's options, metadata, player data and messages to the player.
#[derive(Default)]
struct Echo(Value);

#[async_trait]
impl RoomHooks for Echo {
    async fn on_create(&mut self, _: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        self.0 = options;
        Ok(())
    }

    async fn on_join(&mut self, ctx: &mut RoomContext, player: &room::Player) -> Result<(), RoomError> {
        // As text, large integers stay numbers.
        let got = json!({ "options": self.0, "metadata": ctx.metadata(), "playerData": player.data() });
        player.send("got", &serde_json::value::to_raw_value(&got)?);
        Ok(())
    }

    async fn on_message(
        &mut self,
        _: &mut RoomContext,
        player: &room::Player,
        kind: &str,
        data: Value,
    ) -> Result<(), RoomError> {
        player.send("got", &serde_json::value::to_raw_value(&json!({ "type": kind, "data": data }))?);
        Ok(())
    }
}

/// Strings of characters that are special in parsers, keys or addresses.
fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        20 => r#"(wss?://|/|/|\\|"|\x00|\n|\{|\}|%|\*|:|=|\$|é|😀| |a|1){0,4}"#,
        1 => r"\$(match|private|serde_json::private::RawValue)",
    ]
}

fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        text().prop_map(Value::from),
        (55..62_usize).prop_map(|depth| (0..depth).fold(json!(1), |inner, _| json!([inner]))),
    ];
    leaf.prop_recursive(2, 6, 2, |inner| prop_oneof![vec(inner.clone(), 0..3).prop_map(Value::from), object(inner)])
}

fn object(values: impl Strategy<Value = Value>) -> impl Strategy<Value = Value> {
    btree_map(text(), values, 0..3).prop_map(|fields| json!(fields))
}

fn round_trips() -> impl Strategy<Value = Value> {
    object(prop_oneof![Just(-0.0), Just(60_000.0), Just(5e-324), 0.0..100.0].prop_map(Value::from))
}

fn ticket() -> impl Strategy<Value = Value> {
    (-1e9..1e9, prop::option::of(text()), round_trips(), object(value())).prop_map(|(skill, region, trips, attributes)| {
        json!({ "queue": "alone", "skill": skill, "region": region, "roundTrips": trips, "attributes": attributes })
    })
}

/// Generates a join's payload, the player's round trips and a message.
fn visit() -> impl Strategy<Value = (Value, Value, Value)> {
    let join = (value(), object(value()), value())
        .prop_map(|(options, metadata, data)| json!({ "options": options, "metadata": metadata, "playerData": data }));
    (join, round_trips(), (text(), value()).prop_map(|(kind, data)| json!({ "type": kind, "data": data })))
}

/// Generates one batch of inputs with a random seed.
fn generated<S: Strategy>(strategy: &S) -> Vec<S::Value> {
    let mut runner = TestRunner::default();
    (0..AT_ONCE).map(|_| strategy.new_tree(&mut runner).expect("a value").current()).collect()
}

/// Returns the call's result, or `None` if the gateway rejected the input as invalid. Panics on any other error.
fn accepted<T>(outcome: Result<T, CallError>, input: &Value) -> Option<T> {
    outcome.inspect_err(|error| assert_eq!(error.code(), "INVALID_REQUEST", "{input}: {error:?}")).ok()
}

async fn match_alone(gateway: &Server, ticket: Value) -> Option<()> {
    let mut seeker = accepted(Seeker::enter(&address(gateway), None, ticket.clone()).await, &ticket)?;
    let room_id = seeker.matched().await["roomId"].take();
    let mut room = seeker.player.call("GetRoomInfo", json!({ "roomId": room_id })).await.expect("the match");
    let label = room["metadata"].as_object_mut().and_then(|metadata| metadata.remove("$match")).expect("a label");
    assert_eq!([&room["metadata"], &label["attributes"]], [&ticket["attributes"]; 2]);
    Some(())
}

async fn visit_room(gateway: &Server, (sent, round_trips, message): (Value, Value, Value)) -> Option<()> {
    let mut input = sent.clone();
    (input["roomType"], input["private"], input["roundTrips"]) = ("remote".into(), true.into(), round_trips);
    let player = Player::connect(&address(gateway)).await.expect("connected");
    let (mut player, _) = accepted(player.join_with(input.clone()).await, &input)?;
    assert_eq!(player.heard("got").await.expect("a greeting"), sent);
    player.say(message["type"].as_str()?, message["data"].clone()).await.expect("connected");
    let answer = player.message("RoomMessage").await.expect("an answer");
    assert!(answer["type"] == "$error" || answer["data"] == message, "{message}: {answer}");
    Some(())
}

on_every_backend!(accepted_input_is_forwarded_unchanged);
async fn accepted_input_is_forwarded_unchanged([first, second]: [Arc<dyn DistributedAdapter>; 2]) {
    let start = async |adapter, name: &str| {
        // Use a large capacity, because a match that nobody joins keeps its room for a minute.
        let options =
            ManagerOptions { server_id: name.parse().expect("a name"), capacity: 100_000, ..ManagerOptions::default() };
        let builder = builder(MemoryAdapter::default(), name).adapter(adapter).distributed(options).relay(relay());
        let server = builder.build().await.expect("a free port");
        for room_type in ["match"].into_iter().chain((name == "b").then_some("remote")) {
            server.define(room_type, RoomConfig::default(), Echo::default).expect("a valid type");
        }
        server.queue("alone", Queue::new("match").players(1)).expect("a valid queue");
        server.start().await.expect("the backend is there");
        server
    };
    let (a, b) = tokio::join!(Box::pin(start(first, "a")), Box::pin(start(second, "b")));
    // This linearizable read ensures that `a` knows about `b`.
    a.manager().servers().await.expect("the backend is there");

    let cases = std::env::var("PROPTEST_CASES").map_or(100, |cases| cases.parse().expect("a number"));
    let (mut tickets, mut visits) = (0, 0);
    for _ in 0..usize::div_ceil(cases, AT_ONCE) {
        let entering = generated(&ticket()).into_iter().zip([&a, &b].into_iter().cycle());
        tickets +=
            join_all(entering.map(|(ticket, gateway)| match_alone(gateway, ticket))).await.iter().flatten().count();
        visits +=
            join_all(generated(&visit()).into_iter().map(|sent| visit_room(&a, sent))).await.iter().flatten().count();
    }
    assert!(
        tickets.min(visits) > cases / 5,
        "most inputs are refused: {tickets} tickets and {visits} joins of {cases}"
    );
}
