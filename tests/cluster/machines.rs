//! Runs the manual's page on a cluster. Each machine is a network namespace and a directory.

mod going_public;
mod one_machine;
mod platform;
mod power_loss;
mod short_faults;

use std::{
    env, fs,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use serde_json::{Value, json};
use test_support::{
    command::binary,
    lan::{self, INSIDE},
    manual::snippet,
    player::Player,
    wait::until,
};

const PAGE: &str = "src/guide/cluster.md";

const PREPARATION: &str = r"
mkdir 10.0.0.{1,2,3}
redis-server --bind 10.0.0.9 127.0.0.1 --protected-mode no --save '' > redis.log &
";
/// The nodes start before a name of Redis resolves, and show that they wait. The first Sentinel's name never resolves.
const LATE_NAME: &str = r"
echo 'hosts: files' > nsswitch.conf; mount --bind nsswitch.conf /etc/nsswitch.conf
echo '127.0.0.1 localhost' > hosts; mount --bind hosts /etc/hosts
echo 'sentinel monitor game 10.0.0.9 6379 1' > sentinel.conf
redis-server sentinel.conf --sentinel --bind 10.0.0.9 > sentinel.log &
export ROOMRAFT_SECRET=$(roomraft cert secret)
export ROOMRAFT_REDIS_URL='redis://gone.test:26379,redis://late.test:26379?sentinel_master=game'
for n in 1 2 3; do
  ssh 10.0.0.$n roomraft node --server-id s$n --gateway 10.0.0.$n:3000 --room world=relay --fast-failover \
    > 10.0.0.$n/node.log 2>&1 &
  until ssh 10.0.0.$n roomraft status 2>&1 | grep -q 'waits for Redis'; do sleep 0.2; done
done
echo '10.0.0.9 late.test' >> hosts
for n in 1 2 3; do healthy $n; done
";
const SSH: &str = r#"cd "$1"; host=$1; shift; exec nsenter --net="/run/netns/$host" sh -c "$*""#;
const SCP: &str = r#"cp "$1" "$2" "${3%:}""#;

#[tokio::test]
#[ignore = "needs redis-server, ip and user namespaces"]
async fn room_keeps_its_state_from_first_start_to_redis_in_user_namespace() {
    if is_inside("room_keeps_its_state_from_first_start_to_redis_in_user_namespace") {
        follow_the_page(&format!(r#"exec "{}" "$@""#, binary().display()), Kind::Sync).await;
    }
}

#[tokio::test]
#[ignore = "needs redis-server, ip and user namespaces"]
async fn embedded_server_keeps_a_room_from_first_start_to_redis_in_user_namespace() {
    if is_inside("embedded_server_keeps_a_room_from_first_start_to_redis_in_user_namespace") {
        let embedded = binary().with_file_name("examples/embedded_server");
        let (embedded, binary) = (embedded.display(), binary().display().to_string());
        follow_the_page(&format!(r#"[ "$1" != node ] || exec "{embedded}" "$3"; exec "{binary}" "$@""#), Kind::Relay)
            .await;
    }
}

#[tokio::test]
#[ignore = "needs redis-server, ip and user namespaces"]
async fn nodes_that_start_before_redis_has_a_name_get_standbys_in_user_namespace() {
    if is_inside("nodes_that_start_before_redis_has_a_name_get_standbys_in_user_namespace") {
        let folder = machines(&format!(r#"exec "{}" "$@""#, binary().display()));
        shell(folder.path(), LATE_NAME);
        until_copied(&mut World::new(Kind::Relay).play().await, Kind::Relay).await;
        let witnesses = || [1, 2, 3].map(|n| metric(n, "roomraft_witnesses "));
        until("two witnesses each", async || (witnesses() == [Some(2); 3]).then_some(()).ok_or_else(witnesses)).await;
    }
}

/// `roomraft` is the script of that command.
fn machines(roomraft: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a temporary directory");
    for (name, script) in [("roomraft", roomraft), ("ssh", SSH), ("scp", SCP)] {
        let path = folder.path().join(name);
        fs::write(&path, format!("#!/bin/sh\n{script}\n")).expect("a script");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("an executable");
    }
    lan::create(3);
    shell(folder.path(), PREPARATION);
    folder
}

async fn follow_the_page(roomraft: &str, kind: Kind) {
    let folder = machines(roomraft);
    let step = |heading| shell(folder.path(), &snippet(PAGE, heading, "sh"));
    step("Configure");
    step("Start");
    let mut world = World::new(kind);
    // Nobody leaves, because that would save the room.
    let mut players = vec![world.play().await];
    step("Play");
    for heading in ["Kill a server", "Update", "Back up", "Stop", "Move to Redis", "Kill a server", "Update"] {
        if heading == "Kill a server" {
            until_copied(players.last_mut().expect("a player"), kind).await;
        }
        if heading == "Move to Redis" {
            move_to_redis(folder.path());
        } else {
            step(heading);
        }
        if heading == "Stop" {
            step("Start");
        }
        // The stop has saved the last turn, so a backup has it. The embedded server has another data directory.
        if heading == "Stop" && matches!(kind, Kind::Sync) {
            for rehearsal in ["Back up", "Lose a machine", "Restore"] {
                step(rehearsal);
            }
        }
        players.push(world.play().await);
    }
}

/// Redis is in its default protected mode at first.
fn move_to_redis(folder: &Path) {
    let [dry_run, copy, start] = ["Move to Redis", "Copy the rooms", "Start on Redis"]
        .map(|heading| snippet("src/guide/redis.md", heading, "sh"));
    let script = format!(
        r"
        try() {{ {dry_run} }}
        redis-cli config set protected-mode yes
        try 2>&1 | grep 'in protected mode'
        redis-cli config set requirepass PASSWORD
        try > report 2>&1 || true
        cat report
        grep '1 rooms would be copied' report
        tail -n 1 report | grep 'is not drained'
        {{ {copy} }} > report
        tail -n 1 report | grep 'Send players to the servers on Redis'
        {start}
        if grep 'Redis has no rooms' */node.log; then exit 1; fi"
    );
    shell(folder, &script);
}

/// A kill may lose the last 0.1 s, so the player goes on until a standby has a later change.
async fn until_copied(player: &mut Player, kind: Kind) {
    let (drawing, mut moves) = ("x".repeat(10_000), tokio::time::interval(Duration::from_millis(200)));
    let has_copy = |n| metric(n, "roomraft_standby_bytes ") > Some(drawing.len());
    until("a copy on a standby", async || {
        kind.write(player, "drawing", json!(drawing)).await;
        moves.tick().await;
        (1..=3).any(has_copy).then_some(()).ok_or("none")
    })
    .await;
}

fn metric(n: u8, prefix: &str) -> Option<usize> {
    const METRICS: &str =
        r"exec 3<> /dev/tcp/127.0.0.1/9400; printf 'GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n' >&3; cat <&3";
    let output =
        Command::new("nsenter").arg(format!("--net=/run/netns/10.0.0.{n}")).args(["bash", "-c", METRICS]).output();
    let metrics = String::from_utf8(output.expect("nsenter starts").stdout).expect("text");
    metrics.lines().find_map(|line| line.strip_prefix(prefix)?.parse().ok())
}

/// The page's room is a `sync`, and that of the embedded server a `relay`.
#[derive(Clone, Copy)]
enum Kind {
    Sync,
    Relay,
}

impl Kind {
    async fn write(self, player: &mut Player, key: &str, value: Value) {
        let (call, data) = match self {
            Self::Sync => ("set", json!({ "shared": { key: value } })),
            Self::Relay => ("$set", json!({ "key": key, "value": value })),
        };
        player.say(call, data).await.expect("a connection");
    }

    async fn next_turn(self, player: &mut Player) -> Value {
        let mut state = player.heard("$state").await.expect("a state");
        match self {
            Self::Sync => state["shared"]["turn"].take(),
            Self::Relay => state["turn"].take(),
        }
    }
}

struct World {
    kind: Kind,
    room_id: Option<String>,
    turn: u32,
}

impl World {
    fn new(kind: Kind) -> Self {
        Self { kind, room_id: None, turn: 0 }
    }

    /// Joins through the first machine, checks that the room has the last turn, and makes the next.
    async fn play(&mut self) -> Player {
        let input = self.room_id.as_ref().map_or(json!({ "roomType": "world" }), |id| json!({ "roomId": id }));
        let join = async || Player::connect("10.0.0.1:3000").await?.join_with(input.clone()).await;
        let (mut player, place) = Box::pin(until("a seat", join)).await;
        if self.room_id.replace(place.room_id).is_some() {
            assert_eq!(self.kind.next_turn(&mut player).await, self.turn);
        }
        self.turn += 1;
        self.kind.write(&mut player, "drawing", Value::Null).await;
        self.kind.write(&mut player, "turn", json!(self.turn)).await;
        while self.kind.next_turn(&mut player).await != self.turn {}
        player
    }
}

#[track_caller]
fn shell(folder: &Path, script: &str) {
    let path = format!("{}:{}:/usr/sbin", folder.display(), env::var("PATH").expect("a path"));
    let functions = snippet(PAGE, "Three shell functions", "sh");
    let mut bash = Command::new("timeout");
    bash.args(["90", "bash", "-ec", &(functions + script)]).current_dir(folder).env("PATH", path);
    let is_done = bash.env_remove(INSIDE).stdin(Stdio::null()).status().expect("bash starts").success();
    let logs =
        || [1, 2, 3].map(|n| fs::read_to_string(folder.join(format!("10.0.0.{n}/node.log"))).unwrap_or_default());
    assert!(is_done, "{script}\n{}", logs().join("\n---\n"));
}

/// Outside, runs `test` again in new namespaces. All its processes end with it.
fn is_inside(test: &str) -> bool {
    if env::var_os(INSIDE).is_some() {
        return true;
    }
    let mut unshare = lan::this_program_inside();
    unshare.args([&format!("machines::{test}"), "--exact", "--ignored", "--nocapture"]);
    let output = unshare.output().expect("unshare starts");
    let printed = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
    println!("{printed}");
    assert!(output.status.success() && printed.contains("1 passed"), "it has failed in its namespaces");
    false
}
