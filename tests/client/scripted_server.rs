//! The asynchronous client against scripted mock servers.

use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use roomraft::{
    client::{Client, ClientConfig, ClientError, Event, Events, JoinOptions},
    model::{RoomId, RoomType},
    protocol::{ErrorCode, ListRoomsInput},
};
use serde_json::{Value, json};
use tokio::{
    io::AsyncWriteExt,
    net::{TcpListener, TcpStream},
    time::{sleep, timeout},
};
use tokio_tungstenite::{WebSocketStream, accept_async, tungstenite::Message};

const DEADLINE: Duration = Duration::from_secs(20);

/// A mock server that the test drives packet by packet.
struct Scripted {
    listener: TcpListener,
    address: String,
}

impl Scripted {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("an address").to_string();
        Self { listener, address }
    }

    async fn accept(&self) -> Connection {
        let (stream, _) = timeout(DEADLINE, self.listener.accept()).await.expect("in time").expect("a connection");
        Connection(accept_async(stream).await.expect("a handshake"))
    }
}

struct Connection(WebSocketStream<TcpStream>);

impl Connection {
    /// Receives the next packet from the client.
    async fn heard(&mut self) -> Value {
        loop {
            let message = timeout(DEADLINE, self.0.next()).await.expect("in time").expect("open").expect("a message");
            if let Message::Text(text) = message {
                return serde_json::from_str(&text).expect("JSON");
            }
        }
    }

    /// Expects a call to `name` next, and returns its id and input.
    async fn called(&mut self, name: &str) -> (Value, Value) {
        let packet = self.heard().await;
        assert_eq!((&packet[0], &packet[2]), (&json!(0), &json!(name)));
        (packet[1].clone(), packet[3].clone())
    }

    async fn say(&mut self, packet: Value) {
        self.0.send(Message::text(packet.to_string())).await.expect("sent");
    }

    /// Responds to one call and returns its input.
    async fn answer(&mut self, name: &str, output: Value) -> Value {
        let (id, input) = self.called(name).await;
        self.say(json!([1, id, output])).await;
        input
    }

    async fn refuse(&mut self, name: &str, code: &str) {
        let (id, _) = self.called(name).await;
        self.say(json!([2, id, code, "as the test says"])).await;
    }

    async fn seat(&mut self, name: &str) -> Value {
        let mut input =
            self.answer(name, json!({ "roomId": "arena-1", "playerId": "p1", "sessionToken": "token" })).await;
        let attempt = input.as_object_mut().and_then(|input| input.remove("attempt"));
        assert!(attempt.is_some_and(|attempt| attempt[1].is_u64()), "each call for a seat has a number");
        input
    }
}

async fn client(addresses: &[&Scripted]) -> (Client, Events) {
    let config = ClientConfig {
        backoff_min: Duration::from_millis(1),
        backoff_max: Duration::from_millis(20),
        ..ClientConfig::default()
    };
    let addresses: Vec<_> = addresses.iter().map(|server| server.address.clone()).collect();
    Client::connect(addresses, config).await.expect("connected")
}

/// Connects a client to the first server and returns both ends.
async fn connect(servers: &[&Scripted]) -> ((Client, Events), Connection) {
    tokio::join!(client(servers), servers[0].accept())
}

async fn event(events: &mut Events) -> Event {
    timeout(DEADLINE, events.next()).await.expect("in time").expect("an event")
}

fn arena() -> JoinOptions {
    JoinOptions::room_type(RoomType::new("arena").expect("a name"))
}

#[tokio::test]
async fn join_request_includes_round_trip_times_of_responsive_servers() {
    let (near, silent) = (Scripted::start().await, Scripted::start().await);
    let config = ClientConfig { measure_limit: Some(Duration::from_secs(1)), ..ClientConfig::default() };
    let addresses = [near.address.clone(), silent.address.clone()];
    let play = async {
        let mut connection = near.accept().await;
        let measured = async {
            let mut probe = near.accept().await;
            for _ in 0..3 {
                assert_eq!(probe.heard().await, json!([9]));
                probe.say(json!([9])).await;
            }
        };
        // `silent` accepts the connection but never responds.
        let (_silent, ()) = tokio::join!(silent.accept(), measured);
        connection.seat("JoinRoom").await
    };
    let joins = async {
        let (client, _events) = Client::connect(addresses, config).await.expect("connected");
        client.join(arena()).await.expect("a seat");
    };
    let (input, ()) = tokio::join!(play, joins);
    let offered = input["roundTrips"].as_object().expect("round trips");
    assert_eq!(offered.keys().collect::<Vec<_>>(), [&near.address], "{offered:?}");
    assert!(offered[&near.address].as_f64().is_some_and(|ms| ms >= 0.0));
}

