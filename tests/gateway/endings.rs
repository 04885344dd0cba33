//! A player who is away when its room ends, or when it is kicked, gets the last state, its messages and the reason.

use std::{collections::BTreeSet, sync::Arc};

use futures_util::future::{join, join_all};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roomraft::{
    adapter::{Consistency, DistributedAdapter, MemoryAdapter, RegistryBackend},
    internals::{NewEndings, internal_registry},
    prelude::*,
    room::{Connection, JoinOutcome, JoinRequest, JoinTarget},
};
use test_support::wait::until;

use crate::{
    backends::on_every_backend,
    cluster::{builder, relay},
    raw::{Raw, code},
};

const REASON: &str = "the match is over";

#[derive(Deserialize)]
enum Input {
    Count,
    Pad(usize),
    Overfill,
    End(End),
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
enum End {
    Dispose,
    SaveAndDispose,
    KickOthers,
    SaveAndKickOthers,
    KickAllAndDispose,
    DisposeOnRestore,
}

#[derive(Default, Serialize, Deserialize)]
struct Match {
    count: u32,
    is_over: bool,
    padding: String,
    hidden_padding: String,
    ends_on_restore: bool,
}

impl Match {
    fn finish(&mut self, ctx: &RoomContext) {
        self.is_over = true;
        for player in ctx.players() {
            player.send("reward", player.id());
        }
    }
}

impl Room for Match {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(1000);
    const RELIABLE_MESSAGES: &[&str] = &["counted", "reward"];

    fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        if player.data() == "stranger" {
            ctx.kick(player.id(), "wrong password");
        }
        Ok(())
    }

    fn on_input(&mut self, ctx: &mut RoomContext, sender: &Player, input: Input) -> Result<(), RoomError> {
        match input {
            Input::Count => {
                self.count += 1;
                ctx.broadcast("counted", &self.count, None);
            }
            Input::Pad(bytes) => self.padding = "x".repeat(bytes),
            Input::Overfill => self.hidden_padding = "x".repeat(2 << 20),
            Input::End(End::DisposeOnRestore) => self.ends_on_restore = true,
            Input::End(end) => {
                self.finish(ctx);
                let kicks_others = matches!(end, End::KickOthers | End::SaveAndKickOthers);
                for player in ctx.players() {
                    if end == End::KickAllAndDispose || (kicks_others && player.id() != sender.id()) {
                        ctx.kick(player.id(), REASON);
                    }
                }
                if matches!(end, End::SaveAndDispose | End::SaveAndKickOthers) {
                    ctx.save();
                }
                if !kicks_others {
                    ctx.dispose(REASON);
                }
            }
        }
        Ok(())
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        if self.ends_on_restore {
            self.finish(ctx);
            ctx.dispose(REASON);
        }
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        json!({ "count": self.count, "isOver": self.is_over, "padding": self.padding })
    }

    fn view_for(&self, id: &PlayerId) -> impl Serialize {
        json!({ "id": id, "isOver": self.is_over })
    }
}

/// What a client shows.
#[derive(Debug, Default, PartialEq)]
struct Screen {
    state: Value,
    own: Value,
    messages: Vec<Value>,
    reason: Option<String>,
}

/// A client that reads only when it is told to, and answers no ping in between.
struct Phone {
    line: Raw,
    seat: Value,
    screen: Screen,
    ids: BTreeSet<String>,
    has_ending: bool,
}

#[derive(Debug, Clone, Copy)]
enum Fault {
    Silence,
    Cut,
    /// The client gives the connection up, and its close frame arrives.
    Close,
}

impl Phone {
    async fn join(server: &Server, input: Value) -> Self {
        let mut line = Raw::to(server).await;
        let seat = line.call("JoinRoom", input).await[2].clone();
        assert!(seat["sessionToken"].is_string(), "{seat}");
        let mut phone = Self { line, seat, screen: Screen::default(), ids: BTreeSet::new(), has_ending: false };
        phone.read_until(|screen| !screen.own.is_null() || screen.reason.is_some()).await;
        phone
    }

    async fn create(server: &Server) -> Self {
        Self::join(server, json!({ "roomType": "match", "private": true, "preferredServerId": "a" })).await
    }

    async fn guest(&self, server: &Server) -> Self {
        Self::join(server, json!({ "roomId": self.seat["roomId"] })).await
    }

    fn room_id(&self) -> RoomId {
        RoomId::deserialize(&self.seat["roomId"]).expect("an id")
    }

    async fn say(&mut self, message_type: &str, data: impl Serialize) {
        self.line.say(json!([3, "RoomMessage", { "type": message_type, "data": data }])).await;
    }

