//! `export` and `import`, and keys in place of room ids.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs,
    path::PathBuf,
    process::{Command, Stdio},
    time::Duration,
};

use roomraft::{internals::game_from, prelude::*};
use test_support::{
    command::{Ended, ended, roomraft},
    ordered_map::OrderedMap,
    player::Player as Client,
    process::{ARGUMENTS, Cluster, Node},
    redis::RedisServer,
    wait::until,
};

const TOKEN: &str = "the-token-of-these-tests";
const KEY: &str = "Rote F\u{fc}chse: {1}";
const ROOM: &str = "guild:Rote Fu\u{308}chse: {1}";
/// An amount of gold that `on_restore` refuses.
const CURSED: u64 = 13;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Guild {
    gold: u64,
    members: BTreeMap<String, Member>,
    chronicle: String,
    turns: OrderedMap<String, u8>,
    /// The timers that have fired, and the outcomes of restored requests.
    seen: Vec<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Member {
    rank: u8,
}

#[derive(Deserialize)]
enum Input {
    Deposit(u64),
    Write(usize),
    Ask(String),
    Buy(u64),
}

impl Room for Guild {
    type Input = Input;
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);

    fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        ctx.set_timer("upkeep", Duration::from_hours(1), &());
        ctx.set_timer("season", Duration::from_hours(2), &());
        ctx.save();
        Ok(())
    }

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, input: Input) -> Result<(), RoomError> {
        match input {
            Input::Deposit(gold) => self.gold += gold,
            Input::Buy(price) => {
                self.gold -= price;
                ctx.save();
            }
            Input::Write(count) => self.chronicle = "\u{72d0}".repeat(count),
            Input::Ask(room) => ctx.request(room, "never", &(), |_: &mut Self, _, _: Result<Value, _>| {}),
        }
        player.send("gold", &self.gold.to_string());
        Ok(())
    }

    fn on_remote_request(&mut self, ctx: &mut RoomContext, _: RoomRequest) -> Result<Value, RoomError> {
        drop(ctx.answer_later());
        Ok(Value::Null)
    }

    fn on_restored_answer(&mut self, _: &mut RoomContext, _: RoomRequest, answer: Result<Value, RequestError>) {
        self.seen.push(if matches!(answer, Err(RequestError::TimedOut(_))) { "timeout" } else { "other" }.to_owned());
    }

    fn on_timer(&mut self, _: &mut RoomContext, name: &str, _: Value) {
        self.seen.push(name.to_owned());
    }

    fn on_restore(&mut self, _: &mut RoomContext) -> Result<(), RoomError> {
        if self.gold == CURSED { Err("cursed".into()) } else { Ok(()) }
    }

    fn view(&self) -> impl Serialize {}
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else { return };
    let words: Vec<OsString> = ["game"].into_iter().chain(arguments.lines()).map(Into::into).collect();
    let name = std::env::var("GUILD_TYPE").unwrap_or_else(|_| "guild".to_owned());
    let game = game_from(&words).named::<Guild>(&name).single::<Guild>("hall");
    game.room::<Guild>("camp").room::<Guild>("fort").run().expect("the game serves");
}

/// A cluster, and the node that the commands ask.
struct Operator {
    cluster: Cluster,
    asked: usize,
}

impl Operator {
    async fn start(count: usize, arguments: &[&str]) -> Self {
        let mut cluster = Cluster::new(count, arguments);
        for node in &mut cluster.nodes {
            node.serve_by("room_files::serve");
            node.set_variable("ROOMRAFT_OPS_TOKEN", TOKEN);
        }
        cluster.start().await;
        Self { cluster, asked: 0 }
    }

    async fn in_memory() -> Self {
        Self::start(1, &["--adapter", "memory"]).await
    }

    fn node(&self) -> &Node {
        &self.cluster.nodes[self.asked]
    }

    fn file(&self) -> PathBuf {
        self.cluster.folder.path().join("room.json")
    }

    fn command(&self, token: &str, words: &[&str]) -> Command {
        let mut command = roomraft();
        command.args(words).envs([("ROOMRAFT_OPS", self.node().ops.as_str()), ("ROOMRAFT_OPS_TOKEN", token)]);
        command.current_dir(self.cluster.folder.path());
        command
    }

    fn run_with(&self, token: &str, words: &[&str]) -> Ended {
        ended(self.command(token, words).output().expect("the binary starts"))
    }

    #[track_caller]
    fn run(&self, words: &[&str]) -> String {
        succeeded(self.run_with(TOKEN, words))
    }

