//! Both handles against a real server, on a thread that knows no runtime.

use std::{
    net::TcpListener,
    pin::pin,
    task::{Context, Poll, Waker},
    thread,
    time::{Duration, Instant},
};

use roomraft::{
    async_trait,
    client::{Client, ClientConfig, ClientError, Event, JoinOptions, Lobby, MatchOptions, Seat, Status},
    gateway::{AuthError, Authenticator, GatewayConfig, GatewayTls, User},
    prelude::*,
    protocol::{ListRoomsInput, RefusalReason},
    server::{Server, ServerBuilder},
};
use test_support::{tls::SelfSigned, wait::DEADLINE};
use tokio::runtime::Runtime;

#[derive(Serialize, Deserialize)]
enum Input {
    Add(u32),
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Counter {
    count: u32,
}

impl Room for Counter {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(2).spectators(1);

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, Input::Add(more): Input) -> Result<(), RoomError> {
        self.count += more;
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        self
    }

    fn view_for(&self, player: &PlayerId) -> impl Serialize {
        player.clone()
    }
}

type CounterSeat = Seat<Counter, PlayerId>;

#[derive(Debug)]
struct OnlyAda;

#[async_trait]
impl Authenticator for OnlyAda {
    async fn authenticate(&self, token: &str) -> Result<User, AuthError> {
        let user = || User { player_id: "ada".parse().expect("an id"), profile: Value::Null };
        (token == "ada's secret").then(user).ok_or(AuthError("no such account".to_owned()))
    }
}

/// A server on a runtime of its own.
struct Running {
    address: String,
    _server: Server,
    _runtime: Runtime,
}

fn serve(configure: impl FnOnce(ServerBuilder) -> ServerBuilder) -> Running {
    test_support::ports::raise_open_file_limit();
    let runtime = Runtime::new().expect("a runtime");
    let server = runtime.block_on(async {
        let builder = configure(Server::builder().bind_address([127, 0, 0, 1].into()).port(0));
        let server = builder.build().await.expect("a server");
        server.room::<Counter>("counter").expect("a room type");
        server.named::<Counter>("guild").expect("a room type");
        server.queue("duel", Queue::new("counter").teams(2, 1)).expect("a queue");
        server.start().await.expect("started");
        server
    });
    Running { address: server.address().to_string(), _server: server, _runtime: runtime }
}

impl Running {
    fn lobby(&self) -> Lobby {
        Lobby::new([&self.address]).expect("a lobby").timeout(DEADLINE)
    }
}

/// Runs frames until one returns a value.
fn frames<T>(mut frame: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(value) = frame() {
            return value;
        }
        assert!(began.elapsed() < DEADLINE, "it did not happen");
        thread::sleep(Duration::from_millis(2));
    }
}

/// An executor that is not Tokio's.
fn wait<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    frames(|| match future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => Some(value),
        Poll::Pending => None,
    })
}

fn until(seat: &mut CounterSeat, holds: impl Fn(&CounterSeat) -> bool) {
    frames(|| {
        seat.update();
        holds(seat).then_some(())
    });
}

fn outcome(mut seat: CounterSeat) -> Result<CounterSeat, ClientError> {
    until(&mut seat, |seat| seat.status() != Status::Joining);
    seat.error().cloned().map_or(Ok(seat), Err)
}

fn counter() -> JoinOptions {
    JoinOptions::room_type("counter".parse().expect("a type"))
}

fn room_of(seat: &CounterSeat) -> JoinOptions {
    JoinOptions::room_id(seat.joined().expect("a seat").room_id.clone())
}

#[test]
fn game_plays_with_its_own_types_and_resumes() {
    let server = serve(|builder| builder);
    let mut seat: CounterSeat = server.lobby().join(counter());
    seat.send(&Input::Add(1)).expect("it waits for the join");
    assert_eq!(wait(seat.request(&Input::Add(2))), Ok(()));
    seat.update();
    let joined = seat.joined().expect("a seat").clone();
    assert_eq!((seat.state().map(|state| state.count), seat.own()), (Some(3), Some(&joined.player_id)));

    drop(seat);
    let mut seat = outcome(server.lobby().resume(&joined.session_token)).expect("resumed");
    assert_eq!(seat.own(), Some(&joined.player_id));
    seat.leave();
    until(&mut seat, |seat| seat.status() == Status::Left);
    let over = outcome(server.lobby().resume(&joined.session_token)).expect_err("it has left");
    assert_eq!(over.reason(), Some(RefusalReason::Unknown));
}