    /// Waits until the room has handled all that this player has said.
    async fn count_to(&mut self, count: u32) {
        self.say("count", ()).await;
        self.read_until(|screen| screen.messages.contains(&json!(count))).await;
    }

    async fn read_until(&mut self, is_done: impl Fn(&Screen) -> bool) {
        while !is_done(&self.screen) {
            self.read().await;
        }
    }

    async fn read(&mut self) {
        let packet = self.line.packet().await;
        if packet[1] == "$recent" {
            let dropped = &packet[2]["dropped"];
            if !dropped.is_null() && self.ids.insert(format!("{} {}", dropped["run"], dropped["n"])) {
                self.screen.messages.push("$missed".into());
            }
            for message in packet[2]["messages"].as_array().into_iter().flatten() {
                self.take(message);
            }
        } else if packet[1] == "RoomMessage" {
            self.take(&packet[2]);
        }
    }

    fn take(&mut self, message: &Value) {
        let data = &message["data"];
        let view = match message["type"].as_str() {
            Some("$state") => &mut self.screen.state,
            Some("$own") => &mut self.screen.own,
            Some("$left") => return self.screen.reason = data["reason"].as_str().map(str::to_owned),
            Some("$missed") => return self.screen.messages.push("$missed".into()),
            _ if self.ids.insert(format!("{} {}", message["run"], message["n"])) => {
                return self.screen.messages.push(data.clone());
            }
            _ => return,
        };
        if message["whole"] == true {
            *view = json!({});
        }
        for (key, value) in data.as_object().into_iter().flatten() {
            view[key] = value.clone();
        }
    }

    /// Returns the response. The former line stays open and silent.
    async fn reconnect(&mut self, server: &Server) -> (Value, Raw) {
        let former = std::mem::replace(&mut self.line, Raw::to(server).await);
        let response = self
            .line
            .call("ReconnectRoom", json!({ "sessionToken": self.seat["sessionToken"], "remembers": true }))
            .await;
        self.has_ending = response[2]["ended"] == true;
        (response, former)
    }

    async fn return_after(&mut self, fault: Fault, server: &Server) {
        let former = std::mem::replace(&mut self.line, Raw::to(server).await);
        let _silent = match (fault, former) {
            (Fault::Silence, former) => Some(former),
            (Fault::Cut, _) => None,
            (Fault::Close, mut former) => former.socket.close(None).await.ok().map(|()| former),
        };
        let (response, _) = self.reconnect(server).await;
        assert_eq!(response[2]["playerId"], self.seat["playerId"], "{response}");
        self.read_until(|screen| screen.reason.is_some()).await;
    }

    fn assert_result(&self, count: u32, context: &str) {
        let id = &self.seat["playerId"];
        let expected = Screen {
            state: json!({ "count": count, "isOver": true, "padding": "" }),
            own: json!({ "id": id, "isOver": true }),
            messages: (1..=count).map(Value::from).chain([id.clone()]).collect(),
            reason: Some(REASON.to_owned()),
        };
        assert_eq!(self.screen, expected, "{context}");
    }
}

async fn start(name: &str, adapter: Arc<dyn DistributedAdapter>) -> Server {
    let server = builder(MemoryAdapter::default(), name).adapter(adapter).relay(relay()).build().await;
    let server = server.expect("a free port");
    server.room::<Match>("match").expect("a valid type");
    server.start().await.expect("the backend is there");
    let registry = internal_registry(&**server.manager().adapter()).expect("a built-in backend");
    let nothing = NewEndings { room_id: "none".parse().expect("an id"), records: Vec::new(), kept_ms: 1 };
    until("the newest data format", async || registry.store_endings(nothing.clone()).await).await;
    server
}

async fn pair([first, second]: [Arc<dyn DistributedAdapter>; 2]) -> [Server; 2] {
    join(Box::pin(start("a", first)), Box::pin(start("b", second))).await.into()
}

async fn pair_on(memory: &MemoryAdapter) -> [Server; 2] {
    pair([Arc::new(memory.sibling()), Arc::new(memory.sibling())]).await
}

/// The size of each record of an ending, without the marks.
async fn stored(memory: &MemoryAdapter) -> Vec<usize> {
    memory.connect().await.expect("connected");
    let registry = memory.view(Consistency::Local).await.expect("a registry");
    let endings = registry.records().filter(|record| record.key.starts_with(&[0]) && !record.key.ends_with(&[0]));
    endings.map(|record| record.value.len()).collect()
}