    #[track_caller]
    fn export(&self, words: &[&str]) -> Value {
        serde_json::from_str(&self.run(&[&["export"], words].concat())).expect("JSON")
    }

    #[track_caller]
    fn state(&self, room: &str) -> Value {
        self.export(&[room])["saved"]["state"].take()
    }

    fn import(&self, file: &Value, flags: &[&str]) -> Ended {
        fs::write(self.file(), format!("{file:#}")).expect("a file");
        self.run_with(TOKEN, &[&["import", "room.json"], flags].concat())
    }

    /// Joins the guild, and deposits gold without saving it.
    async fn member(&self, gold: u64) -> Client {
        let client = Client::connect(&self.node().gateway).await.expect("connected");
        let (mut client, _) = client.join_with(json!({ "roomType": "guild", "roomKey": KEY })).await.expect("a seat");
        say(&mut client, "deposit", json!(gold)).await;
        client
    }

    /// Waits until the guild's record has a property, and returns the record.
    async fn record(&self, holds: impl Fn(&Value) -> bool) -> Value {
        until("the expected record", async || {
            let room = self.node().http("/rooms/guild:Rote%20F%C3%BCchse:%20%7B1%7D").await?["room"].take();
            if holds(&room) { Ok(room) } else { Err(room.to_string()) }
        })
        .await
    }

    async fn sleeping_guild(&self, gold: u64) -> Value {
        self.member(gold).await.call("LeaveRoom", json!({})).await.expect("it leaves");
        self.record(|room| room["isAsleep"] == true).await
    }

    async fn until_seen(&self, room: &str, expected: &str) {
        until(expected, async || {
            let state = self.state(room);
            if state["seen"] == json!([expected]) { Ok(()) } else { Err(state) }
        })
        .await;
    }
}

async fn say(client: &mut Client, input: &str, data: Value) -> Value {
    client.say(input, data).await.expect("sent");
    client.heard("gold").await.expect("an answer")
}

fn edited(file: &Value, field: &str, value: Value) -> Value {
    let mut file = file.clone();
    file["saved"]["state"][field] = value;
    file
}

#[track_caller]
fn succeeded(ended: Ended) -> String {
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    ended.stdout
}

#[track_caller]
fn refused(ended: &Ended, reason: &str) {
    assert!(ended.code == Some(1) && ended.stderr.contains(reason), "{:?}: {}", ended.code, ended.stderr);
}

async fn outgrown_room_is_repaired(mut operator: Operator) {
    let mut member = operator.member(5).await;
    let owner = operator.record(|room| room["serverId"].is_string()).await["serverId"].take();
    operator.asked = operator.cluster.nodes.iter().position(|node| owner != node.server_id).unwrap_or(0);
    say(&mut member, "write", json!(500_000)).await;
    let file = operator.export(&[ROOM]);
    assert_eq!(file["saved"]["state"]["chronicle"].as_str().map(str::len), Some(1_500_000));
    assert_eq!(operator.export(&[ROOM, "--saved"])["saved"]["state"]["chronicle"], "");
    refused(&operator.import(&file, &["--replace"]), "--room-snapshot-bytes-max");

    let file = edited(&edited(&file, "chronicle", json!("x".repeat(1_040_000))), "gold", json!(u64::MAX - 2));
    refused(&operator.import(&file, &[]), "--replace");
    refused(&operator.run_with("another-token", &["import", "room.json", "--replace"]), "status 401");
    refused(&operator.run_with("another-token", &["export", ROOM]), "status 401");
    assert_eq!(say(&mut member, "deposit", json!(1)).await, "6");

    assert!(succeeded(operator.import(&file, &["--replace"])).contains("was replaced"));
    if operator.cluster.nodes.len() == 1 {
        // A node in memory has no relay, so the client reconnects by itself.
        let token = member.message("$redirect").await.expect("a redirect")["sessionToken"].take();
        member = Client::connect(&operator.node().gateway).await.expect("connected");
        member.call("ReconnectRoom", json!({ "sessionToken": token })).await.expect("its seat");
    }
    member.message("$restored").await.expect("the player stays");
    assert_eq!(say(&mut member, "deposit", json!(1)).await, (u64::MAX - 1).to_string());
    assert_eq!(operator.export(&[ROOM])["saved"]["timers"], file["saved"]["timers"]);
    assert!(operator.node().log().lines().any(|line| line.contains("audit") && line.contains("replaced guild:~")));
}

