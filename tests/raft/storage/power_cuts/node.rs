//! Simulates power cuts on a whole node that bootstraps a cluster, grants locks and compacts its log. After each power
//! cut, the node must restart in the same cluster, and every granted lock must still be held.

use std::{
    fs::{self, File},
    io::Write,
    path::Path,
    time::Duration,
};

use roomraft::{
    adapter::{Consistency, DistributedAdapter},
    internals::raft_node,
    model::{LockToken, ServerId},
    quic::{ClusterSecret, ClusterSecurity},
    raft::{RaftAdapter, RaftConfig, RaftOptions},
};
use serde::{Deserialize, Serialize};

use super::{
    cuts::Moment,
    recording::{Play, Recording},
    replay::Effect,
};

/// Environment variable that passes the recording directory to the child process.
pub(crate) const FOLDER: &str = "TEST_POWER_CUT_NODE";
const LOCKS: usize = 300;
const HELD: Duration = Duration::from_hours(1);
/// Generous startup timeout that allows for a loaded machine.
const DEADLINE: Duration = Duration::from_mins(1);

/// A progress report from the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Report {
    Cluster(String),
    Granted { key: String, token: LockToken },
}

fn node(disk: &Path, address: &str) -> RaftAdapter {
    let secret = ClusterSecret::parse("the secret of a node without power").expect("long enough");
    let name = ServerId::new("s1").expect("a name");
    let mut config = RaftConfig::new(name, disk.join("data"), ClusterSecurity::Secret(secret));
    config.listen = address.parse().expect("an address");
    config.snapshots.log_bytes = 64 * 1024;
    config.snapshots.entries_kept = 20;
    RaftAdapter::new(RaftOptions::new(config))
}

/// Entry point of the traced child process. Starts a node and acquires locks.
pub(crate) async fn run(folder: &Path) {
    let address = fs::read_to_string(folder.join("address")).expect("read");
    let mut report = File::create(folder.join("report")).expect("made");
    let mut say = |what: Report| report.write_all(&serde_json::to_vec(&what).expect("plain data")).expect("written");
    let node = node(&folder.join("disk"), &address);
    node.connect().await.expect("connected");
    say(Report::Cluster(cluster(&node)));
    for number in 0..LOCKS {
        // Long keys make the log reach its size limit quickly.
        let key = format!("lock-{number}-{:x<400}", "");
        let token = node.acquire_lock(&key, HELD).await.expect("acquired").expect("it was free");
        say(Report::Granted { key, token });
    }
    std::process::exit(0);
}

fn cluster(node: &RaftAdapter) -> String {
    raft_node(node).expect("connected").status().cluster_id.expect("a cluster")
}

/// Runs a node on an empty disk and records its system calls.
pub(crate) fn record(folder: &Path) -> Recording {
    Recording::prepare(folder, None);
    fs::write(folder.join("address"), test_support::ports::free_address().to_string()).expect("written");
    Recording::run(folder, "storage::power_cuts::node_process", FOLDER);
    Recording::load(folder)
}

/// A position in the node's recording.
pub(crate) struct NodeMoment<'a> {
    play: Play<'a>,
    address: String,
    said: Vec<Report>,
}

impl<'a> NodeMoment<'a> {
    pub(crate) fn begin(recording: &'a Recording, folder: &Path) -> Self {
        let address = fs::read_to_string(folder.join("address")).expect("read");
        Self { play: recording.play(), address, said: Vec::new() }
    }
}

impl Moment for NodeMoment<'_> {
    fn next_change(&mut self) -> bool {
        while let Some(effect) = self.play.next() {
            let Effect::Report(report) = effect else { return true };
            self.said.push(serde_json::from_str(&report).expect("a report"));
        }
        false
    }

    fn play(&self) -> &Play<'_> {
        &self.play
    }

    async fn start(&self, disk: &Path) -> Result<(), String> {
        let node = node(disk, &self.address);
        let started = tokio::time::timeout(DEADLINE, async {
            node.connect().await?;
            node.servers(Consistency::Linearizable).await
        });
        started.await.map_err(|_| "it does not become ready")?.map_err(|error| error.to_string())?;
        let registry = raft_node(&node).expect("connected").registry().view();
        let missing = self.said.iter().find(|said| match said {
            Report::Cluster(name) => *name != cluster(&node),
            Report::Granted { key, token } => registry.lock(key).is_none_or(|lock| lock.token != *token),
        });
        node.disconnect().await.map_err(|error| error.to_string())?;
        missing.map_or(Ok(()), |missing| Err(format!("it does not know any more: {missing:?}")))
    }
}