#[tokio::test]
async fn redirected_join_keeps_reservation_and_data() {
    let (first, second) = (Scripted::start().await, Scripted::start().await);
    let reservation = "0000000000000000000000000000002a";
    let play = async {
        let redirect = json!({ "redirect": second.address, "roomId": "arena-1", "reservation": reservation });
        let input = first.accept().await.answer("JoinRoom", redirect).await;
        assert_eq!((&input["roomType"], &input["playerData"]), (&json!("arena"), &json!({ "hat": 3 })));
        let mut connection = second.accept().await;
        let input = connection.seat("JoinRoom").await;
        let kept = json!({ "roomType": "arena", "roomId": "arena-1", "reservation": reservation, "reservations": true,
            "addresses": true, "reasons": true, "counts": true, "returns": true, "playerData": { "hat": 3 } });
        assert_eq!(input, kept);
        connection.say(json!([3, "RoomMessage", { "type": "hello", "data": 5 }])).await;
        connection.0.send(Message::binary(vec![1, 2])).await.expect("sent");
        assert_eq!(connection.heard().await, json!([3, "RoomMessage", { "type": "move", "data": [1] }]));
    };
    let game = async {
        let (client, mut events) = client(&[&first]).await;
        assert_eq!(client.send("move", json!([1])).await, Err(ClientError::NotInRoom));
        let joined = client.join(arena().player_data(json!({ "hat": 3 }))).await.expect("joined");
        assert_eq!(joined.player_id.as_str(), "p1");
        assert_eq!(event(&mut events).await, Event::Redirected { address: second.address.clone() });
        let message = Event::Message { message_type: "hello".to_owned(), data: json!(5) };
        assert_eq!(event(&mut events).await, message);
        assert_eq!(event(&mut events).await, Event::Binary(vec![1, 2].into()));
        assert_eq!(client.join(arena()).await, Err(ClientError::AlreadyInRoom));
        client.send("move", json!([1])).await.expect("sent");
        client
    };
    tokio::join!(play, game);
}

#[tokio::test]
async fn join_outlasts_a_redirect_loop() {
    let server = Scripted::start().await;
    let play = async {
        for _ in 0..9 {
            let redirect = json!({ "redirect": server.address, "roomId": "arena-1" });
            server.accept().await.answer("JoinRoom", redirect).await;
        }
        let mut connection = server.accept().await;
        connection.seat("JoinRoom").await;
        connection
    };
    let game = async {
        let (client, _events) = client(&[&server]).await;
        client.join(arena()).await
    };
    let (_connection, joined) = tokio::join!(play, game);
    assert_eq!(joined.expect("joined").session_token, "token");
}

#[tokio::test]
async fn client_that_follows_no_redirect_fails_at_once() {
    let server = Scripted::start().await;
    let config = ClientConfig { hops_max: 0, ..ClientConfig::default() };
    let (connected, mut connection) = tokio::join!(Client::connect([server.address.clone()], config), server.accept());
    let (client, _events) = connected.expect("connected");
    let redirect = json!({ "redirect": server.address, "roomId": "arena-1" });
    let (joined, _) = tokio::join!(client.join(arena()), connection.answer("JoinRoom", redirect));
    assert_eq!(joined, Err(ClientError::TooManyRedirects { hops_max: 0 }));
}

#[test]
fn unread_states_wait_as_patches() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let show = |data, flag: &str| json!([3, "RoomMessage", { "type": "$state", "data": data, flag: true }]);
    let used = allocation_counter::measure(|| {
        runtime.block_on(async {
            let server = Scripted::start().await;
            let ((client, mut events), mut connection) = connect(&[&server]).await;
            tokio::join!(client.join(arena()), connection.seat("JoinRoom")).0.expect("a seat");
            connection.say(show(json!({ "tick": 0, "map": "x".repeat(100_000) }), "whole")).await;
            for tick in 1..500 {
                connection.say(show(json!({ "tick": tick }), "patch")).await;
            }
            // Its answer follows all states.
            tokio::join!(client.leave(), connection.answer("LeaveRoom", json!({ "success": true }))).0.expect("left");
            for tick in 0..500 {
                let Event::Message { data, .. } = event(&mut events).await else { panic!("a state") };
                assert_eq!((&data["tick"], data["map"].as_str().map(str::len)), (&json!(tick), Some(100_000)));
            }
        });
    });
    assert!(used.bytes_max < 5_000_000, "{used:?}");
}