async fn failed_room_is_repaired(operator: Operator) {
    let asleep = operator.sleeping_guild(5).await;
    let file = operator.export(&[ROOM]);
    assert_eq!(operator.record(|_| true).await["epoch"], asleep["epoch"], "an export wakes no room");
    succeeded(operator.import(&edited(&file, "gold", json!(CURSED)), &["--replace"]));
    operator.record(|room| room["serverId"].is_null() && room["failure"]["reason"] == "cursed").await;

    let mut file = edited(&operator.export(&[ROOM]), "gold", json!(7));
    file["saved"]["timers"][1]["dueMs"] = json!(1);
    succeeded(operator.import(&file, &["--replace"]));
    operator.until_seen(ROOM, "season").await;
    operator.record(|room| room["isAsleep"] == true).await;

    for copy in ["guild:Blue Foxes", "hall"] {
        assert!(succeeded(operator.import(&file, &["--as", copy])).contains("was created"));
        assert_eq!(operator.state(copy)["gold"], 7);
    }
    let (_camper, camp) = Client::join(&operator.node().gateway, "camp").await.expect("a seat");
    let file = operator.export(&[&camp.room_id]);
    succeeded(operator.import(&file, &["--replace"]));
    assert!(succeeded(operator.import(&file, &["--type", "fort"])).starts_with("room fort-"));
    refused(&operator.import(&file, &["--type", "fort", "--as", &camp.room_id, "--replace"]), "with the type camp");
}

macro_rules! on_every_backend {
    ($($case:ident),+) => { $(
        mod $case {
            use super::{Operator, RedisServer};

            #[tokio::test]
            async fn in_memory() {
                super::$case(Operator::in_memory().await).await;
            }

            #[tokio::test]
            async fn on_raft() {
                super::$case(Operator::start(3, &["--lease-ms", "60000"]).await).await;
            }

            #[tokio::test]
            #[ignore = "needs redis-server"]
            async fn on_redis() {
                let redis = RedisServer::start(&[]);
                super::$case(Operator::start(2, &["--adapter", "redis", "--redis-url", &redis.url()]).await).await;
            }
        }
    )+ };
}
on_every_backend!(outgrown_room_is_repaired, failed_room_is_repaired);

#[tokio::test]
#[ignore = "needs redis-server"]
async fn room_is_exported_while_redis_refuses_its_save() {
    let redis = RedisServer::start(&[]);
    let operator = Operator::start(1, &["--adapter", "redis", "--redis-url", &redis.url()]).await;
    let mut member = operator.member(5).await;
    redis.cli(&["config", "set", "maxmemory", "1"]);
    member.say("buy", json!(2)).await.expect("sent");
    until("an unsaved room", async || {
        let problems = operator.node().status().await?["problems"].to_string();
        if problems.contains("unsaved_room") { Ok(()) } else { Err(problems) }
    })
    .await;
    assert_eq!(operator.state(ROOM)["gold"], 3);
}

