//! What the players and the faults share.

use std::{
    collections::BTreeSet,
    fmt::Display,
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime},
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use test_support::process::http;
use tokio::time::{Instant, sleep, timeout};

use crate::{ledger::Ledger, wait::DEADLINE};

/// Less than the minute for which a client reconnects by default.
pub const PATIENCE: Duration = Duration::from_secs(45);
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// The directory with a file for each payment.
pub const BANK: &str = "bank";

pub struct World {
    pub ledger: Mutex<Ledger>,
    /// The addresses that players know.
    pub gateways: Vec<String>,
    /// The ops addresses of the servers that should be ready.
    pub serving: Mutex<BTreeSet<String>>,
    journal: File,
    bank: PathBuf,
}

impl World {
    pub fn new(gateways: Vec<String>, folder: &Path) -> Arc<Self> {
        let journal = File::options().create(true).append(true).open(folder.join("drill.log")).unwrap();
        let bank = folder.join(BANK);
        fs::create_dir(&bank).unwrap();
        Arc::new(Self { ledger: Mutex::default(), gateways, serving: Mutex::default(), journal, bank })
    }

    /// Adds a line to `drill.log`, with the time of day as in the servers' logs.
    pub fn note(&self, text: impl Display) {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap();
        let (seconds, ms) = (now.as_secs() % 86_400, now.subsec_millis());
        let line = format!("{:02}:{:02}:{:02}.{ms:03} {text}\n", seconds / 3600, seconds / 60 % 60, seconds % 60);
        (&self.journal).write_all(line.as_bytes()).unwrap();
    }

    pub fn violation(&self, text: String) {
        self.note(&text);
        self.ledger.lock().violations.push(text);
    }

    /// The coin of each payment.
    pub fn payments(&self) -> Vec<String> {
        let orders = fs::read_dir(&self.bank).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
        orders.map(|order| order.split_once(' ').unwrap().1.to_owned()).collect()
    }

    pub async fn within_patience<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            outcome = work => Some(outcome),
            () = self.ready_for(PATIENCE) => None,
        }
    }

    /// Counts only the time in which all servers promptly say that they are ready, as they do not on a starved machine.
    pub async fn ready_for(&self, time: Duration) {
        let (deadline, mut worked) = (Instant::now() + 5 * PATIENCE, Duration::ZERO);
        while worked < time {
            sleep(PROBE_INTERVAL).await;
            let (serving, asked) = (self.serving.lock().clone(), Instant::now());
            // Slow probes are awaited too. Abandoned ones would queue up at the server, before the drill's requests.
            let answers = timeout(DEADLINE, join_all(serving.iter().map(|ops| http(ops, "/readyz")))).await;
            assert!(Instant::now() < deadline, "the servers do not stay ready: {answers:?}");
            if asked.elapsed() <= PROBE_INTERVAL && answers.is_ok_and(|answers| answers.iter().all(Result::is_ok)) {
                worked += PROBE_INTERVAL;
            }
        }
    }
}
