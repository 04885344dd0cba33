//! The rules of reliable messages. Generated faults on real nodes are in `tests/scripts/reliable`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use roomraft::{
    adapter::{DistributedAdapter, MemoryAdapter, MemoryOptions},
    clock::Clock,
    game::{TestCluster, TestRoom, hosted},
    prelude::*,
};
use tokio::time::{sleep, timeout};

use crate::fixtures::cluster::{Guest, bare, eventually, say};

#[derive(Deserialize)]
enum Input {
    Chat(String),
    Whisper(PlayerId, String),
    Gossip(PlayerId, String),
    Shoot,
    Voice,
    /// A chat line that changes the view, and so waits for a patch.
    Score(String),
    Save,
    /// A chat line whose save is refused.
    Buy(String),
    Bug,
}

#[derive(Default, Serialize, Deserialize)]
struct Table<const IS_RELIABLE: bool = true, const FLUSH_MS: u64 = 0> {
    score: u32,
    /// JSON cannot have such keys.
    unsavable: BTreeMap<(u8, u8), u8>,
}

impl<const IS_RELIABLE: bool, const FLUSH_MS: u64> Room for Table<IS_RELIABLE, FLUSH_MS> {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().flush_interval(Duration::from_millis(FLUSH_MS));
    const RELIABLE_MESSAGES: &'static [&'static str] = if IS_RELIABLE { &["chat"] } else { &[] };

    fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        if let Some(text) = player.data()["says"].as_str() {
            ctx.broadcast("chat", text, None);
            let first = ctx.players().remove(0);
            std::thread::spawn(move || first.send("chat", "of another task")).join().expect("no panic");
        }
        if player.id().as_str() == "refused" { Err("no".into()) } else { Ok(()) }
    }

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<(), RoomError> {
        match input {
            Input::Chat(text) => ctx.broadcast("chat", &text, None),
            Input::Whisper(to, text) => assert!(ctx.send(&to, "chat", &text)),
            Input::Gossip(about, text) => ctx.broadcast("chat", &text, Some(&about)),
            Input::Shoot => ctx.broadcast("shot", "shot", None),
            Input::Voice => ctx.broadcast_binary(vec![7].into(), None),
            Input::Score(text) => {
                self.score += 1;
                ctx.broadcast("chat", &text, None);
            }
            Input::Save => ctx.save(),
            Input::Buy(text) => {
                self.unsavable.insert((0, 0), 0);
                ctx.broadcast("chat", &text, None);
                ctx.save();
            }
            Input::Bug => panic!("as told"),
        }
        Ok(())
    }

    fn on_error(&mut self, _: &mut RoomContext, _: &RoomError) {
        self.unsavable.clear();
    }
}

fn chat(text: &str) -> Input {
    Input::Chat(text.to_owned())
}

fn lines(room: &mut TestRoom<Table>, player: &PlayerId) -> Vec<String> {
    let heard = room.heard(player).into_iter();
    heard.map(|(name, data)| data.as_str().map_or(name, |text| text.trim_end().to_owned())).collect()
}

#[test]
fn returning_player_gets_only_its_own_reliable_messages() {
    let mut room = TestRoom::<Table>::new().strict();
    let bob = room.join("bob");
    room.say(&bob, chat("before the join"));
    let ada = room.join("ada");
    room.say(&bob, chat("seen"));
    assert_eq!(lines(&mut room, &ada), ["seen"]);
    room.disconnect(&ada);
    room.say(&bob, Input::Whisper(bob.clone(), "for bob".to_owned()));
    room.say(&bob, Input::Gossip(ada.clone(), "about ada".to_owned()));
    room.say(&bob, Input::Shoot);
    room.say(&bob, chat("for all"));
    room.say(&bob, Input::Whisper(ada.clone(), "for ada".to_owned()));
    room.reconnect(&ada);
    assert_eq!(lines(&mut room, &ada), ["for all", "for ada"]);
    room.reconnect(&ada);
    assert!(lines(&mut room, &ada).is_empty());
}

