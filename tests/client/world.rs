//! Scripted servers on a virtual clock. `tests/sdk/scenarios/README.md` describes their rules and packets.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt, mem,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Wake, Waker},
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use roomraft::{
    client::{JoinOptions, Lobby, Seat},
    internals::{Network, Task, Wire, WireEvent, WireOptions, lobby_on},
};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::scenarios::pattern::matches;

#[derive(Clone, Default)]
pub(crate) struct World(Arc<Mutex<State>>);

#[derive(Default)]
pub(crate) struct State {
    pub(crate) now: Duration,
    pub(crate) servers: BTreeMap<String, Value>,
    pub(crate) sockets: Vec<Socket>,
    /// What the client has sent, as `{name, data, number, to}`.
    pub(crate) sent: Vec<Value>,
    /// The `client` of the first request to a room.
    requester: Option<String>,
    tasks: Vec<Machine>,
    /// What arrives when, and on which socket.
    under_way: Vec<(Duration, usize, WireEvent)>,
}

pub(crate) struct Socket {
    pub(crate) url: String,
    pub(crate) is_closed: bool,
    arrived: VecDeque<WireEvent>,
    waker: Waker,
}

/// A task runs only when it is woken or its time has come, so a lost wake-up fails the test.
struct Machine {
    task: Task,
    due: Duration,
    woken: Arc<Flag>,
}

struct Flag(AtomicBool);

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::SeqCst);
    }
}

impl World {
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    pub(crate) fn lobby(&self) -> Lobby {
        lobby_on(Arc::new(self.clone()), ["a"]).expect("a lobby")
    }

    pub(crate) fn join<S: DeserializeOwned, O: DeserializeOwned>(&self) -> Seat<S, O> {
        let mut seat = self.lobby().join(JoinOptions::room_id("room".parse().expect("an id")));
        self.settle();
        seat.update();
        self.state().sent.clear();
        seat
    }

    /// Delivers these packets together: to the socket with this number, or else to the newest open one.
    pub(crate) fn receive(&self, packets: &Value, socket: Option<usize>) {
        let mut state = self.state();
        if let Some(socket) = socket.or_else(|| state.sockets.iter().rposition(|socket| !socket.is_closed)) {
            state.dispatch(packets, socket, &Value::Null, Duration::ZERO);
        }
        drop(state);
        self.settle();
    }

    /// Lets the client and the servers act until nothing is due.
    pub(crate) fn settle(&self) {
        loop {
            let has_delivered = self.state().deliver();
            if !self.run_tasks() && !has_delivered {
                return;
            }
        }
    }

    /// Lets time pass. Calls `look` whenever something has happened.
    pub(crate) fn wait(&self, time: Duration, mut look: impl FnMut()) {
        let end = self.state().now + time;
        loop {
            self.settle();
            look();
            let mut state = self.state();
            if state.now == end {
                return;
            }
            let arrivals = state.under_way.iter().map(|(at, ..)| *at);
            state.now = state.tasks.iter().map(|machine| machine.due).chain(arrivals).fold(end, Duration::min);
        }
    }

    fn run_tasks(&self) -> bool {
        let (mut tasks, mut has_run) = (mem::take(&mut self.state().tasks), false);
        let now = self.now();
        tasks.retain_mut(|machine| {
            if !machine.woken.0.swap(false, Ordering::SeqCst) && machine.due > now {
                return true;
            }
            has_run = true;
            (machine.task)(&machine.woken.clone().into()).map(|due| machine.due = due).is_some()
        });
        self.state().tasks.splice(..0, tasks);
        has_run
    }
}

impl State {
    /// Replaces the placeholders in packets or arguments.
    pub(crate) fn fill(&self, value: &Value, id: &Value) -> Value {
        let requester = self.requester.as_deref().unwrap_or_default();
        let text = value.to_string().replace("\"<id>\"", &id.to_string()).replace("<client>", requester);
        let repeated = |part: &str| {
            let (count, rest) = part.split_once(' ')?;
            let (character, rest) = rest.split_once('>')?;
            Some(character.repeat(count.parse().ok()?) + rest)
        };
        let mut parts = text.split('<');
        let start = parts.next().unwrap_or_default().to_owned();
        let text = parts.fold(start, |text, part| text + &repeated(part).unwrap_or_else(|| format!("<{part}")));
        serde_json::from_str(&text).expect("JSON")
    }

    fn deliver(&mut self) -> bool {
        let now = self.now;
        let due: Vec<_> = self.under_way.extract_if(.., |(at, ..)| *at <= now).collect();
        let has_any = !due.is_empty();
        for (_, number, event) in due {
            self.sockets[number].arrived.push_back(event);
            self.sockets[number].waker.wake_by_ref();
        }
        has_any
    }

