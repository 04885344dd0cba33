//! A room whose code ends the process is parked and named, while a supervisor restarts the dead servers.

use std::{fs, hint::black_box, os::unix::process::ExitStatusExt, time::Duration};

use nix::sys::signal::{Signal, raise};
use roomraft::{internals::game_from, prelude::*};
use rustix::process::{Resource, Rlimit, setrlimit};
use test_support::{
    player::Player as Visitor,
    process::{ARGUMENTS, Cluster, Node},
    redis::RedisServer,
    wait::until,
};

use crate::rollbacks::rollbacks_of_player;

/// A room whose key names the hook that ends the process.
#[derive(Default, Serialize, Deserialize)]
struct Mine {
    key: String,
    is_armed: bool,
}

/// Ends the process in the way that `CRASH_BY` names, by default with an abort.
fn crash() {
    match std::env::var("CRASH_BY").as_deref() {
        Ok("kill") => raise(Signal::SIGKILL).expect("a signal"),
        Ok("recursion") => _ = recurse(u64::MAX),
        Ok("allocation") => drop(black_box(Vec::<u8>::with_capacity(1 << 60))),
        _ => std::process::abort(),
    }
}

/// With `SLOW_STARTS`, the town's restore is still running when a creation that began with it crashes.
fn load_slowly(millis: u64) {
    if std::env::var_os("SLOW_STARTS").is_some() {
        std::thread::sleep(Duration::from_millis(millis));
    }
}

fn recurse(depth: u64) -> u64 {
    if depth == 0 { 0 } else { black_box(recurse(depth - 1)) + 1 }
}

fn lone_node() -> Cluster {
    Cluster::new(1, &["--bootstrap-expect", "1"])
}

fn crashing_by(way: &str, mut cluster: Cluster) -> Cluster {
    cluster.nodes.iter_mut().for_each(|node| node.set_variable("CRASH_BY", way));
    cluster
}

impl Room for Mine {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().spectators(1).reconnect_grace(Duration::ZERO);
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::from_secs(1));

    fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.key = ctx.key().expect("a named room");
        if self.key == "create" {
            load_slowly(100);
            crash();
        }
        Ok(())
    }

    fn on_join(&mut self, ctx: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        ctx.set_timer("fuse", Duration::from_secs(if self.key == "wake" { 4 } else { 1 }), &());
        ctx.save();
        Ok(())
    }

    fn on_timer(&mut self, ctx: &mut RoomContext, _: &str, _: Value) {
        match self.key.as_str() {
            "timer" => crash(),
            "work" => {
                self.is_armed = true;
                ctx.save();
                ctx.wait_for(async { crash() }, |_: &mut Self, _, ()| {});
            }
            _ => {}
        }
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        if self.key == "wake" {
            crash();
        } else if self.is_armed {
            self.on_timer(ctx, "fuse", Value::Null);
        }
        Ok(())
    }
}

/// A room whose tick ends the process, two seconds after each start.
#[derive(Default, Serialize, Deserialize)]
struct Ticker {
    #[serde(skip)]
    ticks: u32,
}

impl Room for Ticker {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(30).auto_dispose(false);

    fn on_join(&mut self, ctx: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        ctx.save();
        Ok(())
    }

    fn on_tick(&mut self, _: &mut RoomContext, _: f32) {
        self.ticks += 1;
        if self.ticks == 60 {
            crash();
        }
    }
}

/// A room without bugs, unless `CRASH_ON_READ` is set.
#[derive(Default, Serialize, Deserialize)]
struct Town {
    #[serde(deserialize_with = "read")]
    size: u8,
}

fn read<'de, D: serde::Deserializer<'de>>(from: D) -> Result<u8, D::Error> {
    if std::env::var_os("CRASH_ON_READ").is_some() {
        crash();
    }
    u8::deserialize(from)
}

impl Room for Town {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().max_players(1000).auto_dispose(false);

    fn on_restore(&mut self, _: &mut RoomContext) -> Result<(), RoomError> {
        load_slowly(200);
        Ok(())
    }