#[tokio::test]
async fn client_stays_usable_after_a_permanent_refusal() {
    let server = Scripted::start().await;
    let play = async {
        let mut connection = server.accept().await;
        connection.refuse("JoinRoom", "NOT_FOUND").await;
        connection.refuse("ListRooms", "UNAVAILABLE").await;
        connection.answer("ListRooms", json!({ "rooms": [] })).await;
        connection.answer("LeaveRoom", json!({ "success": true })).await;
    };
    let game = async {
        let (client, _events) = client(&[&server]).await;
        let error = client.join(JoinOptions::room_id(RoomId::new("arena-9").expect("a name"))).await;
        assert!(matches!(error, Err(ClientError::Refused { code: ErrorCode::NotFound, .. })), "{error:?}");
        assert_eq!(client.list_rooms(ListRoomsInput::default()).await, Ok(Vec::new()));
        client.leave().await.expect("left");
    };
    tokio::join!(play, game);
}

#[tokio::test]
async fn client_reconnects_by_token_on_another_server() {
    let (first, second, third) = (Scripted::start().await, Scripted::start().await, Scripted::start().await);
    let (second_address, third_address) = (second.address.clone(), third.address.clone());
    let ((client, mut events), mut connection) = connect(&[&first, &second]).await;
    let (joined, _) = tokio::join!(client.join(arena()), connection.seat("JoinRoom"));
    joined.expect("joined");
    drop((connection, first));
    assert_eq!(event(&mut events).await, Event::Disconnected);
    second.accept().await.refuse("ReconnectRoom", "UNAVAILABLE").await;
    let redirect = json!({ "redirect": third_address, "roomId": "arena-1" });
    second.accept().await.answer("ReconnectRoom", redirect).await;
    let mut connection = third.accept().await;
    assert_eq!(
        connection.seat("ReconnectRoom").await,
        json!({
            "sessionToken": "token", "reservations": true, "addresses": true, "reasons": true, "counts": true,
            "remembers": true, "lastSend": 0
        })
    );
    assert_eq!(event(&mut events).await, Event::Redirected { address: third_address });
    assert_eq!(event(&mut events).await, Event::Reconnected);

    // Simulate a migration while the player is in the room.
    let moved = json!({
        "address": second_address, "roomType": "arena", "roomId": "arena-1", "sessionToken": "token"
    });
    connection.say(json!([3, "$redirect", moved])).await;
    second.accept().await.seat("ReconnectRoom").await;
    assert_eq!(event(&mut events).await, Event::Redirected { address: second_address });
    assert_eq!(event(&mut events).await, Event::Reconnected);
}

fn counted_seat(handled: u64) -> Value {
    json!({ "roomId": "arena-1", "playerId": "p1", "sessionToken": "token", "handled": handled })
}

#[tokio::test]
async fn client_repeats_what_the_room_lacks_until_its_seat_ends() {
    let server = Scripted::start().await;
    let ((client, mut events), mut connection) = connect(&[&server]).await;
    let (joined, _) = tokio::join!(client.join(arena()), connection.answer("JoinRoom", counted_seat(0)));
    joined.expect("joined");
    let packet = |number: u64| json!([3, "RoomMessage", { "type": "move", "data": number }, number]);
    for number in 1..=3 {
        client.send("move", json!(number)).await.expect("sent");
        assert_eq!(connection.heard().await, packet(number));
    }
    drop(connection);
    let mut connection = server.accept().await;
    connection.answer("ReconnectRoom", counted_seat(1)).await;
    assert_eq!([connection.heard().await, connection.heard().await], [packet(2), packet(3)]);

    drop(connection);
    let (mut connection, mut ended) = (server.accept().await, counted_seat(2));
    ended["ended"] = true.into();
    connection.answer("ReconnectRoom", ended).await;
    let left = json!({ "roomId": "arena-1", "reason": "over", "canReconnect": false });
    connection.say(json!([3, "RoomMessage", { "type": "$left", "data": left }])).await;
    while !matches!(event(&mut events).await, Event::Message { message_type, .. } if message_type == "$left") {}

    let (joined, _) = tokio::join!(client.join(arena()), connection.answer("JoinRoom", counted_seat(0)));
    joined.expect("joined");
    client.send("move", json!(1)).await.expect("sent");
    assert_eq!(connection.heard().await, packet(1), "a new seat begins anew");
}

