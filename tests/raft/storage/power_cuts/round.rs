//! Records one run of the storage, so that power cuts can be simulated at any point of the run.

use std::{fs, path::Path};

use rand::{RngExt, rngs::StdRng};
use roomraft::internals::StorageError;

use super::{
    cuts::Moment,
    look::{Found, look},
    plan::{State, Step},
    promises::Promises,
    recording::{Play, Recording},
    replay::Effect,
    writer::{self, DATA, Orders, Report},
};
use crate::{files::copy, storage::helpers};

/// A recording and the plan that produced it.
#[derive(Debug)]
pub(crate) struct Round {
    recording: Recording,
    orders: Orders,
    /// The state at the start of the recording.
    found: Found,
}

impl Round {
    /// Generates a plan that starts from the disk image `before`, and records its execution.
    pub(crate) async fn record(folder: &Path, before: Option<&Path>, chance: &mut StdRng) -> Self {
        Recording::prepare(folder, before);
        let log_file_bytes = chance.random_range(1_000..10_000);
        let mut state = found_in(folder, log_file_bytes).await.started;
        let steps: Vec<Step> = (0..chance.random_range(5..60)).map(|_| next(&mut state, chance)).collect();
        Self::follow(folder, Orders { log_file_bytes, steps }).await
    }

    /// Records the execution of `orders` in a [prepared](Recording::prepare) folder.
    pub(crate) async fn follow(folder: &Path, orders: Orders) -> Self {
        for step in &orders.steps {
            if let Step::InstallSnapshot { term, index } = step {
                save_snapshot(folder, *term, *index).await;
            }
        }
        orders.save(folder);
        Recording::run(folder, "storage::power_cuts::storage_process", writer::FOLDER);
        Self::load(folder).await
    }

    /// Loads the recording in `folder`.
    pub(crate) async fn load(folder: &Path) -> Self {
        let orders = Orders::load(folder);
        let found = found_in(folder, orders.log_file_bytes).await;
        Self { recording: Recording::load(folder), orders, found }
    }

    /// Returns the position at the start of the recording.
    pub(crate) fn begin(&self) -> StorageMoment<'_> {
        let promises = Promises::new(&self.found.opened, &self.found.started);
        StorageMoment { orders: &self.orders, play: self.recording.play(), promises }
    }
}

fn next(state: &mut State, chance: &mut StdRng) -> Step {
    let step = state.next_step(chance);
    state.advance(&step);
    step
}

/// Reads the initial state of the round in `folder`.
async fn found_in(folder: &Path, log_file_bytes: usize) -> Found {
    let scratch = tempfile::tempdir().expect("a folder");
    copy(&folder.join("before"), scratch.path());
    look(&scratch.path().join(DATA), log_file_bytes).await.expect("it was opened before")
}

/// Builds and saves a snapshot of the entries up to `index`, to stand in for a snapshot sent by a leader.
async fn save_snapshot(folder: &Path, term: u64, index: u64) {
    let scratch = tempfile::tempdir().expect("a folder");
    let leader = helpers::open(scratch.path()).await.expect("opened");
    helpers::append_entries(&leader, (0..=index).map(|index| writer::entry(term, index)).collect()).await;
    writer::commit(&leader, index).await;
    let bytes = helpers::read_all(helpers::outgoing(&leader).await).await;
    fs::write(writer::leaders_snapshot(folder, index), bytes).expect("written");
}

/// A position in the storage's recording.
pub(crate) struct StorageMoment<'a> {
    orders: &'a Orders,
    play: Play<'a>,
    promises: Promises,
}

impl StorageMoment<'_> {
    /// Tries to start the storage on a corrupted disk. Returns whether it started with all rooms intact.
    ///
    /// # Errors
    /// Fails if the storage starts with data missing.
    pub(crate) async fn start_damaged(&self, disk: &Path) -> Result<bool, String> {
        match self.look(disk).await? {
            Ok(found) => self.promises.check_damaged(&found.opened).map(|()| found.problems.is_empty()),
            Err(_) => Ok(false),
        }
    }

    /// Opens the storage on `disk` and reads its state. The outer error reports a panic, the inner one a failed open.
    async fn look(&self, disk: &Path) -> Result<Result<Found, StorageError>, String> {
        let (data, log_file_bytes) = (disk.join(DATA), self.orders.log_file_bytes);
        let found = tokio::spawn(async move { look(&data, log_file_bytes).await }).await;
        found.map_err(|panic| panic.to_string())
    }
}

impl Moment for StorageMoment<'_> {
    fn next_change(&mut self) -> bool {
        while let Some(effect) = self.play.next() {
            let Effect::Report(report) = effect else { return true };
            match serde_json::from_str(&report).expect("a report") {
                Report::Begin(at) => self.promises.begin(&self.orders.steps[at]),
                Report::Entries(count) => self.promises.acknowledge_entries(count),
                Report::End(at) => self.promises.end(&self.orders.steps[at]),
            }
        }
        false
    }

    fn play(&self) -> &Play<'_> {
        &self.play
    }

    async fn start(&self, disk: &Path) -> Result<(), String> {
        let found = self.look(disk).await?.map_err(|refused| refused.to_string())?;
        self.promises.check(&found.opened)?;
        found.problems.into_iter().next().map_or(Ok(()), Err)
    }
}