#[tokio::test]
async fn mistakes_are_named_and_change_nothing() {
    let operator = Operator::in_memory().await;
    operator.sleeping_guild(5).await;
    let file = operator.export(&[ROOM]);
    let text = edited(&file, "members", json!({ "ada": { "rank": 1 } })).to_string();
    let with = |right: &str, wrong: &str| serde_json::from_str(&text.replacen(right, wrong, 1)).expect("JSON");
    for (right, wrong, reason) in [
        (r#""rank":1"#, r#""rank":"high""#, "members.ada.rank"),
        (r#""gold":5"#, r#""gold":1.8e19"#, "gold"),
        ("rank", "rnak", "saved.state.members.ada.rnak"),
        ("timers", "timer", "saved.timer"),
        ("dueMs", "due", "saved.timers"),
        ("season", "upkeep", "two timers"),
        (r#""null""#, r#""hello""#, "is not JSON"),
        (r#""state":"#, r#""disposal":"over","state":"#, "saved.disposal"),
        ("isLocked", "locked", "unknown field `locked`"),
        ("guild", "gild", "no type `gild`"),
    ] {
        refused(&operator.import(&with(right, wrong), &["--replace"]), reason);
    }
    assert_eq!(operator.export(&[ROOM]), file);
    let allowed = operator.import(&with("timers", "timer"), &["--replace", "--allow-unknown-fields"]);
    assert!(allowed.code == Some(0) && allowed.stderr.contains("saved.timer"), "{}", allowed.stderr);
}

#[tokio::test]
async fn files_from_windows_are_imported() {
    let operator = Operator::in_memory().await;
    let _member = operator.member(5).await;
    operator.run(&["export", ROOM, "--output", "room.json"]);
    let text = fs::read_to_string(operator.file()).expect("a file").replace('\n', "\r\n");
    let import = |bytes: Vec<u8>| {
        fs::write(operator.file(), bytes).expect("a file");
        operator.run_with(TOKEN, &["import", "room.json", "--replace"])
    };
    let marked = format!("\u{feff}{text}");
    for bytes in [marked.encode_utf16().flat_map(u16::to_le_bytes).collect(), marked.into_bytes()] {
        assert!(succeeded(import(bytes)).contains("was replaced"));
    }
    refused(&import(text.chars().map(|letter| u8::try_from(letter).expect("Latin-1")).collect()), "UTF-8");
    refused(&import(text.replacen(',', "", 1).into_bytes()), "line 3");
    refused(&import(text.replace(r#""gold":"#, r#""gold": 9, "gold":"#).into_bytes()), r#"key "gold" at line"#);
}

#[tokio::test]
async fn imported_room_repeats_no_request() {
    let operator = Operator::in_memory().await;
    let mut member = operator.member(5).await;
    say(&mut member, "ask", json!("hall")).await;
    let file = operator.run(&["export", ROOM]).replace(r#""hall""#, r#""guild:bank""#);
    succeeded(operator.import(&serde_json::from_str(&file).expect("JSON"), &["--as", "guild:copy"]));
    operator.until_seen("guild:copy", "timeout").await;
    refused(&operator.run_with(TOKEN, &["export", "guild:bank"]), "does not exist");
}

#[tokio::test]
async fn commands_take_keys_and_exact_ids() {
    let operator = Operator::in_memory().await;
    let _member = operator.member(5).await;
    let id = RoomId::named("guild", KEY).expect("a key");
    for room in [ROOM, &format!("guild:{KEY}"), id.as_str()] {
        for command in ["lock", "unlock", "retry"] {
            assert!(operator.run(&[command, room, "--json"]).contains(id.as_str()));
        }
    }
    let found = operator.node().http("/rooms?search=guild:Rote%20Fu%CC%88").await.expect("a list");
    assert_eq!(found["rooms"][0]["key"], KEY);
    refused(&operator.run_with(TOKEN, &["dispose", "guild:Rote F"]), "no room guild:Rote F");
    operator.run(&["dispose", ROOM]);
    assert_eq!(operator.node().rooms().await, Ok(Vec::new()));
}

#[tokio::test]
async fn renamed_room_survives_a_crash_during_its_import() {
    let mut operator = Operator::start(1, &["--bootstrap-expect", "1"]).await;
    operator.sleeping_guild(5).await;
    operator.run(&["backup", "--output", "backup"]);
    operator.cluster.nodes[0].kill();
    let file = operator.export(&[ROOM, "--backup", "backup"]);
    refused(&operator.run_with(TOKEN, &["export", "guild:other", "--backup", "backup"]), "no saved state");

    operator.cluster.nodes[0].set_variable("GUILD_TYPE", "clan");
    operator.cluster.nodes[0].failpoints = "import::stored=pause".to_owned();
    operator.cluster.start().await;
    fs::write(operator.file(), file.to_string()).expect("a file");
    let mut import = operator
        .command(TOKEN, &["import", "room.json", "--type", "clan"])
        .stderr(Stdio::null())
        .spawn()
        .expect("it starts");
    until("the crash point", async || operator.node().log().find("crash point import::stored").ok_or(())).await;
    operator.cluster.nodes[0].kill();
    assert_eq!(import.wait().expect("it ends").code(), Some(1));
    operator.cluster.start().await;
    assert_eq!(operator.state(&format!("clan:{KEY}"))["gold"], 5);
    assert_eq!(operator.export(&[ROOM]), file);
    operator.run(&["dispose", ROOM]);
}

#[tokio::test]
async fn order_of_keys_survives_an_import_and_an_export() {
    let mut operator = Operator::start(2, &["--bootstrap-expect", "2"]).await;
    let _member = operator.member(1).await;
    let file = operator.run(&["export", ROOM]).replace(r#""turns": {}"#, r#""turns": {"zoe": 1, "ada": 2, "max": 3}"#);
    fs::write(operator.file(), file).expect("a file");
    operator.run(&["import", "room.json", "--replace"]);
    let _member = operator.member(1).await;
    for (asked, flags) in [(0, &[][..]), (1, &[]), (0, &["--saved"])] {
        operator.asked = asked;
        let file: String = operator.run(&[&["export", ROOM], flags].concat()).split_whitespace().collect();
        assert!(file.contains(r#""turns":{"zoe":1,"ada":2,"max":3}"#), "{file}");
    }
}
