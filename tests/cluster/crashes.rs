//! A room whose code ends the process is parked and named, while a supervisor restarts the dead servers.

use std::{fs, time::Duration};

use nix::sys::signal::{Signal, raise};
use roomraft::prelude::*;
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

/// Ends the process as the out-of-memory killer does. An abort could write a core file.
fn crash() {
    raise(Signal::SIGKILL).expect("a signal");
}

impl Room for Mine {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().spectators(1).reconnect_grace(Duration::ZERO);
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::from_secs(1));

    fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.key = ctx.key().expect("a named room");
        if self.key == "create" {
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

/// A room without bugs, unless `CRASH_ON_READ` is set or `DATABASE` is `down`.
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
        if std::env::var("DATABASE").is_ok_and(|state| state == "down") { Err("no database".into()) } else { Ok(()) }
    }

    fn on_join(&mut self, ctx: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        ctx.save();
        Ok(())
    }
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        Game::from_env()
            .expect("settings")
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
            node.set_flags_as_variables();
        }
        cluster.start().await;
        Self { cluster, loses_files, deaths: 0 }
    }

    async fn on_redis(redis: &RedisServer, has_partners: bool, loses_files: bool) -> Self {
        let flags = ["--adapter", "redis", "--redis-url", &redis.url(), "--server-ttl-ms", "3000"];
        let mut cluster = Cluster::new(3, &flags);
        if !has_partners {
            cluster.nodes = ["s1", "s2"].map(|name| Node::new(cluster.folder.path(), name).with(&flags)).into();
        }
        Self::start(cluster, loses_files).await
    }

    fn restart_dead(&mut self) {
        for node in &mut self.cluster.nodes {
            if node.has_exited() {
                self.deaths += 1;
                if self.loses_files {
                    let _ = fs::remove_file(node.data_dir.join("crash-markers"));
                }
                node.start();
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

    /// Starts a room with a bug, and returns the reason for which it is parked.
    async fn contain(&mut self, bug: &str) -> String {
        let room_type = if bug == "tick" { "ticker" } else { "mine" };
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
        assert!(join(self.cluster.any(), room_type, bug).await.is_err());
        self.restart_dead();
        println!("{bug}: {} deaths", self.deaths);
        assert!((2..=3).contains(&self.deaths), "{} deaths", self.deaths);
        let log: String = self.cluster.nodes.iter().map(Node::log).collect();
        assert!(log.lines().any(|line| line.contains("ERROR") && line.contains(&room_id)), "{log}");
        reason
    }

    async fn contain_beside_a_town(mut self, bug: &str) {
        self.visit_town().await;
        let reason = self.contain(bug).await;
        assert!(reason.contains("crashed in the code of room"), "{reason}");
        self.visit_town().await;
    }
}

async fn join(node: &Node, room_type: &str, key: &str) -> Result<Visitor, String> {
    let input = json!({ "roomType": room_type, "roomKey": key });
    let joined = async { Visitor::connect(&node.gateway).await?.join_with(input).await };
    joined.await.map(|(player, _)| player).map_err(|error| format!("{error:?}"))
}

#[tokio::test]
async fn partner_names_a_crashing_timer() {
    Supervisor::start(Cluster::new(3, &[]), true).await.contain_beside_a_town("timer").await;
}

#[tokio::test]
async fn crashing_tick_is_parked() {
    Supervisor::start(Cluster::new(1, &["--bootstrap-expect", "1"]), false).await.contain_beside_a_town("tick").await;
}

#[tokio::test]
async fn crashing_wake_is_parked() {
    Supervisor::start(Cluster::new(3, &[]), false).await.contain_beside_a_town("wake").await;
}

#[tokio::test]
async fn single_node_names_crashing_background_work() {
    Supervisor::start(Cluster::new(1, &["--bootstrap-expect", "1"]), false).await.contain_beside_a_town("work").await;
}

#[tokio::test]
async fn crashing_creation_is_not_repeated() {
    Supervisor::start(Cluster::new(1, &["--bootstrap-expect", "1"]), false).await.contain_beside_a_town("create").await;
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
#[ignore = "needs redis-server"]
async fn crashes_without_markers_end_after_three_on_redis() {
    let redis = RedisServer::start(&[]);
    let reason = Supervisor::on_redis(&redis, false, true).await.contain("timer").await;
    assert!(reason.contains("no crash markers"), "{reason}");
}

#[tokio::test]
async fn repeated_kills_do_not_park_an_idle_room() {
    let mut supervisor = Supervisor::start(Cluster::new(1, &["--bootstrap-expect", "1"]), false).await;
    for _ in 0..5 {
        supervisor.visit_town().await;
        let node = &mut supervisor.cluster.nodes[0];
        until("a moment at which no room runs", async || {
            node.signal(Signal::SIGSTOP);
            let markers = fs::read(node.data_dir.join("crash-markers")).unwrap_or_default();
            let is_open = markers.first() > Some(&1);
            if is_open {
                node.signal(Signal::SIGCONT);
            }
            (!is_open).then_some(()).ok_or("its marker is open")
        })
        .await;
        node.kill();
        node.start();
    }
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

#[tokio::test]
async fn room_that_failed_before_format_eight_is_retried() {
    let mut cluster = Cluster::new(1, &["--bootstrap-expect", "1"]);
    cluster.nodes[0].set_variable("ROOMRAFT_FORMAT_MAX", "7");
    cluster.nodes[0].set_variable("DATABASE", "down");
    let mut supervisor = Supervisor::start(cluster, false).await;
    supervisor.visit_town().await;
    let node = &mut supervisor.cluster.nodes[0];
    for attempts in 1..=3 {
        node.signal(Signal::SIGTERM);
        node.exit().await;
        node.start();
        until("a failed attempt", async || {
            let has_failed = |room: &Value| room["state"] == "parked" && room["failure"]["attempts"] == attempts;
            node.rooms().await?.pop().filter(has_failed).ok_or_else(|| node.log_tail())
        })
        .await;
    }
    node.kill();
    node.set_variable("ROOMRAFT_FORMAT_MAX", "8");
    node.set_variable("DATABASE", "up");
    node.start();
    supervisor.visit_town().await;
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