#[test]
fn new_seat_gets_nothing_of_the_former_one() {
    let mut room = TestRoom::<Table>::new().strict();
    let [ada, bob] = ["ada", "bob"].map(|name| room.join(name));
    room.say(&bob, Input::Whisper(ada.clone(), "for ada".to_owned()));
    room.say(&bob, chat("for all"));
    room.leave(&ada);
    room.join("ada");
    room.reconnect(&ada);
    assert!(lines(&mut room, &ada).is_empty());
}

#[test]
fn restarts_lose_and_repeat_nothing() {
    let mut room = TestRoom::<Table>::new().strict();
    let [ada, bob] = ["ada", "bob"].map(|name| room.join(name));
    room.say(&bob, chat("read"));
    assert_eq!(lines(&mut room, &ada), ["read"]);
    room.say(&bob, chat("unread"));
    for text in ["missed", "missed again"] {
        room.disconnect(&ada);
        room.say(&bob, chat(text));
        room.restart();
    }
    assert_eq!(lines(&mut room, &ada), ["unread", "missed", "missed again"]);
}

#[test]
fn overflow_is_reported_once_and_only_to_who_has_missed_something() {
    let mut room = TestRoom::<Table>::new().strict();
    let [ada, bob] = ["ada", "bob"].map(|name| room.join(name));
    room.disconnect(&ada);
    for text in ["a", "b", "c", "d"] {
        room.say(&bob, chat(&format!("{text:14000}")));
    }
    room.restart();
    room.restart();
    assert_eq!(lines(&mut room, &ada), ["$missed", "c", "d"]);
    assert_eq!(lines(&mut room, &bob), ["a", "b", "c", "d"]);
}

#[test]
fn sender_does_not_miss_the_broadcasts_that_have_left_it_out() {
    let mut room = TestRoom::<Table>::new().strict();
    let [ada, bob] = ["ada", "bob"].map(|name| room.join(name));
    room.say(&bob, chat("for all"));
    room.disconnect(&bob);
    for _ in 0..40 {
        room.say(&ada, Input::Gossip(ada.clone(), "x".repeat(900)));
    }
    room.restart();
    assert_eq!(lines(&mut room, &ada), ["for all"]);
    assert_eq!(lines(&mut room, &bob)[..2], ["for all", "$missed"]);
}

#[test]
fn large_message_displaces_no_other() {
    for bytes in [15_000, 17_000] {
        let mut room = TestRoom::<Table>::new().strict();
        let [ada, bob] = ["ada", "bob"].map(|name| room.join(name));
        room.disconnect(&ada);
        room.disconnect(&bob);
        let small: Vec<String> = (0..100).map(|number| number.to_string()).collect();
        for text in &small {
            room.say(&ada, chat(text));
        }
        room.say(&ada, Input::Whisper(bob.clone(), format!("{:2000}", "hand")));
        room.say(&ada, Input::Whisper(ada.clone(), format!("{:bytes$}", "map")));
        room.say(&ada, chat("last"));
        room.restart();
        assert_eq!(lines(&mut room, &bob), [&small[..], &["hand", "last"].map(str::to_owned)].concat());
        assert_eq!(lines(&mut room, &ada)[99..], ["99", if bytes < 16_000 { "map" } else { "$missed" }, "last"]);
    }
}

/// Has no settings. Each player is sent a map after a restore.
#[derive(Default, Serialize, Deserialize)]
struct Hall {}

impl Room for Hall {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(100);

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<(), RoomError> {
        let Input::Chat(text) = input else { return Err("only chat".into()) };
        ctx.broadcast("chat", &text, None);
        Ok(())
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        ctx.players().iter().for_each(|player| player.send("map", &"x".repeat(400)));
        Ok(())
    }
}

#[test]
fn messages_after_a_restore_displace_nothing_for_awaited_players() {
    let mut room = TestRoom::<Hall>::new().strict();
    let players: Vec<_> = (0..60).map(|number| room.join(&format!("p{number}"))).collect();
    room.disconnect(&players[0]);
    room.say(&players[1], chat("before"));
    room.restart();
    for player in &players {
        assert_eq!(room.heard(player).into_iter().map(|(name, _)| name).collect::<Vec<_>>(), ["chat", "map"]);
    }
}

