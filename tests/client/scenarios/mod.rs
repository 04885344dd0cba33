//! Plays the scenarios that all clients share. `tests/sdk/scenarios/README.md` describes them.

mod errors;
pub(crate) mod pattern;

use std::{collections::BTreeMap, fs, mem, sync::Arc, time::Duration};

use roomraft::{
    client::{ClientError, JoinOptions, Lobby, MatchOptions, Message, RoomList, Seat, SeatEvent, Status},
    internals::lobby_on,
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::world::{World, milliseconds};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sdk/scenarios");
const LOGS: [&str; 6] = ["statuses", "messages", "uncertain", "unsent", "errors", "rollbacks"];

#[test]
fn client_passes_the_shared_scenarios() {
    let files = fs::read_dir(FOLDER).expect("a folder").map(|entry| entry.expect("an entry").path());
    let files = files.filter(|path| path.extension().is_some_and(|extension| extension == "json"));
    let read = |path| serde_json::from_slice::<Vec<Value>>(&fs::read(path).expect("a file")).expect("scenarios");
    // Only pages keep their seats across a reload, and this client has no handlers that a game could remove.
    let applies = |scenario: &Value| ["keepSeat", "keepMessages"].iter().all(|name| scenario["options"][name] != true);
    let scenarios: Vec<_> = files.flat_map(read).filter(applies).collect();
    let failures: Vec<_> = scenarios.iter().filter_map(|scenario| play(scenario).err()).collect();
    assert!(scenarios.len() > 100 && failures.is_empty(), "{}", failures.join("\n"));
}

fn play(scenario: &Value) -> Result<(), String> {
    let mut game = Game::new(scenario);
    for (number, step) in (1..).zip(scenario["steps"].as_array().expect("steps")) {
        let seen = game.step(step);
        let mut expected = step["expect"].as_object().into_iter().flatten();
        if let Some((field, pattern)) = expected.find(|(field, pattern)| !pattern::matches(pattern, &seen[field])) {
            let (name, found) = (&scenario["name"], seen[field].to_string());
            return Err(format!("{name}\n  step {number} expects {field} {pattern}, found {found:.600}"));
        }
    }
    Ok(())
}

/// Returns the result of a call once it has ended.
type Call = Box<dyn FnMut() -> Option<Value>>;

struct Player {
    label: String,
    seat: Seat<Value, Value>,
    /// Its events until the join has ended, which the scenarios see only then.
    early: Vec<SeatEvent>,
    has_joined: bool,
    leave_label: Option<String>,
}

struct Game {
    world: World,
    lobby: Result<Lobby, ClientError>,
    players: Vec<Player>,
    /// The one that has joined last.
    current: usize,
    calls: Vec<(String, Call)>,
    lists: BTreeMap<String, RoomList>,
    seen: Value,
}

impl Game {
    fn new(scenario: &Value) -> Self {
        let (world, options) = (World::default(), &scenario["options"]);
        let addresses = Vec::deserialize(&scenario["addresses"]).unwrap_or_else(|_| vec!["a"]);
        let lobby = lobby_on(Arc::new(world.clone()), addresses).map(|lobby| {
            options["token"].as_str().inspect(|token| lobby.log_in(*token));
            let lobby = if options["singleSearch"] == false { lobby.several_searches() } else { lobby };
            if options["timeoutMs"].is_null() { lobby } else { lobby.timeout(milliseconds(&options["timeoutMs"])) }
        });
        let seen = json!({ "results": {} });
        Self { world, lobby, players: Vec::new(), current: 0, calls: Vec::new(), lists: BTreeMap::new(), seen }
    }

    fn step(&mut self, step: &Value) -> Value {
        let (world, attempts) = (self.world.clone(), self.world.state().sockets.len());
        for log in LOGS {
            self.seen[log] = json!([]);
        }
        for _ in 0..step["times"].as_u64().unwrap_or(1) {
            world.state().servers.extend(step["servers"].as_object().cloned().into_iter().flatten());
            if let Some(name) = step["call"].as_str() {
                let input = world.state().fill(&step["with"], &Value::Null);
                self.call(name, &input, step["as"].as_str().unwrap_or(name));
            }
            world.wait(Duration::ZERO, || self.look());
            world.receive(&step["receive"], usize::deserialize(&step["socket"]).ok());
            world.state().now += milliseconds(&step["freeze"]);
            world.wait(milliseconds(&step["wait"]), || self.look());
        }
        let mut seen = self.seen.clone();
        seen["room"] = self.players.get(self.current).filter(|player| player.has_joined).map(Player::room).into();
        let mut state = world.state();
        let (heartbeats, sent): (Vec<_>, Vec<_>) = state.sent.drain(..).partition(|sent| sent["name"] == "heartbeat");
        (seen["heartbeats"], seen["sent"]) = (heartbeats.into(), sent.into());
        seen["connects"] = state.sockets[attempts..].iter().map(|socket| socket.url.as_str()).collect();
        seen["open"] = state.sockets.iter().filter(|socket| !socket.is_closed).count().into();
        seen
    }

    fn call(&mut self, name: &str, input: &Value, label: &str) {
        self.seen["results"][label] = Value::Null;
        let lobby = match &self.lobby {
            Ok(lobby) => lobby,
            Err(error) => return self.seen["results"][label] = errors::of_call(error),
        };
        let (label, message) = (label.to_owned(), json!({ "type": input["type"], "data": input["data"] }));
        match name {
            "list" => {
                let mut list = lobby.list_rooms(Deserialize::deserialize(input).unwrap_or_default());
                self.calls.push((
                    label,
                    Box::new(move || Some(result(list.take()?.map(|rooms| json!(rooms)), errors::of_call))),
                ));
            }
            "watchRooms" => {
                let query = Deserialize::deserialize(json!({ "type": input["roomType"] })).expect("a query");
                self.lists.insert(label, lobby.watch_rooms(&query));
            }
            "cancel" => {
                self.lists.retain(|label, _| input["of"] != *label);
                self.players.iter().filter(|player| input["of"] == player.label).for_each(|player| player.seat.leave());
            }
            "send" => {
                let outcome = self.players[self.current].seat.send(&message);
                outcome.as_ref().err().inspect(|error| log(&mut self.seen, "errors", json!(error.to_string())));
                self.seen["results"][label] = json!({ "name": if outcome.is_ok() { "OK" } else { "NOT_SENT" } });
            }
            "request" => {
                let seat = &self.players[self.current].seat;
                let mut answer = match &input["timeoutMs"] {
                    Value::Null => seat.request(&message),
                    timeout => seat.request_with_timeout(&message, milliseconds(timeout)),
                };
                self.calls.push((label, Box::new(move || Some(result(answer.take()?, errors::of_request)))));
            }
            "leave" => {
                self.players[self.current].seat.leave();
                self.players[self.current].leave_label = Some(label);
            }
            "wake" => self.players[self.current].seat.check_connection(),
            _ => {
                let seat = enter(lobby, name, input);
                self.players.push(Player { label, seat, early: Vec::new(), has_joined: false, leave_label: None });
            }
        }
    }

    /// One frame of the game.
    fn look(&mut self) {
        let seen = &mut self.seen;
        self.calls.retain_mut(|(label, call)| call().map(|result| seen["results"][&*label] = result).is_none());
        for (label, list) in &mut self.lists {
            if let Some(outcome) = list.take() {
                seen["results"][label] = result(outcome.map(|rooms| json!(rooms)), errors::of_call);
                seen["list"] = seen["results"][label]["value"].clone();
            }
        }
        for (number, player) in self.players.iter_mut().enumerate() {
            for event in player.seat.update() {
                if matches!(event, SeatEvent::Joined) {
                    self.current = number;
                }
                player.on_event(event, seen);
            }
        }
    }
}

impl Player {
    fn on_event(&mut self, event: SeatEvent, seen: &mut Value) {
        let status = |name, error: Option<&ClientError>| json!({ "name": name, "error": error.map(errors::of_call) });
        match event {
            SeatEvent::Waiting(news) => {
                let party = news.party.map(|(waiting, size)| json!({ "waiting": waiting, "size": size }));
                seen["waiting"] = json!({ "waitedMs": news.waited.as_millis(), "party": party });
            }
            SeatEvent::Joined => {
                (self.has_joined, seen["results"][&self.label]) = (true, json!({ "name": "OK" }));
                for event in mem::take(&mut self.early) {
                    self.on_event(event, seen);
                }
            }
            SeatEvent::Left(error) if !self.has_joined => {
                seen["results"][&self.label] = error.as_ref().map_or(json!({ "name": "CANCELLED" }), errors::of_call);
            }
            event if !self.has_joined => self.early.push(event),
            SeatEvent::Left(error) => {
                log(seen, "statuses", status("left", error.as_ref()));
                self.leave_label.iter().for_each(|label| seen["results"][label] = json!({ "name": "OK" }));
            }
            SeatEvent::Reconnecting(error) => log(seen, "statuses", status("reconnecting", Some(&error))),
            SeatEvent::Reconnected => log(seen, "statuses", status("playing", None)),
            SeatEvent::Message(message) => log(seen, "messages", named(&message)),
            SeatEvent::Uncertain(messages) => {
                for message in &messages {
                    log(seen, "uncertain", named(message));
                }
            }
            SeatEvent::Unsent(messages) => messages.iter().for_each(|message| log(seen, "unsent", named(message))),
            SeatEvent::Error(text) => log(seen, "errors", text.into()),
            SeatEvent::RolledBack => log(seen, "rollbacks", true.into()),
            _ => {}
        }
    }

    fn room(&self) -> Value {
        let (seat, joined) = (&self.seat, self.seat.joined().expect("it has joined"));
        let status = match seat.status() {
            Status::Playing => "playing",
            Status::Reconnecting => "reconnecting",
            _ => "left",
        };
        let [ping, turn] = [seat.round_trip(), seat.time_left("turn")].map(|time| time.map(|time| time.as_millis()));
        json!({
            "id": joined.room_id, "playerId": joined.player_id, "token": joined.session_token, "team": seat.team(),
            "status": status, "address": seat.address(), "state": seat.state(), "own": seat.own(), "ping": ping,
            "turnMs": turn, "serverTick": seat.server_tick(),
        })
    }
}

fn enter(lobby: &Lobby, call: &str, input: &Value) -> Seat<Value, Value> {
    let text = |name: &str| input[name].as_str().expect("a text");
    let by_id = || JoinOptions::room_id(text("roomId").parse().expect("an id"));
    let (room_type, player_data) = (|| text("roomType").parse().expect("a type"), input["playerData"].clone());
    match call {
        "join" => lobby.join(by_id()),
        "create" => lobby.join(JoinOptions::create(room_type())),
        "spectate" => lobby.join(by_id().spectate().player_data(player_data)),
        "joinNamed" => lobby.join(JoinOptions::named(room_type(), text("key"))),
        "joinOrCreate" => {
            let options =
                JoinOptions::room_type(room_type()).options(input["options"].clone()).player_data(player_data);
            lobby.join(if input["private"] == true { options.private() } else { options })
        }
        "reconnect" => lobby.resume(text("token")),
        "findMatch" => {
            let options = MatchOptions::queue(text("queue")).player_data(player_data);
            lobby.find_match(input["skill"].as_f64().into_iter().fold(options, MatchOptions::skill))
        }
        _ => panic!("an unknown call: {call}"),
    }
}

fn result<E>(outcome: Result<Value, E>, failure: fn(&E) -> Value) -> Value {
    outcome.map_or_else(|error| failure(&error), |value| json!({ "name": "OK", "value": value }))
}

fn named(message: &Message) -> Value {
    json!({ "name": message.message_type(), "data": message.data::<Value>().expect("JSON") })
}

fn log(seen: &mut Value, name: &str, entry: Value) {
    seen[name].as_array_mut().expect("a log").push(entry);
}