    fn on_join(&mut self, ctx: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        ctx.save();
        Ok(())
    }
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if let Ok(flags) = std::env::var(ARGUMENTS) {
        setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) }).expect("a lower limit");
        let command = std::env::var("COMMAND").ok();
        let words = ["game"].into_iter().chain(command.as_deref()).chain(flags.lines());
        game_from(&words.map(Into::into).collect::<Vec<_>>())
            .named::<Mine>("mine")
            .named::<Ticker>("ticker")
            .named::<Town>("town")
            .run()
            .expect("it serves");
    }
}

struct Supervisor {
    cluster: Cluster,
    /// Whether dead servers lose their crash markers, as with a disk that is replaced.
    loses_files: bool,
    deaths: usize,
}

impl Supervisor {
    async fn start(mut cluster: Cluster, loses_files: bool) -> Self {
        for node in &mut cluster.nodes {
            node.serve_by("crashes::serve");
        }
        cluster.start().await;
        Self { cluster, loses_files, deaths: 0 }
    }

    async fn on_redis(redis: &RedisServer, has_partners: bool, loses_files: bool) -> Self {
        let flags = ["--adapter", "redis", "--redis-url", &redis.url(), "--server-ttl-ms", "3000"];
        Self::start(Cluster::new(if has_partners { 3 } else { 1 }, &flags), loses_files).await
    }

    fn restart_dead(&mut self) {
        for node in &mut self.cluster.nodes {
            if node.has_exited() {
                self.deaths += 1;
                restart(node, self.loses_files);
            }
        }
    }

    async fn visit_town(&mut self) {
        until("a seat in the town", async || {
            self.restart_dead();
            Box::pin(join(self.cluster.any(), "town", "quiet")).await
        })
        .await;
    }

    /// Ends the first node, and waits until the town runs again.
    async fn end_node_by(&mut self, signal: Signal) {
        let node = &mut self.cluster.nodes[0];
        node.signal(signal);
        assert_eq!(node.exit().await.signal(), Some(signal as i32));
        restart(node, self.loses_files);
        self.visit_town().await;
    }

    /// Starts a room with a bug, and returns the reason for which it is parked after that many deaths.
    async fn contain(&mut self, room_type: &str, bug: &str, deaths: usize) -> String {
        drop(join(self.cluster.any(), room_type, bug).await);
        let (room_id, reason) = until("a parked room", async || {
            self.restart_dead();
            let rooms = self.cluster.any().rooms().await?;
            let failure = |room: &Value| {
                let reason = room["failure"]["reason"].as_str().filter(|reason| reason.contains(bug))?;
                Some((room["roomId"].as_str()?.to_owned(), reason.to_owned()))
            };
            rooms.iter().find_map(failure).ok_or(format!("{} deaths, {rooms:?}", self.deaths))
        })
        .await;
        self.restart_dead();
        let log: String = self.cluster.nodes.iter().map(Node::log).collect();
        assert_eq!(self.deaths, deaths, "{log}");
        assert!(log.lines().any(|line| line.contains("ERROR") && line.contains(&room_id)), "{log}");
        reason
    }

    async fn contain_beside_a_town(mut self, bug: &str) {
        self.visit_town().await;
        let room_type = if bug == "tick" { "ticker" } else { "mine" };
        let reason = self.contain(room_type, bug, 3).await;
        assert!(join(self.cluster.any(), room_type, bug).await.is_err());
        assert!(reason.contains("crashed in the code of room"), "{reason}");
        self.visit_town().await;
    }
}

fn restart(node: &mut Node, loses_markers: bool) {
    if loses_markers {
        let _ = fs::remove_file(node.data_dir.join("crash-markers"));
    }
    node.start();
}

async fn join(node: &Node, room_type: &str, key: &str) -> Result<Visitor, String> {
    let input = json!({ "roomType": room_type, "roomKey": key });
    let joined = async { Visitor::connect(&node.gateway).await?.join_with(input).await };
    joined.await.map(|(player, _)| player).map_err(|error| format!("{error:?}"))
}

#[tokio::test]
async fn partner_names_a_crashing_timer() {
    Supervisor::start(crashing_by("recursion", Cluster::new(3, &[])), true).await.contain_beside_a_town("timer").await;
}