#[test]
fn rooms_are_found_by_list_name_and_id() {
    let server = serve(|builder| builder);
    let lobby = server.lobby();
    let hidden = outcome(lobby.join(counter().private())).expect("joined");
    let mut list = lobby.watch_rooms(&ListRoomsInput::default());
    let guild = JoinOptions::named("guild".parse().expect("a type"), "red-foxes");
    let guild = outcome(lobby.join(guild)).expect("joined");
    assert_eq!(guild.joined().map(|joined| joined.room_id.as_str()), Some("guild:red-foxes"));
    let members = [counter(), counter()].map(|options| outcome(lobby.join(options)).expect("joined"));
    let rooms =
        frames(|| Some(list.take()?.expect("a list")).filter(|rooms| rooms.iter().any(|room| room.player_count == 2)));
    assert_eq!(rooms.len(), 1, "private and named rooms are not listed");
    assert_eq!(wait(lobby.list_rooms(ListRoomsInput::default())).as_ref(), Ok(&rooms));
    assert_eq!(wait(lobby.room_info(&rooms[0].room_id)).map(|room| room.player_count), Ok(2));

    let mut spectator = outcome(lobby.join(room_of(&members[0]).spectate())).expect("it watches");
    members[1].send(&Input::Add(7)).expect("sent");
    until(&mut spectator, |seat| seat.state().is_some_and(|state| state.count == 7));
    outcome(lobby.join(room_of(&hidden))).expect("joined by id");
}

#[test]
fn queue_puts_two_players_into_one_room() {
    let server = serve(|builder| builder);
    let searches = [1.0, 2.0].map(|skill| server.lobby().find_match(MatchOptions::queue("duel").skill(skill)));
    let [ada, ben] = searches.map(|seat| outcome(seat).expect("a match"));
    assert_eq!(room_of(&ada), room_of(&ben));
    assert_eq!(ada.team().zip(ben.team()).map(|(one, other)| one + other), Some(1));
}

#[test]
fn wrong_address_is_named() {
    let error = Lobby::new(["game:port"]).expect_err("no port");
    assert!(error.to_string().contains("`game:port` is not a server address (its port is not a number"), "{error}");
    // It takes connections, and never answers.
    let deaf = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = deaf.local_addr().expect("an address");
    let lobby = Lobby::new([format!("{address}?token=secret")]).expect("a lobby").timeout(Duration::from_millis(200));
    let error = outcome(lobby.join(counter())).expect_err("no server").to_string();
    assert!(error.contains(&format!("ws://{address}/ did not answer")) && !error.contains("secret"), "{error}");
}

#[test]
fn refused_login_has_the_servers_text() {
    let server = serve(|builder| builder.authentication(OnlyAda));
    let (lobby, refusal) = (server.lobby(), |seat| outcome(seat).expect_err("refused").to_string());
    assert!(refusal(lobby.join(counter())).contains("UNAUTHORIZED: this server needs a login"));
    lobby.log_in("a guess");
    assert!(refusal(lobby.join(counter())).contains("UNAUTHORIZED: no such account"));
    lobby.log_in("ada's secret");
    assert_eq!(outcome(lobby.join(counter())).expect("joined").own().map(PlayerId::as_str), Some("ada"));
}

#[test]
fn full_room_says_so() {
    let server = serve(|builder| builder);
    let first = outcome(server.lobby().join(counter())).expect("joined");
    let _second = outcome(server.lobby().join(room_of(&first))).expect("joined");
    let error = outcome(server.lobby().join(room_of(&first))).expect_err("full");
    assert!(error.reason() == Some(RefusalReason::Full) && error.to_string().contains("full"), "{error}");
}

#[test]
fn tls_needs_a_trusted_certificate() {
    let certificate = SelfSigned::generate();
    let tls = Some(GatewayTls { certificate: certificate.file.clone(), key: certificate.key.clone() });
    let server = serve(|builder| builder.gateway(GatewayConfig { tls, ..GatewayConfig::default() }));
    let lobby = Lobby::new([format!("https://{}", server.address)]).expect("a lobby");
    assert_eq!(lobby.clone().trust("no PEM").err(), Some(ClientError::NoCertificate));
    outcome(lobby.clone().timeout(Duration::from_millis(500)).join(counter())).expect_err("an unknown issuer");
    let lobby = lobby.trust(&std::fs::read_to_string(&certificate.file).expect("a file")).expect("a certificate");
    outcome(lobby.timeout(DEADLINE).join(counter())).expect("joined");
}

#[test]
fn asynchronous_client_works_on_any_executor() {
    let server = serve(|builder| builder);
    let config = ClientConfig { measure_limit: Some(DEADLINE), ..ClientConfig::default() };
    wait(async {
        let (client, mut events) = Client::connect([server.address.clone()], config).await.expect("connected");
        client.join(counter()).await.expect("joined");
        client.send("add", json!(1)).await.expect("sent");
        client.request::<()>("add", json!(2)).await.expect("an answer");
        while !matches!(events.next().await.expect("an event"), Event::Message { data, .. } if data["count"] == 3) {}
        client.leave().await.expect("left");
    });
}
