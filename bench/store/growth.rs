//! Measures how disk use, starts and memory grow with the stored data.

use std::time::Duration;

use nix::sys::signal::Signal;
use tokio::time::sleep;

use crate::{
    Rows, Stored,
    usage::{Process, STOPS, disk_peak, timed},
};

/// Number of clients that write at once.
pub const WRITERS: usize = 16;
/// Time for a server to finish its background work after writes.
const REST: Duration = Duration::from_secs(8);
/// What a server does this long after it is ready still counts towards its start.
const AFTER_START: Duration = Duration::from_secs(1);
const RESTARTS: usize = 3;
/// Two sizes of rooms, to show whether memory depends on the size.
const SMALL_BYTES: [usize; 2] = [550, 5_500];

/// Three servers that hold values. One of them, which has no clients, is measured.
pub trait Store {
    /// The log's path in a data directory.
    const LOG: &str;
    /// The paths that hold the records.
    const SNAPSHOT: &[&str];

    fn measured(&self) -> Process;

    /// Changes as many values as there are, chosen at random.
    async fn overwrite(&self);

    /// Starts the measured server after its exit, and waits until it is ready.
    async fn start_again(&mut self);

    /// Takes a backup from the measured server, and discards it.
    async fn back_up(&self);
}

pub async fn run<S: Store>(holding: impl AsyncFn(Stored) -> S, full: Stored, rows: &mut Rows) {
    let name = |stored: Stored| format!("{} of {} bytes", stored.rooms, stored.bytes);
    for stored in [Stored { rooms: full.rooms.div_ceil(10), ..full }, full] {
        let mut store = holding(stored).await;
        disk(&store, &name(stored), rows).await;
        starts(&mut store, &name(stored), rows).await;
    }
    for stored in SMALL_BYTES.map(|bytes| Stored { rooms: full.rooms * 3, bytes }) {
        let mut store = holding(stored).await;
        store.measured().stop(Signal::SIGTERM).await;
        store.start_again().await;
        store.back_up().await;
        sleep(AFTER_START).await;
        rows.add(&name(stored), &[("memory after a start and a backup", store.measured().memory(), "MB")]);
    }
}

async fn disk<S: Store>(store: &S, name: &str, rows: &mut Rows) {
    let process = store.measured();
    let written = process.written();
    let work = async {
        store.overwrite().await;
        sleep(REST).await;
    };
    let peak = disk_peak(&process.data_dir, work).await;
    let measured = [
        ("disk at rest", process.disk(), "MB"),
        ("log at rest", process.disk_of(&[S::LOG]), "MB"),
        ("disk at its peak", peak, "MB"),
        ("written in all", process.written() - written, "MB"),
    ];
    rows.add(name, &measured);
    if !S::SNAPSHOT.is_empty() {
        rows.add(name, &[("records at rest", process.disk_of(S::SNAPSHOT), "MB")]);
    }
}

async fn starts(store: &mut impl Store, name: &str, rows: &mut Rows) {
    for (signal, start) in STOPS.into_iter().flat_map(|stop| [stop; RESTARTS]) {
        store.measured().stop(signal).await;
        let seconds = timed(store.start_again()).await;
        sleep(AFTER_START).await;
        let process = store.measured();
        let measured = [
            ("time", seconds, "s"),
            ("CPU", process.cpu_seconds(), "s"),
            ("read", process.read(), "MB"),
            ("peak memory", process.memory_peak(), "MB"),
        ];
        rows.add(&format!("{name}, {start}"), &measured);
    }
}
