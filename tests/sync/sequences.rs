//! Generated sequences of joins, drops, calls and crashes. The test keeps its own account of who the host must be, and
//! gives each written value a unique text, which it looks for in every packet.

use std::{collections::BTreeMap, time::Duration};

use proptest::{prelude::*, sample::Index};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::{
    sync::Rules,
    table::{PATCH, Received, Table},
};

const PLAYERS_MAX: usize = 5;
const HOST_WAIT: Duration = Duration::from_secs(3);
const RESTORED_WAIT: Duration = Duration::from_secs(15);
/// Players return before their seats end.
const AWAY_MAX: Duration = Duration::from_secs(18);
/// No step comes so close to the end of the host's wait that either outcome would be right.
const MARGIN: Duration = Duration::from_millis(400);

#[derive(Debug, Clone, Copy)]
enum Space {
    Mine,
    Shared,
    Hidden(Index),
    Secret,
}

#[derive(Debug, Clone, Copy)]
enum Action {
    Join,
    Leave,
    Drop,
    Return(Index),
    Write(Space),
    /// Makes a write depend on a key.
    Probe(Space),
    /// Writes a secret key, if the sender is still the host.
    WriteAsHost,
    Whisper(Index),
    HandOver(Option<Index>),
    Kick(Index),
    /// All connected players grab one coin, and the server may die before it has answered.
    Grab {
        coin: u8,
        is_cut_short: bool,
    },
    Wait(u64),
    Move,
}

#[derive(Debug, Clone, Copy)]
struct Step {
    /// Chooses among the connected players.
    actor: Index,
    action: Action,
    /// Kills the server right after the action. Its bits say who returns at once.
    crash: Option<u8>,
}

/// Who may receive a value.
#[derive(Debug)]
enum Audience {
    Nobody,
    Everybody,
    Player(String),
    PlayerAndHost(String),
    Host,
}

struct Run {
    table: Table,
    rules: Rules,
    /// The players in the order of joining.
    order: Vec<String>,
    host: Option<String>,
    /// When the absent host loses its role.
    host_due: Option<Instant>,
    away_since: BTreeMap<String, Instant>,
    audiences: BTreeMap<String, Audience>,
    winners: BTreeMap<String, String>,
    count: usize,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let index = any::<Index>;
    let space =
        || prop_oneof![Just(Space::Mine), Just(Space::Shared), index().prop_map(Space::Hidden), Just(Space::Secret)];
    let action = prop_oneof![
        3 => Just(Action::Join),
        1 => Just(Action::Leave),
        2 => Just(Action::Drop),
        4 => index().prop_map(Action::Return),
        8 => space().prop_map(Action::Write),
        2 => space().prop_map(Action::Probe),
        2 => Just(Action::WriteAsHost),
        1 => index().prop_map(Action::Whisper),
        3 => prop::option::of(index()).prop_map(Action::HandOver),
        1 => index().prop_map(Action::Kick),
        3 => (0..4_u8, prop::bool::weighted(0.3)).prop_map(|(coin, is_cut_short)| Action::Grab { coin, is_cut_short }),
        3 => prop::sample::select(&[1_000, 2_400, 3_500, 13_000][..]).prop_map(Action::Wait),
        1 => Just(Action::Move),
    ];
    let crash = prop::option::weighted(0.15, any::<[u8; 2]>().prop_map(|[one, other]| one | other));
    prop::collection::vec(
        (index(), action, crash).prop_map(|(actor, action, crash)| Step { actor, action, crash }),
        1..40,
    )
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: test_support::command::number_variable("PROPTEST_CASES").map_or(64, |cases| cases.try_into().expect("a count")),
        max_shrink_time: 20_000,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn host_grabs_and_secrets_hold_through_crashes(only_host_writes_shared: bool, steps in steps()) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.expect("a runtime").block_on(async {
            let mut run = Run::new(Rules { only_host_writes_shared, ..Rules::default() }).await;
            for step in steps {
                run.step(step).await;
            }
        });
    }
}

impl Run {
    async fn new(rules: Rules) -> Self {
        let names = ["zoe", "max", "ada"];
        let (table, order) = (Table::new(rules, &names).await, names.map(String::from).into());
        let (host, audiences, winners) = (Some("zoe".to_owned()), BTreeMap::new(), BTreeMap::new());
        Self { table, rules, order, host, host_due: None, away_since: BTreeMap::new(), audiences, winners, count: 0 }
    }