#[tokio::test]
async fn send_on_a_broken_connection_fails_although_events_are_unread() {
    let server = Scripted::start().await;
    let config = ClientConfig { event_capacity: 1, call_timeout: Duration::from_secs(1), ..ClientConfig::default() };
    let (connected, mut connection) = tokio::join!(Client::connect([server.address.clone()], config), server.accept());
    let (client, _unread) = connected.expect("connected");
    let (joined, _) = tokio::join!(client.join(arena()), connection.seat("JoinRoom"));
    joined.expect("joined");
    for _ in 0..3 {
        connection.say(json!([3, "RoomMessage", { "type": "chat" }])).await;
    }
    drop(connection);
    let sends = async { while client.send("move", json!(1)).await.is_ok() {} };
    timeout(DEADLINE, sends).await.expect("a send fails");
}

#[tokio::test]
async fn expired_session_closes_the_client_with_a_reason() {
    let server = Scripted::start().await;
    let ((client, mut events), mut connection) = connect(&[&server]).await;
    let (joined, _) = tokio::join!(client.join(arena()), connection.seat("JoinRoom"));
    joined.expect("joined");
    drop(connection);
    server.accept().await.refuse("ReconnectRoom", "NOT_FOUND").await;
    assert_eq!(event(&mut events).await, Event::Disconnected);
    let closed = event(&mut events).await;
    assert!(
        matches!(closed, Event::Closed { reason: ClientError::Refused { code: ErrorCode::NotFound, .. } }),
        "{closed:?}"
    );
    assert_eq!(events.next().await, None);
    assert_eq!(client.leave().await, Err(ClientError::Closed));
}

#[tokio::test]
async fn removed_client_reconnects_only_if_the_server_allows_it() {
    let server = Scripted::start().await;
    let ((client, mut events), mut connection) = connect(&[&server]).await;
    let left = |goes_on: bool| {
        let data = json!({ "roomId": "arena-1", "reason": "as the test says", "canReconnect": goes_on });
        json!([3, "RoomMessage", { "type": "$left", "data": data }])
    };
    let (joined, _) = tokio::join!(client.join(arena()), connection.seat("JoinRoom"));
    joined.expect("joined");
    connection.say(left(true)).await;
    let mut connection = server.accept().await;
    assert_eq!(connection.seat("ReconnectRoom").await["sessionToken"], "token");
    assert!(matches!(event(&mut events).await, Event::Message { message_type, .. } if message_type == "$left"));
    assert_eq!(event(&mut events).await, Event::Disconnected);
    assert_eq!(event(&mut events).await, Event::Reconnected);

    connection.say(left(false)).await;
    assert!(matches!(event(&mut events).await, Event::Message { message_type, .. } if message_type == "$left"));
    assert_eq!(client.send("move", json!([1])).await, Err(ClientError::NotInRoom));
    let (joined, _) = tokio::join!(client.join(arena()), connection.seat("JoinRoom"));
    joined.expect("joined again, on the same connection");
}

#[tokio::test]
async fn auth_token_is_resent_on_reconnect() {
    let server = Scripted::start().await;
    let ((client, _events), mut connection) = connect(&[&server]).await;
    let accepted = json!({ "success": true, "user": { "name": "Ada" } });
    let (authenticated, _) = tokio::join!(client.authenticate("secret"), connection.answer("Authenticate", accepted));
    assert!(authenticated.expect("an answer").success);
    drop(connection);
    let input = server.accept().await.answer("Authenticate", json!({ "success": true })).await;
    assert_eq!(input, json!({ "token": "secret" }));
}

#[tokio::test]
async fn connect_gives_up_at_the_deadline() {
    let gone = Scripted::start().await.address;
    let config = ClientConfig { join_deadline: Duration::from_millis(50), ..ClientConfig::default() };
    let error = Client::connect([gone], config).await.expect_err("nobody is there");
    assert!(matches!(error, ClientError::DeadlinePassed { .. }), "{error:?}");
    let error = Client::connect([], ClientConfig::default()).await.expect_err("no address");
    assert_eq!(error, ClientError::NoAddresses);
}