#[test]
fn saved_log_does_not_grow_with_the_players() {
    let saved_bytes = |players| {
        let mut room = TestRoom::<Hall>::new().strict();
        let players: Vec<_> = (0..players).map(|number| room.join(&format!("p{number}"))).collect();
        (0..500).for_each(|_| room.say(&players[0], chat("a line of ordinary length")));
        room.saved()["recent"].to_string().len()
    };
    assert_eq!(saved_bytes(100), saved_bytes(2));
    assert!(saved_bytes(2) < 2048);
}

#[test]
fn only_who_lacks_a_binary_message_is_told() {
    let mut room = TestRoom::<Table>::new().strict();
    let [ada, bob] = ["ada", "bob"].map(|name| room.join(name));
    for _ in 0..2 {
        room.say(&bob, Input::Voice);
        room.disconnect(&ada);
        room.say(&bob, Input::Voice);
        room.restart();
        room.reconnect(&ada);
        assert_eq!(lines(&mut room, &ada), ["$missed"]);
        assert!(lines(&mut room, &bob).is_empty());
    }
}

#[test]
fn refused_join_neither_sends_nor_displaces_a_message() {
    let mut room = TestRoom::<Table>::new();
    let [ada, bob] = ["ada", "bob"].map(|name| room.join(name));
    room.disconnect(&ada);
    room.say(&bob, chat("kept"));
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    // Only in a task is the hook told apart from the thread that it starts.
    let play = runtime.spawn(async move {
        room.try_join("refused", json!({ "says": "x".repeat(20_000) })).expect_err("a refusal");
        room.reconnect(&ada);
        assert_eq!(lines(&mut room, &ada), ["kept", "of another task"]);
        room.try_join("cy", json!({ "says": "hello" })).expect("a seat");
        assert_eq!(lines(&mut room, &ada), ["hello", "of another task"]);
    });
    runtime.block_on(play).expect("no panic");
}

#[test]
fn only_a_room_with_reliable_types_and_players_saves_a_log() {
    let mut plain = TestRoom::<Table<false>>::new();
    let ada = plain.join("ada");
    plain.say(&ada, chat("hello"));
    let mut reliable = TestRoom::<Table>::new();
    reliable.join("ada");
    reliable.say(&ada, chat("hello"));
    assert!(reliable.saved()["recent"].is_object());
    reliable.leave(&ada);
    let bare = json!({ "stateVersion": 1, "readableBy": 1, "state": { "score": 0, "unsavable": {} } });
    assert_eq!([plain.saved(), reliable.saved()], [bare.clone(), bare]);
}

#[tokio::test(start_paused = true)]
async fn test_player_gets_each_once_across_a_kill() {
    let mut cluster = TestCluster::start::<Table>("table", 2).await;
    let mut ada = cluster.join("ada").await;
    let mut bob = cluster.join("bob").await;
    bob.say("chat", "read").await;
    assert_eq!(ada.hears("chat").await, "read");
    bob.say("chat", "on its way").await;
    bob.request("save", ()).await.expect("an answer");
    cluster.kill(bob.server()).await;
    bob.say("chat", "after the kill").await;
    assert_eq!([ada.hears("chat").await, ada.hears("chat").await], ["on its way", "after the kill"]);
}

#[tokio::test(start_paused = true)]
async fn test_player_that_only_listens_returns_to_a_restarted_server() {
    let mut cluster = TestCluster::start::<Table>("table", 1).await;
    let mut ada = cluster.join("ada").await;
    let mut bob = cluster.join("bob").await;
    bob.request("save", ()).await.expect("an answer");
    cluster.kill(0).await;
    cluster.deploy::<Table>(0).await;
    bob.say("chat", "after the start").await;
    assert_eq!(ada.hears("chat").await, "after the start");
}

/// A player who follows the protocol's page, in a room whose clock stands still.
struct Listener {
    manager: DistributedRoomManager,
    guest: Guest,
    token: String,
    highest: BTreeMap<String, u64>,
}