    async fn step(&mut self, Step { actor, action, crash }: Step) {
        let connected = self.table.connected();
        match action {
            Action::Join if self.order.len() < PLAYERS_MAX => self.join().await,
            Action::Return(who) => self.come_back(&who.get(&self.order).clone()).await,
            Action::Wait(ms) => self.wait(Duration::from_millis(ms)).await,
            Action::Move => {
                self.table.move_room().await;
                self.restored(u8::MAX, &connected).await;
            }
            _ if connected.is_empty() => {}
            _ => self.act(actor.get(&connected).as_str(), action).await,
        }
        if let Some(returning) = crash {
            self.crash(returning).await;
        }
        self.wait(PATCH).await;
        self.check();
    }

    async fn act(&mut self, actor: &str, action: Action) {
        let is_host = self.host.as_deref() == Some(actor);
        match action {
            // The last player stays, so that the room does.
            Action::Leave if self.order.len() > 1 => {
                self.table.leave(actor).await;
                self.forget(actor);
            }
            Action::Drop => {
                self.table.drop_line(actor).await;
                self.away_since.insert(actor.to_owned(), Instant::now());
                self.host_due = if is_host { Some(Instant::now() + HOST_WAIT) } else { self.host_due };
            }
            Action::Write(space) => self.write(actor, space).await,
            Action::Probe(space) => {
                let (expect, audience) = self.selection(space, &json!("a guess"));
                let answer = self.table.ask(actor, "set", json!({ "expect": expect })).await;
                assert_eq!(answer.ok(), audience.includes(actor, is_host).then_some(json!(false)), "{expect}");
            }
            Action::WriteAsHost => {
                let value = self.value_for(if is_host { Audience::Host } else { Audience::Nobody });
                let write = json!({ "expect": { "host": actor }, "secret": { "key": value } });
                assert_eq!(self.table.ask(actor, "set", write).await, Ok(json!(is_host)));
            }
            Action::Whisper(to) => {
                let to = to.get(&self.order).clone();
                let event = json!({ "type": "psst", "data": self.value_for(Audience::Player(to.clone())), "to": [to] });
                self.table.ask(actor, "emit", event).await.expect("an event");
            }
            Action::HandOver(to) => {
                let to = to.map(|to| to.get(&self.order).clone());
                let next = to.clone().or_else(|| self.successor()).filter(|next| self.table.connected().contains(next));
                let answer = self.table.ask(actor, "handOver", json!({ "player": to })).await;
                assert_eq!(answer.ok(), is_host.then_some(json!(next.is_some())));
                self.host = next.filter(|_| is_host).or(self.host.take());
            }
            Action::Kick(who) => {
                let who = who.get(&self.order).clone();
                let is_kicked = self.table.ask(actor, "kick", json!({ "player": who })).await.is_ok();
                assert_eq!(is_kicked, is_host && who != actor);
                if is_kicked {
                    self.forget(&who);
                }
            }
            Action::Grab { coin, is_cut_short } => self.grab(&format!("coin{coin}"), is_cut_short).await,
            _ => {}
        }
    }

    async fn join(&mut self) {
        self.count += 1;
        let name = format!("p{}", 99 - self.count);
        self.table.join(&name, json!({ "name": name })).await.expect("a seat");
        self.order.push(name);
        self.fill_vacancy();
    }

    async fn come_back(&mut self, name: &str) {
        if !self.table.connected().iter().any(|other| other == name) {
            assert!(self.table.come_back(name).await, "{name} has lost its seat");
            self.away_since.remove(name);
            self.host_due = self.host_due.filter(|_| self.host.as_deref() != Some(name));
            self.fill_vacancy();
        }
    }

    async fn write(&mut self, actor: &str, space: Space) {
        let is_host = self.host.as_deref() == Some(actor);
        let (_, audience) = self.selection(space, &Value::Null);
        let is_reserved = matches!(space, Space::Shared) && self.rules.only_host_writes_shared && !is_host;
        let is_allowed = audience.includes(actor, is_host) && !is_reserved;
        let value = json!(self.value_for(if is_allowed { audience } else { Audience::Nobody }));
        let (write, _) = self.selection(space, &value);
        assert_eq!(self.table.ask(actor, "set", write.clone()).await.is_ok(), is_allowed, "{actor} writes {write}");
        let client = self.table.of(actor);
        let written = match space {
            Space::Mine => &client.state["players"][actor]["keys"],
            Space::Shared => &client.state["shared"],
            Space::Hidden(owner) => &client.own["hidden"][owner.get(&self.order)],
            Space::Secret => &client.own["secret"],
        };
        assert_eq!(written["key"] == value, is_allowed, "{actor} writes {write}");
    }

