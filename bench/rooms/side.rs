//! Starts the servers and the players of one turn.

use std::{env, path::Path, process::Command, time::Duration};

use bench_support::{child::Child, etcd::Etcd};
use serde_json::{Value, json};
use test_support::{
    ports::free_address,
    process::{Cluster, Node},
    redis::RedisServer,
};

use crate::{
    script::{self, FOLDER},
    turn::Turn,
};

pub const PACKAGES: [&str; 8] = [
    "@colyseus/core@0.18",
    "@colyseus/ws-transport@0.18",
    "@colyseus/schema@5",
    "@colyseus/sdk@0.18",
    "express",
    "ws",
    "ioredis",
    "etcd3",
];

#[derive(Clone, Copy)]
pub enum Side<'a> {
    /// Three Raft nodes of this program.
    Game(&'a Path),
    /// Three Raft nodes of the binary, with the script of this name as the type `world`.
    Script(&'a str),
    /// Like `Script`, but one node, which has no standby. The second field is the type's `copy_rate`.
    Alone(&'a str, u32),
    /// One process, with the room of this name in `peer.mjs` as the type `world`.
    Colyseus(&'a str),
    /// Its table, which saves each move to a Redis with two replicas. All three sync each write.
    ColyseusOnRedis,
    /// Its table, which saves each move to three etcd nodes.
    ColyseusOnEtcd,
    /// One process of `floor`.
    Floor,
}

pub struct Players {
    pub script: &'static str,
    pub rooms: usize,
    pub seats: usize,
    /// An object with what else the script reads.
    pub plan: Value,
}

impl Side<'_> {
    pub fn play(self, players: Players, time: Duration) -> Turn {
        match self {
            Self::Game(game) => players.on_nodes(3, |node| node.with_game(game), time),
            Self::Script(name) => {
                let room = format!("world={}/bench/rooms/{name}.js", env!("CARGO_MANIFEST_DIR"));
                players.on_nodes(3, |node| node.with(&["--room", &room]), time)
            }
            Self::Alone(name, copy_rate) => {
                let room = format!("world={}/bench/rooms/{name}.js,copy_rate={copy_rate}", env!("CARGO_MANIFEST_DIR"));
                players.on_nodes(1, |node| node.with(&["--room", &room, "--bootstrap-expect", "1"]), time)
            }
            Self::Colyseus(name) => players.on_colyseus(&[name], &[], time),
            Self::ColyseusOnRedis => {
                let servers = replicated_redis();
                players.on_colyseus(
                    &["table", "redis", &servers[0].url()],
                    &servers.each_ref().map(RedisServer::pid),
                    time,
                )
            }
            Self::ColyseusOnEtcd => {
                let etcd = Etcd::without_driver(&[]).expect("etcd is installed");
                players.on_colyseus(&["table", "etcd", etcd.url(0), etcd.url(1), etcd.url(2)], &etcd.processes(), time)
            }
            Self::Floor => {
                let (program, address) = (env::current_exe().expect("this program"), free_address());
                let mut server = Child::spawn(Command::new(program).args(["--floor", &address.to_string()]));
                assert_eq!(server.answer(), "ready");
                players.play("roomraft", vec![json!({ "address": address })], &[server.id()], time)
            }
        }
    }
}

/// Returns a master and its two replicas.
fn replicated_redis() -> [RedisServer; 3] {
    let durable = ["--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"];
    let master = RedisServer::start(&durable);
    let port = master.port.to_string();
    let replica = || RedisServer::start(&[&durable[..], &["--replicaof", "127.0.0.1", &port]].concat());
    let servers = [master, replica(), replica()];
    servers[1..].iter().for_each(|replica| replica.wait_for(&["info", "replication"], "master_link_status:up"));
    servers
}

impl Players {
    /// The CPU time of the `stores` counts too.
    fn on_colyseus(self, arguments: &[&str], stores: &[u32], time: Duration) -> Turn {
        let address = free_address();
        let server = script::start("peer.mjs", &[&[FOLDER, &address.port().to_string()], arguments].concat());
        let ids: Vec<_> = stores.iter().map(u32::to_string).chain([server.id()]).collect();
        self.play("colyseus", vec![json!({ "address": address })], &ids, time)
    }

    fn on_nodes(self, count: usize, with_rooms: impl Fn(Node) -> Node, time: Duration) -> Turn {
        let mut cluster = Cluster::new(count, &["--capacity", "1000"]);
        cluster.nodes = cluster.nodes.into_iter().map(with_rooms).collect();
        bench_support::runtime().block_on(cluster.start());
        let servers = cluster.nodes.iter().map(|node| json!({ "id": node.server_id, "address": node.gateway }));
        let ids: Vec<_> = cluster.nodes.iter().map(|node| node.process().expect("a process").to_string()).collect();
        self.play("roomraft", servers.collect(), &ids, time)
    }

    fn play(mut self, side: &str, servers: Vec<Value>, process_ids: &[String], time: Duration) -> Turn {
        self.plan["servers"] = servers.into();
        self.plan["rooms"] = self.rooms.into();
        self.plan["seats"] = self.seats.into();
        let script = || script::start(self.script, &[side, &self.plan.to_string(), FOLDER]);
        Turn::watch(process_ids, script, self.rooms * self.seats, time)
    }
}