    fn dispatch(&mut self, packets: &Value, socket: usize, id: &Value, after: Duration) {
        for packet in self.fill(packets, id).as_array().into_iter().flatten() {
            let event = match (packet["close"].as_u64(), packet["text"].as_str(), Vec::deserialize(&packet["bytes"])) {
                (Some(1006), ..) => Some(WireEvent::failed("the connection broke".to_owned())),
                (Some(code), ..) => Some(WireEvent::closed(code.try_into().expect("a close code"), "")),
                (_, Some(text), _) => WireEvent::text(text),
                (.., Ok(bytes)) => Some(WireEvent::binary(bytes.into())),
                _ => WireEvent::text(&packet.to_string()),
            };
            self.under_way.extend(event.map(|event| (self.now + after, socket, event)));
        }
    }

    fn respond(&mut self, socket: usize, packet: &Value) {
        let (to, id) = (host(&self.sockets[socket].url), &packet[1]);
        let joined = json!({ "success": true, "roomId": "room", "playerId": "ada", "sessionToken": "secret" });
        let step: Value = packet.as_array().into_iter().flatten().skip(1).cloned().collect();
        let (name, data, accepted) = match packet[0].as_u64() {
            Some(0) => (packet[2].clone(), &packet[3], Some(json!([1, id, joined]))),
            Some(3) => (packet[2]["type"].clone(), &packet[2]["data"], None),
            Some(8) => (json!("$step"), &step, None),
            _ => (json!("heartbeat"), &Value::Null, Some(packet.clone())),
        };
        self.requester = self.requester.take().or_else(|| data["client"].as_str().map(str::to_owned));
        let number = packet[3].as_u64().filter(|_| packet[0] == 3);
        let sent = json!({ "name": name, "data": data, "number": number, "to": to });
        let rule = self.take_rule(&to, &sent).unwrap_or_else(|| json!({ "send": ["accept"] }));
        let answers = rule["send"].as_array().into_iter().flatten();
        let answers =
            answers.filter_map(|answer| if answer == "accept" { accepted.clone() } else { Some(answer.clone()) });
        self.dispatch(&answers.collect(), socket, id, milliseconds(&rule["afterMs"]));
        self.sent.push(sent);
    }

    fn take_rule(&mut self, server: &str, sent: &Value) -> Option<Value> {
        let rules = self.servers.get_mut(server)?.get_mut("rules")?.as_array_mut()?;
        let place = rules.iter().position(|rule| matches(&rule["on"], sent))?;
        Some(if rules[place]["once"] == true { rules.remove(place) } else { rules[place].clone() })
    }
}

impl Network for World {
    fn now(&self) -> Duration {
        self.state().now
    }

    fn random(&self) -> f64 {
        0.5
    }

    fn open(&self, url: &str, _: WireOptions) -> Box<dyn Wire> {
        let mut state = self.state();
        let (server, number) = (state.servers.get(&host(url)).cloned().unwrap_or_default(), state.sockets.len());
        let refusal = format!("{} refuses the connection", url.split('?').next().unwrap_or_default());
        let event = if server["down"] == true { WireEvent::failed(refusal) } else { WireEvent::opened() };
        let at = state.now + milliseconds(&server["handshakeMs"]);
        state.under_way.push((at, number, event));
        let waker = Waker::noop().clone();
        state.sockets.push(Socket { url: url.to_owned(), is_closed: false, arrived: VecDeque::new(), waker });
        Box::new(ScriptedWire(self.clone(), number))
    }

    fn run(&self, task: Task) {
        self.state().tasks.push(Machine { task, due: Duration::ZERO, woken: Arc::new(Flag(false.into())) });
    }
}

#[derive(Debug)]
struct ScriptedWire(World, usize);

impl Wire for ScriptedWire {
    fn send(&mut self, text: String) {
        self.0.state().respond(self.1, &serde_json::from_str(&text).expect("JSON"));
    }

    fn receive(&mut self, waker: &Waker) -> Option<WireEvent> {
        let socket = &mut self.0.state().sockets[self.1];
        socket.waker.clone_from(waker);
        socket.arrived.pop_front()
    }

    fn is_flushed(&self, _: &Waker) -> bool {
        true
    }
}

impl Drop for ScriptedWire {
    fn drop(&mut self) {
        self.0.state().sockets[self.1].is_closed = true;
    }
}

impl fmt::Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("World")
    }
}

fn host(url: &str) -> String {
    url.split('/').nth(2).expect("a host").to_owned()
}

pub(crate) fn milliseconds(count: &Value) -> Duration {
    Duration::from_millis(count.as_u64().unwrap_or(0))
}
