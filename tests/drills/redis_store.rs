//! A master with a replica and three Sentinels, or a Redis Cluster of three such pairs.
//!
//! Redis fails over only when the drill says so. A failover caused by a slow machine would lose writes outside a split.

use std::{cell::Cell, path::Path};

use redis::Commands;
use test_support::{
    ports::free_port,
    process::Node,
    redis::{RedisCluster, RedisServer},
};

use crate::{
    ledger::{Coins, Contents},
    links::{Host, Links, source_address, user},
    plan::{SERVERS_MAX, Setup},
    wait::until,
};

const SENTINELS: [usize; 3] = [2, 3, 4];

/// Indices of `RedisStore::processes`.
#[derive(Debug, Clone, Copy)]
pub struct Pair {
    pub master: usize,
    pub replica: usize,
}

pub struct RedisStore {
    pub links: Links,
    pub processes: Vec<RedisServer>,
    /// The first has the leases.
    pub pairs: Vec<Pair>,
    pub sentinels: &'static [usize],
    /// The port of each process's proxy, which it announces as its own.
    ports: Vec<u16>,
}

impl RedisStore {
    /// Starts Redis with its logs in `folder`.
    pub fn start(setup: Setup, folder: &Path) -> Self {
        let mut store = Self {
            links: Links::default(),
            processes: Vec::new(),
            pairs: Vec::new(),
            sentinels: &[],
            ports: Vec::new(),
        };
        if setup == Setup::Sentinel {
            store.start_sentinels(folder);
        } else {
            store.start_cluster(folder);
        }
        store
    }

    pub fn configure(&self, nodes: &mut [Node]) {
        for (server, node) in nodes.iter_mut().enumerate() {
            node.set_variable("ROOMRAFT_REDIS_URL", &self.url(&format!("{}:any@", user(server))));
            node.set_variable("ROOMRAFT_REDIS_SHARDS", "2");
            node.set_variable("ROOMRAFT_SERVER_TTL_MS", "2000");
        }
    }

    pub fn url(&self, login: &str) -> String {
        let (first, query) = self.sentinels.first().map_or((0, ""), |first| (*first, "?sentinel_master=game"));
        let urls: Vec<_> = self.ports[first..].iter().map(|port| format!("redis://{login}127.0.0.1:{port}")).collect();
        urls.join(",") + query
    }

    /// Waits until each replica has all that its master has now, and everybody knows their roles.
    pub async fn replicated(&self) {
        for Pair { master, replica } in self.pairs.iter().copied() {
            let process = &self.processes[replica];
            process.wait_for(&["role"], &format!("{}\nconnected", self.ports[master]));
            let offset = self.offset(master);
            until("replication", async || (self.offset(replica) >= offset).then_some(()).ok_or("it lags")).await;
            if self.sentinels.is_empty() {
                let id = self.processes[master].cli(&["cluster", "myid"]);
                for other in &self.processes {
                    other.wait_for(&["cluster", "replicas", id.trim()], &format!(":{}@", self.ports[replica]));
                }
            }
            for sentinel in self.sentinels {
                let port = format!("\nport\n{}\n", self.ports[master]);
                self.processes[*sentinel].wait_for(&["sentinel", "master", "game"], &port);
                self.processes[*sentinel].wait_for(&["sentinel", "replicas", "game"], "master-link-status\nok");
            }
        }
    }

    /// Promotes a pair's replica. Redis itself tells the others, and deposes the master when it returns.
    pub fn fail_over(&mut self, pair: usize) {
        let Pair { master, replica } = self.pairs[pair];
        match self.sentinels.last() {
            Some(sentinel) => self.processes[*sentinel].wait_for(&["sentinel", "failover", "game"], "OK"),
            None => self.processes[replica].wait_for(&["cluster", "failover", "takeover"], "OK"),
        }
        self.processes[replica].wait_for(&["role"], "master");
        self.pairs[pair] = Pair { master: replica, replica: master };
    }

    /// How much of the replication stream a process has.
    pub fn offset(&self, process: usize) -> u64 {
        self.replication(process, "master_repl_offset")
    }