#[tokio::test]
async fn crashing_tick_is_parked() {
    Supervisor::start(crashing_by("recursion", lone_node()), false).await.contain_beside_a_town("tick").await;
}

#[tokio::test]
async fn crashing_wake_is_parked() {
    Supervisor::start(Cluster::new(3, &[]), false).await.contain_beside_a_town("wake").await;
}

#[tokio::test]
async fn single_node_names_crashing_background_work() {
    Supervisor::start(crashing_by("allocation", lone_node()), false).await.contain_beside_a_town("work").await;
}

#[tokio::test]
async fn crashing_creation_is_not_repeated() {
    Supervisor::start(lone_node(), false).await.contain_beside_a_town("create").await;
}

#[tokio::test]
async fn room_that_starts_beside_a_crashing_creation_is_not_parked() {
    let mut cluster = lone_node();
    cluster.nodes[0].set_variable("SLOW_STARTS", "1");
    Supervisor::start(cluster, false).await.contain_beside_a_town("create").await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn partner_names_a_crashing_room_on_redis() {
    let redis = RedisServer::start(&[]);
    Supervisor::on_redis(&redis, true, true).await.contain_beside_a_town("timer").await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn file_names_a_crashing_room_on_redis() {
    let redis = RedisServer::start(&[]);
    Supervisor::on_redis(&redis, false, false).await.contain_beside_a_town("timer").await;
}

#[tokio::test]
async fn loop_of_out_of_memory_kills_costs_five_deaths() {
    let reason = Supervisor::start(crashing_by("kill", lone_node()), false).await.contain("mine", "timer", 5).await;
    assert!(reason.contains("four servers in a row"), "{reason}");
}

#[tokio::test]
async fn kills_without_markers_park_no_room() {
    let mut supervisor = Supervisor::start(lone_node(), true).await;
    supervisor.visit_town().await;
    for _ in 0..5 {
        supervisor.end_node_by(Signal::SIGKILL).await;
    }
    assert!(!supervisor.cluster.any().log().contains("may crash servers"));
}

#[tokio::test]
async fn sigabrt_from_outside_still_ends_the_process() {
    let mut supervisor = Supervisor::start(lone_node(), false).await;
    supervisor.visit_town().await;
    // The first marker installs the handler.
    supervisor.end_node_by(Signal::SIGKILL).await;
    supervisor.end_node_by(Signal::SIGABRT).await;
}

#[tokio::test]
async fn dev_keeps_a_crashing_room() {
    let mut cluster = lone_node();
    cluster.nodes = vec![Node::dev(cluster.folder.path()).with_variable("COMMAND", "dev")];
    Supervisor::start(cluster, false).await.contain("mine", "timer", 3).await;
}

#[tokio::test]
async fn crash_in_the_check_of_saved_rooms_is_not_repeated() {
    let mut supervisor =
        Supervisor::start(Cluster::new(1, &["--bootstrap-expect", "1", "--enable-failover", "false"]), false).await;
    supervisor.visit_town().await;
    let node = &mut supervisor.cluster.nodes[0];
    node.signal(Signal::SIGTERM);
    node.exit().await;
    node.set_variable("CRASH_ON_READ", "1");
    node.start();
    node.exit().await;
    node.start();
    until("a start without the check", async || node.log().find("is not checked").ok_or_else(|| node.log_tail())).await;
}

/// A follower's claim reply lacks the attempts, which tell a wake from a failover.
#[tokio::test]
async fn wake_on_a_follower_is_no_rollback() {
    let Supervisor { cluster, .. } = Supervisor::start(Cluster::new(3, &[]), false).await;
    let follower = &cluster.nodes[cluster.follower().await];
    drop(join(follower, "mine", "harmless").await.expect("a seat"));
    let room = until("sleep", async || {
        follower.rooms().await?.pop().filter(|room| room["isAsleep"] == true).ok_or(String::new())
    })
    .await;
    let mut spectator = Visitor::connect(&follower.gateway).await.expect("a connection");
    spectator.call("JoinRoom", json!({ "watch": true, "roomId": room["roomId"] })).await.expect("it wakes");
    assert_eq!(rollbacks_of_player(&mut spectator).await, 0);
}
