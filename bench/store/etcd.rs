//! An etcd cluster that holds a value for each room. Writes use its HTTP gateway, since their speed is not measured.

use std::thread;

use base64::{Engine, engine::general_purpose::STANDARD};
use bench_support::etcd::Etcd;
use serde_json::{Value, json};
use tokio::process::Command;
use ureq::Agent;

use crate::{
    Stored, game,
    growth::{Store, WRITERS},
    nodes::run,
    usage::{Process, wait_for},
};

/// By default etcd 3.4 keeps 100,000 entries in its log and in memory, whatever their size.
const FLAGS: &[&str] = &["--snapshot-count", "1000", "--quota-backend-bytes", "8000000000"];
/// Old revisions are discarded after this many writes, because roomraft keeps none.
const COMPACT_EVERY: usize = 500;
const ATTEMPTS: usize = 5;
const MEASURED: usize = 2;

pub struct Values {
    etcd: Etcd,
    stored: Stored,
}

pub fn is_installed() -> bool {
    ["etcd", "etcdctl"].iter().all(|program| std::process::Command::new(program).arg("--help").output().is_ok())
}

impl Values {
    pub async fn holding(stored: Stored) -> Self {
        let values = Self { etcd: Etcd::without_driver(FLAGS).expect("etcd starts"), stored };
        values.ready(0).await;
        values.put_all(|number| stored.key(number));
        values.ready(MEASURED).await;
        values
    }

    fn put_all(&self, key: impl Fn(usize) -> String + Sync) {
        let value = STANDARD.encode(game::text_for(&self.stored.key(0)));
        let write = &|writer| {
            let agent = Agent::new_with_defaults();
            for number in (writer..self.stored.rooms).step_by(WRITERS) {
                let put = format!(r#"{{"key":"{}","value":"{value}"}}"#, STANDARD.encode(key(number)));
                let answer = (0..ATTEMPTS).find_map(|_| self.call(&agent, 0, "put", &put)).expect("a write");
                if number.is_multiple_of(COMPACT_EVERY) {
                    // This fails if another writer has compacted further.
                    self.call(
                        &agent,
                        0,
                        "compaction",
                        &json!({ "revision": answer["header"]["revision"] }).to_string(),
                    );
                }
            }
        };
        thread::scope(|scope| {
            for writer in 0..WRITERS {
                scope.spawn(move || write(writer));
            }
        });
    }

    /// Waits until a server answers a linearizable read.
    async fn ready(&self, server: usize) {
        let agent = Agent::new_with_defaults();
        wait_for("etcd", async || self.call(&agent, server, "range", r#"{"key":"AA=="}"#).is_some()).await;
    }

    fn call(&self, agent: &Agent, server: usize, method: &str, body: &str) -> Option<Value> {
        agent.post(format!("{}/v3/kv/{method}", self.etcd.url(server))).send(body).ok()?.body_mut().read_json().ok()
    }
}

impl Store for Values {
    const LOG: &str = "member/wal";
    const SNAPSHOT: &[&str] = &[];

    fn measured(&self) -> Process {
        Process { id: self.etcd.processes()[MEASURED], data_dir: self.etcd.data_directory(MEASURED) }
    }

    async fn overwrite(&self) {
        self.put_all(|_| self.stored.random_key());
        self.ready(MEASURED).await;
    }

    async fn start_again(&mut self) {
        self.etcd.kill(MEASURED);
        self.etcd.restart();
        self.ready(MEASURED).await;
    }

    async fn back_up(&self) {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let arguments = ["--endpoints", self.etcd.url(MEASURED), "snapshot", "save", "backup"];
        run(Command::new("etcdctl").args(arguments).current_dir(&folder)).await;
    }
}