impl Listener {
    async fn of<R: Room>() -> Self {
        let clock = Clock::manual(1_000_000);
        let options = MemoryOptions { clock: clock.clone(), ..MemoryOptions::default() };
        let backend: Arc<dyn DistributedAdapter> = Arc::new(MemoryAdapter::new(options));
        let manager = bare(&backend, "s1", |options| options.clock = clock);
        manager.define("probe", R::CONFIG, hosted::<R>).expect("a valid type");
        manager.start().await.expect("the backend is there");
        let guest = Guest::new("ada");
        let token = guest.enter(&manager).await.session_token;
        Self { manager, guest, token, highest: BTreeMap::new() }
    }

    async fn say(&self, input: &str, data: Value) {
        say(&self.manager, &self.guest, input, data).await;
    }

    async fn reconnect(&mut self) {
        self.guest = self.guest.again();
        eventually("the seat", async || self.guest.reconnect(&self.manager, &self.token).await.is_ok()).await;
    }

    async fn packets(&mut self) -> Vec<Value> {
        let mut packets = Vec::new();
        while let Ok(packet) = timeout(Duration::from_secs(2), self.guest.next()).await {
            packets.push(packet);
        }
        packets
    }

    async fn lines(&mut self) -> Vec<Value> {
        let mut lines = Vec::new();
        for packet in self.packets().await {
            lines.extend(self.is_new(&packet[2]["dropped"]).then(|| json!("$missed")));
            for message in packet[2]["messages"].as_array().into_iter().flatten().chain([&packet[2]]) {
                lines.extend(self.is_new(message).then(|| message["data"].clone()));
            }
        }
        lines
    }

    fn is_new(&mut self, id: &Value) -> bool {
        let Some((run, n)) = id["run"].as_str().zip(id["n"].as_u64()) else { return false };
        let highest = self.highest.entry(run.to_owned()).or_default();
        n > std::mem::replace(highest, n.max(*highest))
    }
}

#[tokio::test(start_paused = true)]
async fn two_rollbacks_within_a_millisecond_reuse_no_id() {
    let mut ada = Listener::of::<Table>().await;
    ada.say("save", Value::Null).await;
    for round in 0..3 {
        ada.say("chat", json!(round.to_string())).await;
        sleep(Duration::from_millis(10)).await;
        ada.reconnect().await;
        assert_eq!(ada.lines().await, [round.to_string()]);
        if round < 2 {
            ada.say("bug", Value::Null).await;
            while ada.guest.next().await[2]["type"] != "$left" {}
            ada.reconnect().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn refused_save_tells_a_connected_player() {
    let mut ada = Listener::of::<Table>().await;
    for (input, text) in [("score", "first"), ("score", "waits for a patch"), ("buy", "unsaved")] {
        ada.say(input, json!(text)).await;
    }
    assert_eq!(ada.lines().await, ["first", "waits for a patch", "$missed"]);
    ada.say("chat", json!("later")).await;
    ada.reconnect().await;
    assert_eq!(ada.lines().await, ["later"]);
}

#[tokio::test(start_paused = true)]
async fn refused_save_lets_no_message_follow_a_gap() {
    let mut ada = Listener::of::<Table<true, 1000>>().await;
    ada.packets().await;
    for (input, text) in [("chat", "waits for the flush"), ("score", "waits for a patch"), ("buy", "unsaved")] {
        ada.say(input, json!(text)).await;
    }
    let lines = ada.lines().await;
    assert!(lines == ["$missed"] || lines == ["waits for the flush", "$missed"], "{lines:?}");
}

#[tokio::test(start_paused = true)]
async fn other_messages_have_no_id_and_are_not_repeated() {
    async fn messages<R: Room>(input: &str, data: Value) -> Vec<Value> {
        let mut ada = Listener::of::<R>().await;
        ada.packets().await;
        ada.say(input, data).await;
        let sent = ada.packets().await;
        ada.reconnect().await;
        assert!(ada.packets().await.iter().all(|packet| packet[1] != "$recent"));
        sent
    }
    let plain = |name, data| [json!([3, "RoomMessage", { "type": name, "data": data }])];
    assert_eq!(messages::<Table<false>>("chat", json!("hello")).await, plain("chat", "hello"));
    assert_eq!(messages::<Table>("shoot", Value::Null).await, plain("shot", "shot"));
}