    async fn grab(&mut self, coin: &str, is_cut_short: bool) {
        let mut players = self.table.connected();
        players.retain(|name| !self.rules.only_host_writes_shared || self.host.as_ref() == Some(name));
        let mut requests = Vec::new();
        for name in &players {
            let grab = json!({ "expect": { "shared": { coin: null } }, "shared": { coin: name }, "save": true });
            requests.push(self.table.seat(name).client.request("set", &grab));
            self.table.send(name, "$request", requests[requests.len() - 1].clone()).await;
        }
        if is_cut_short {
            self.crash(u8::MAX).await;
            for (name, request) in players.iter().zip(requests).rev() {
                self.table.send(name, "$request", request).await;
            }
        }
        for name in &players {
            if self.table.answer(name).await.expect("an answer") == true {
                assert_eq!(self.winners.insert(coin.to_owned(), name.clone()), None, "{name} also wins {coin}");
            }
        }
        assert!(players.is_empty() || self.winners.contains_key(coin), "nobody wins {coin}");
    }

    async fn crash(&mut self, returning: u8) {
        let connected = self.table.connected();
        self.table.crash().await;
        self.restored(returning, &connected).await;
    }

    async fn restored(&mut self, returning: u8, players: &[String]) {
        self.host_due = self.host.as_ref().map(|_| Instant::now() + RESTORED_WAIT);
        self.away_since = self.order.iter().map(|name| (name.clone(), Instant::now())).collect();
        for (_, name) in players.iter().enumerate().filter(|(bit, _)| returning >> bit & 1 == 1) {
            self.come_back(name).await;
        }
    }

    async fn wait(&mut self, time: Duration) {
        let late = self.away_since.iter().filter(|(_, since)| since.elapsed() + time > AWAY_MAX);
        for name in late.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.come_back(&name).await;
        }
        self.table.wait(time).await;
        if let Some(due) = self.host_due.filter(|due| Instant::now() + MARGIN > *due) {
            self.table.wait((due + MARGIN).saturating_duration_since(Instant::now())).await;
            (self.host, self.host_due) = (self.successor(), None);
        }
    }

    fn check(&mut self) {
        for Received { by, as_host, text } in self.table.received.drain(..) {
            for (value, audience) in self.audiences.iter().filter(|(value, _)| text.contains(*value)) {
                assert!(audience.includes(&by, as_host), "{by} gets {value}, which is for {audience:?}");
            }
        }
        let connected = self.table.connected();
        for name in &connected {
            let (state, own) = (&self.table.of(name).state, &self.table.of(name).own);
            assert_eq!(state["host"], json!(self.host), "the host that {name} knows");
            let mut players: Vec<_> = state["players"].as_object().expect("players").iter().collect();
            players.sort_by_key(|(_, player)| player["order"].as_u64());
            let listed = players.iter().map(|(id, player)| json!([id, player["data"]["name"], player["connected"]]));
            let expected = self.order.iter().map(|id| json!([id, id, connected.contains(id)]));
            assert_eq!(listed.collect::<Value>(), expected.collect::<Value>(), "the players that {name} knows");
            let is_host = state["host"] == *name;
            let hands = own["hidden"].as_object().expect("hands").len();
            assert_eq!((hands, own["secret"].is_object()), (if is_host { players.len() } else { 1 }, is_host), "{own}");
            assert!(self.winners.iter().all(|(coin, winner)| state["shared"][coin] == *winner), "{state}");
        }
    }

    /// Returns a `set` of one key, and who sees that key.
    fn selection(&self, space: Space, value: &Value) -> (Value, Audience) {
        let keys = json!({ "key": value });
        match space {
            Space::Mine => (json!({ "mine": keys }), Audience::Everybody),
            Space::Shared => (json!({ "shared": keys }), Audience::Everybody),
            Space::Secret => (json!({ "secret": keys }), Audience::Host),
            Space::Hidden(owner) => {
                let owner = owner.get(&self.order);
                (json!({ "hidden": { owner: keys } }), Audience::PlayerAndHost(owner.clone()))
            }
        }
    }

    fn value_for(&mut self, audience: Audience) -> String {
        let value = format!("<value {}>", self.audiences.len());
        self.audiences.insert(value.clone(), audience);
        value
    }

    fn forget(&mut self, name: &str) {
        self.table.seats.remove(name);
        self.away_since.remove(name);
        self.order.retain(|other| other != name);
        if self.host.take_if(|host| host == name).is_some() {
            self.host_due = None;
        }
        self.fill_vacancy();
    }

    fn fill_vacancy(&mut self) {
        self.host = self.host.clone().or_else(|| self.successor());
    }

    fn successor(&self) -> Option<String> {
        let connected = self.table.connected();
        self.order.iter().find(|name| connected.contains(name) && self.host.as_ref() != Some(name)).cloned()
    }
}

impl Audience {
    fn includes(&self, name: &str, is_host: bool) -> bool {
        match self {
            Self::Nobody => false,
            Self::Everybody => true,
            Self::Player(player) => player == name,
            Self::PlayerAndHost(player) => player == name || is_host,
            Self::Host => is_host,
        }
    }
}