    /// Reads the snapshots of these processes.
    pub fn contents(&self, processes: impl IntoIterator<Item = usize>) -> Contents {
        let mut contents = Contents::new();
        for process in processes {
            let mut connection = self.connect(process);
            if self.sentinels.is_empty() {
                redis::cmd("READONLY").exec(&mut connection).unwrap();
            }
            for key in connection.keys::<_, Vec<String>>("*:snap:*").unwrap() {
                let snapshot: Vec<u8> = connection.get(&key).unwrap();
                let room = key.split_once(":snap:").unwrap().1;
                contents.entry(room.to_owned()).or_default().extend(coins_in(&snapshot));
            }
        }
        contents
    }

    fn replication(&self, process: usize, field: &str) -> u64 {
        let info: redis::InfoDict = redis::cmd("INFO").arg("replication").query(&mut self.connect(process)).unwrap();
        info.get(field).unwrap()
    }

    fn connect(&self, process: usize) -> redis::Connection {
        redis::Client::open(self.processes[process].url()).unwrap().get_connection().unwrap()
    }

    fn start_sentinels(&mut self, folder: &Path) {
        for _ in 0..2 {
            self.add(folder, |port| format!("--replica-announce-ip 127.0.0.1 --replica-announce-port {port}"));
        }
        let master = self.ports[0];
        self.command(1, &format!("replicaof 127.0.0.1 {master}"));
        for sentinel in SENTINELS {
            // Servers name their user only to a Sentinel that has a password.
            self.add(folder, |_| "--requirepass sesame --sentinel".to_owned());
            for command in [
                "debug tilt-trigger 600000 info-period 500 publish-period 300",
                "config set announce-ip 127.0.0.1",
                &format!("config set announce-port {}", self.ports[sentinel]),
                &format!("monitor game 127.0.0.1 {master} 2"),
                "set game down-after-milliseconds 3600000",
            ] {
                self.command(sentinel, &format!("sentinel {command}"));
            }
        }
        (self.pairs, self.sentinels) = (vec![Pair { master: 0, replica: 1 }], &SENTINELS);
    }

    fn start_cluster(&mut self, folder: &Path) {
        for process in 0..6 {
            let bus = free_port();
            let bus_proxy = self.links.proxy(Host::Redis(process), bus);
            self.add(folder, |port| {
                format!(
                    "--cluster-enabled yes --cluster-replica-no-failover yes --cluster-require-full-coverage no \
                     --cluster-allow-reads-when-down yes --cluster-port {bus} --cluster-announce-ip 127.0.0.1 \
                     --cluster-announce-port {port} --cluster-announce-bus-port {bus_proxy}"
                )
            });
        }
        let cluster = RedisCluster::of(std::mem::take(&mut self.processes));
        let leases = cluster.owner("{servers}");
        self.processes = cluster.servers;
        // `redis-cli` makes masters of the first three.
        for replica in 3..6 {
            let port = self.replication(replica, "master_port");
            let master = self.ports.iter().position(|known| u64::from(*known) == port).unwrap();
            self.pairs.push(Pair { master, replica });
        }
        self.pairs.sort_by_key(|pair| (pair.master != leases, pair.master));
    }

    /// Starts a process. `flags` gets the port of its proxy.
    fn add(&mut self, folder: &Path, flags: impl Fn(u16) -> String) {
        let (process, proxy) = (self.processes.len(), Cell::new(0));
        let log = folder.join(format!("redis{process}.log")).display().to_string();
        self.processes.push(RedisServer::start_with(|_, port| {
            proxy.set(self.links.proxy(Host::Redis(process), port));
            let users = (0..SERVERS_MAX).map(|server| format!("--user {} on nopass ~* &* +@all", user(server)));
            let common = format!("--bind-source-addr {} --repl-diskless-sync-delay 0", source_address(process));
            let flags = users.chain([common, flags(proxy.get())]).collect::<Vec<_>>().join(" ");
            ["--logfile", &log].into_iter().chain(flags.split(' ')).map(str::to_owned).collect()
        }));
        self.ports.push(proxy.get());
    }

    fn command(&self, process: usize, line: &str) {
        assert_eq!(self.processes[process].cli(&line.split(' ').collect::<Vec<_>>()).trim(), "OK", "{line}");
    }
}

fn coins_in(snapshot: &[u8]) -> Coins {
    let text = String::from_utf8_lossy(snapshot);
    text.split(['"', '\\']).filter(|word| word.starts_with("coin-")).map(str::to_owned).collect()
}