/// Each guest's line fails after some packets: before the end, among its packets, or not before `$left`.
async fn play(servers: &[Server; 2], seed: u64) -> usize {
    let mut dice = StdRng::seed_from_u64(seed);
    let ends = [End::Dispose, End::SaveAndDispose, End::KickOthers, End::SaveAndKickOthers, End::KickAllAndDispose];
    let end = ends[usize::try_from(seed).expect("a small seed") % ends.len()];
    let (count, moves) = (dice.random_range(1..4), dice.random_bool(0.5));
    let mut host = Phone::create(&servers[0]).await;
    let mut guests = Vec::new();
    for _ in 0..5 {
        let [gateway, next] = [(); 2].map(|()| dice.random_range(0..2));
        let fault = [Fault::Silence, Fault::Cut, Fault::Close][dice.random_range(0..3)];
        guests.push((host.guest(&servers[gateway]).await, gateway, dice.random_range(0..4 + 3 * count), fault, next));
    }
    let hosting = async {
        for number in 1..=count {
            host.count_to(number).await;
        }
        host.say("end", end).await;
        host.read_until(|screen| screen.messages.len() > count as usize).await;
        if moves && matches!(end, End::KickOthers | End::SaveAndKickOthers) {
            let target = &servers[1].manager().options().server_id;
            servers[0].manager().migrate_room(&host.room_id(), target).await.expect("it moves");
        }
    };
    let playing = guests.into_iter().map(async |(mut guest, gateway, packets, fault, next)| {
        for _ in 0..packets {
            if guest.screen.reason.is_none() {
                guest.read().await;
            }
        }
        if guest.screen.reason.is_none() {
            guest.return_after(fault, &servers[next]).await;
        }
        let context = format!("seed {seed}: {end:?}, {fault:?} after {packets} packets, from {gateway} to {next}");
        guest.assert_result(count, &context);
        usize::from(guest.has_ending)
    });
    join(hosting, join_all(playing)).await.1.into_iter().sum()
}

async fn no_fault_around_an_end_loses_the_result(adapters: [Arc<dyn DistributedAdapter>; 2]) {
    let servers = pair(adapters).await;
    let seeds: u64 = std::env::var("SEEDS").map_or(10, |seeds| seeds.parse().expect("a number"));
    let mut endings = 0;
    for first in (0..seeds).step_by(5) {
        endings += join_all((first..first + 5).map(|seed| play(&servers, seed))).await.into_iter().sum::<usize>();
    }
    assert!(endings > 0, "no player has missed an end");
}
on_every_backend!(no_fault_around_an_end_loses_the_result);

#[tokio::test]
async fn nothing_is_stored_for_players_who_read_the_end() {
    let memory = MemoryAdapter::default();
    let servers = pair_on(&memory).await;
    for (end, closes) in [(End::Dispose, false), (End::SaveAndDispose, true), (End::KickOthers, true)] {
        let mut host = Phone::create(&servers[0]).await;
        let guests = [host.guest(&servers[0]).await, host.guest(&servers[1]).await];
        host.say("end", end).await;
        let readers = guests.into_iter().chain((end != End::KickOthers).then_some(host)).map(|mut phone| async move {
            phone.read_until(|screen| screen.reason.is_some()).await;
            if closes {
                phone.line.socket.close(None).await.expect("connected");
            }
            phone.line.ending().await
        });
        for reader in readers {
            tokio::spawn(reader);
        }
    }
    until("all rooms have ended or are down to their host", async || {
        let rooms = servers[0].manager().rooms();
        rooms.iter().all(|room| room.player_count() <= 1).then_some(()).ok_or(rooms.len())
    })
    .await;
    // A stop waits for all proofs and writes.
    servers[0].stop(true).await.expect("the backend is there");
    assert_eq!(stored(&memory).await, [0; 0]);
}

#[tokio::test]
async fn ending_survives_a_stop_and_needs_the_token() {
    let [a, b] = pair_on(&MemoryAdapter::default()).await;
    let mut host = Phone::create(&a).await;
    let mut guest = host.guest(&b).await;
    host.say("end", End::Dispose).await;
    host.read_until(|screen| screen.reason.is_some()).await;
    drop(host);
    a.stop(true).await.expect("the backend is there");
    for _ in 0..2 {
        guest.screen.reason = None;
        let (response, _) = guest.reconnect(&b).await;
        let mut expected = json!({ "ended": true });
        for field in ["roomId", "playerId", "sessionToken"] {
            expected[field] = guest.seat[field].clone();
        }
        assert_eq!(response[2], expected);
        guest.read_until(|screen| screen.reason.is_some()).await;
        guest.assert_result(0, "after the stop");
    }
    let (seat, secret) = guest.seat["sessionToken"].as_str().and_then(|token| token.rsplit_once('.')).expect("a token");
    guest.seat["sessionToken"] = format!("{seat}.{}", "A".repeat(secret.len())).into();
    assert_eq!(code(&guest.reconnect(&b).await.0), "NOT_FOUND");
}