#[tokio::test]
async fn silent_server_is_noticed_within_8_s() {
    let server = Scripted::start().await;
    let connecting = Client::connect([server.address.clone()], ClientConfig::default());
    let (connected, _unread) = tokio::join!(connecting, server.accept());
    let (_client, mut events) = connected.expect("connected");
    tokio::time::pause();
    let began = tokio::time::Instant::now();
    assert_eq!(event(&mut events).await, Event::Disconnected);
    assert!((6..=8).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
}

#[tokio::test]
async fn incoming_bytes_reset_the_silence_timeout() {
    let server = Scripted::start().await;
    let config = ClientConfig { silence_max: Duration::from_millis(200), ..ClientConfig::default() };
    let (connected, mut connection) = tokio::join!(Client::connect([server.address.clone()], config), server.accept());
    let (_client, mut events) = connected.expect("connected");
    let (head, payload) = ([0x82, 60], vec![7; 60]);
    for byte in head.iter().chain(&payload) {
        connection.0.get_mut().write_u8(*byte).await.expect("the client stays");
        sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(event(&mut events).await, Event::Binary(payload.into()));
}

#[tokio::test]
async fn connect_eventually_succeeds_on_a_slow_network() {
    let Scripted { listener, address } = Scripted::start().await;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(async {
                sleep(Duration::from_millis(300)).await;
                accept_async(stream).await.is_ok()
            });
        }
    });
    let config = ClientConfig { connect_timeout: Duration::from_millis(200), ..ClientConfig::default() };
    Client::connect([address], config).await.expect("connected");
}

#[tokio::test]
async fn rate_limited_leave_is_retried() {
    let server = Scripted::start().await;
    let ((client, _events), mut connection) = connect(&[&server]).await;
    let (left, _) = tokio::join!(client.leave(), async {
        connection.refuse("LeaveRoom", "RATE_LIMITED").await;
        connection.answer("LeaveRoom", json!({ "success": true })).await
    });
    assert_eq!(left, Ok(()));
}

#[tokio::test]
async fn shared_and_private_state_are_updated_atomically() {
    let server = Scripted::start().await;
    let ((client, mut events), mut connection) = connect(&[&server]).await;
    let (joined, _) = tokio::join!(client.join(arena()), connection.seat("JoinRoom"));
    joined.expect("a seat");
    let both = || json!([3, "$both", {}]);
    let show = |name, tick, flag: &str| json!([3, "RoomMessage", { "type": name, "data": tick, flag: true }]);
    let packets = [
        [both(), show("$state", 1, "whole"), show("$own", 1, "whole")],
        [both(), show("$state", 2, "patch"), show("$own", 2, "patch")],
        // Older servers do not send `$both`.
        [show("$state", 3, "patch"), show("$own", 3, "patch"), both()],
        // The room's server dies between `$state` and `$own`.
        [show("$state", 9, "patch"), json!([3, "$restored", { "epoch": 2 }]), show("$state", 4, "whole")],
    ];
    for packet in packets.into_iter().flatten() {
        connection.say(packet).await;
    }
    let mut seen = Vec::new();
    while seen.len() < 7 {
        if let Event::Message { message_type, data } = event(&mut events).await {
            seen.push(format!("{message_type} {data}/{}", events.own()));
        }
    }
    assert_eq!(seen, ["$state 1/1", "$own 1/1", "$state 2/2", "$own 2/2", "$state 3/2", "$own 3/3", "$state 4/null"]);
}

#[tokio::test]
async fn timer_counts_down_until_the_room_cancels_it() {
    let server = Scripted::start().await;
    let ((client, mut events), mut connection) = connect(&[&server]).await;
    let (joined, _) = tokio::join!(client.join(arena()), connection.seat("JoinRoom"));
    joined.expect("a seat");
    for (timers, minutes) in [(json!({ "turn": 600_000 }), Some(9)), (json!({}), None)] {
        connection.say(json!([3, "$timers", timers])).await;
        connection.say(json!([3, "RoomMessage", { "type": "next", "data": null }])).await;
        while !matches!(event(&mut events).await, Event::Message { .. }) {}
        assert_eq!(client.time_left("turn").map(|left| left.as_secs() / 60), minutes);
    }
}