#[tokio::test]
async fn gateway_that_returns_by_itself_finds_the_ending() {
    let [a, b] = pair_on(&MemoryAdapter::default()).await;
    let mut host = Phone::create(&a).await;
    let guest = host.guest(&b).await;
    host.say("end", End::DisposeOnRestore).await;
    host.count_to(1).await;
    // The room may end before its former server sees that it has moved.
    let _ = a.manager().migrate_room(&host.room_id(), &b.manager().options().server_id).await;
    for mut phone in [host, guest] {
        phone.read_until(|screen| screen.reason.is_some()).await;
        phone.assert_result(1, "on its first connection");
    }
}

#[tokio::test]
async fn kick_whose_save_is_refused_gives_the_reason_and_nothing_unsaved() {
    let [a, b] = pair_on(&MemoryAdapter::default()).await;
    let mut host = Phone::create(&a).await;
    let mut guests = [host.guest(&a).await, host.guest(&b).await, host.guest(&a).await];
    host.say("overfill", ()).await;
    host.say("end", End::SaveAndKickOthers).await;
    let [direct, relayed, absent] = &mut guests;
    for connected in [direct, relayed] {
        connected.read_until(|screen| screen.reason.is_some()).await;
    }
    absent.return_after(Fault::Silence, &b).await;
    for Phone { screen, .. } in guests {
        assert_eq!((&screen.state["isOver"], screen.reason.as_deref()), (&json!(false), Some(REASON)));
        assert_eq!(screen.messages, [json!("$missed")]);
    }
}

#[tokio::test]
async fn player_who_is_kicked_as_it_joins_gets_no_state() {
    let [a, _b] = pair_on(&MemoryAdapter::default()).await;
    let host = Phone::create(&a).await;
    let mut line = Raw::to(&a).await;
    let seat = line.call("JoinRoom", json!({ "roomId": host.room_id(), "playerData": "stranger" })).await[2].clone();
    let mut again = Raw::to(&a).await;
    let response = again.call("ReconnectRoom", json!({ "sessionToken": seat["sessionToken"] })).await;
    assert_eq!(response[2]["ended"], true, "{response}");
    for mut line in [line, again] {
        assert_eq!(line.packet().await[2]["type"], "$left");
    }
}

/// Ends a room with this state and this many absent players. Returns what the last of them gets, and the stored bytes.
async fn end_with_absent(players: usize, padding: usize, end: End) -> (Screen, usize) {
    let memory = MemoryAdapter::default();
    let server = start("a", Arc::new(memory.sibling())).await;
    let mut host = Phone::create(&server).await;
    let mut token = String::new();
    for number in 0..players {
        let (connection, _queue) = Connection::new(100);
        let id = format!("p{number}").parse().expect("an id");
        let joined = server.manager().join(JoinRequest::new(JoinTarget::Room(host.room_id()), id, connection.clone()));
        let Ok(JoinOutcome::Joined(joined)) = joined.await else { panic!("no seat") };
        token = joined.session_token;
        connection.close();
    }
    for _ in 0..50 {
        host.say("count", ()).await;
    }
    host.say("pad", padding).await;
    host.say("end", end).await;
    host.read_until(|screen| screen.messages.len() > 50).await;
    let mut last = Phone { seat: json!({ "sessionToken": token }), screen: Screen::default(), ids: [].into(), ..host };
    let _host = last.reconnect(&server).await;
    last.read_until(|screen| screen.reason.is_some()).await;
    let sizes = until("all endings", async || {
        let sizes = stored(&memory).await;
        if sizes.len() >= players { Ok(sizes) } else { Err(sizes.len()) }
    });
    (last.screen, sizes.await.into_iter().sum())
}

#[tokio::test]
async fn state_and_broadcasts_are_stored_once_for_all() {
    for end in [End::Dispose, End::KickOthers] {
        let (screen, bytes) = Box::pin(end_with_absent(100, 200_000, end)).await;
        assert_eq!((screen.state["padding"].as_str().map(str::len), screen.messages.len()), (Some(200_000), 51));
        // A player has a record for each of the three ranks.
        assert!(bytes < 200_000 + 100 * 3 * 400, "{end:?}: {bytes}");
    }
}

#[tokio::test]
async fn ending_with_too_large_a_state_keeps_messages_and_reason() {
    let (screen, bytes) = Box::pin(end_with_absent(1, 1 << 20, End::Dispose)).await;
    assert_eq!((screen.state, screen.own, screen.messages.len()), (Value::Null, Value::Null, 51));
    assert!(bytes < 10_000, "{bytes}");
}
