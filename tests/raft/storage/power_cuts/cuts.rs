//! Simulates power cuts at points in a system call trace, and reduces any failure to a minimal case.

use std::{fs, path::Path};

use rand::{RngExt, rngs::StdRng, seq::IteratorRandom};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use super::{image::Loss, recording::Play};

/// A position in a recording, with the writes acknowledged up to that point.
pub(crate) trait Moment {
    /// Advances to the next disk change. Returns `false` at the end.
    fn next_change(&mut self) -> bool;

    fn play(&self) -> &Play<'_>;

    /// Starts the program under test on the disk image left by a power cut.
    ///
    /// # Errors
    /// Fails if the program does not start or acknowledged data is missing.
    async fn start(&self, disk: &Path) -> Result<(), String>;
}

/// A simulated power cut: when it happens and which data it loses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cut {
    /// Number of system calls recorded before the power cut.
    calls: usize,
    loss: Loss,
}

impl Cut {
    /// Name of the file in the recording's directory that describes the power cut that failed the test.
    const FILE: &str = "cut";

    pub(crate) fn load(folder: &Path) -> Self {
        serde_json::from_slice(&fs::read(folder.join(Self::FILE)).expect("read")).expect("a cut")
    }

    /// Reproduces this power cut and checks that the program recovers.
    pub(crate) async fn repeat(&self, mut moment: impl Moment) -> Result<(), String> {
        go_to(&mut moment, self.calls);
        let disk = scratch();
        self.loss.leave(moment.play().disk(), disk.path());
        println!("the disk: {}", disk.path().display());
        moment.start(&disk.keep()).await
    }
}

/// Creates an empty temporary directory.
pub(crate) fn scratch() -> TempDir {
    tempfile::tempdir().expect("a folder")
}

/// Advances the replay until the given number of system calls has been replayed.
pub(crate) fn go_to(moment: &mut impl Moment, calls: usize) {
    while moment.play().passed < calls {
        assert!(moment.next_change(), "the recording ends before call {calls}");
    }
}

/// Picks about `count` points in the recording at which to simulate a power cut, and returns the points in order.
/// Favours the rare points at which a power cut could reorder directory updates.
pub(crate) fn moments<M: Moment>(begin: impl Fn() -> M, count: usize, chance: &mut StdRng) -> Vec<usize> {
    let mut moment = begin();
    let (mut changes, mut of_names) = (Vec::new(), Vec::new());
    while moment.next_change() {
        let list = if moment.play().disk().may_reorder_names(0) { &mut of_names } else { &mut changes };
        list.push(moment.play().passed);
    }
    moment.play().assert_exact();
    let mut chosen = changes.into_iter().sample(chance, count.div_ceil(2));
    chosen.extend(of_names.into_iter().sample(chance, count / 2));
    chosen.sort_unstable();
    chosen
}

/// Simulates `count` random power cuts on the recording in `folder`. Returns one of the resulting disk images.
///
/// # Panics
/// If recovery from a power cut fails. `folder` is kept, with a minimal case that reproduces the failure.
pub(crate) async fn try_cuts<M: Moment>(
    folder: TempDir,
    begin: impl Fn() -> M,
    count: usize,
    chance: &mut StdRng,
) -> TempDir {
    let chosen = moments(&begin, count, chance);
    let (mut moment, next) = (begin(), chance.random_range(0..chosen.len()));
    let left = scratch();
    for (number, calls) in chosen.into_iter().enumerate() {
        go_to(&mut moment, calls);
        let (loss, disk) = (Loss { seed: chance.random(), spared: Vec::new() }, scratch());
        loss.leave(moment.play().disk(), disk.path());
        if let Err(problem) = moment.start(disk.path()).await {
            explain(&moment, loss, &problem, folder).await;
        }
        if number == next {
            loss.leave(moment.play().disk(), left.path());
        }
    }
    left
}

async fn explain(moment: &impl Moment, loss: Loss, problem: &str, folder: TempDir) -> ! {
    let is_harmless = async |loss: &Loss| {
        let disk = scratch();
        loss.leave(moment.play().disk(), disk.path());
        moment.start(disk.path()).await.is_ok()
    };
    let (loss, paths) = loss.smallest(moment.play().disk(), is_harmless).await;
    let (cut, folder) = (Cut { calls: moment.play().passed, loss }, folder.keep());
    fs::write(folder.join(Cut::FILE), serde_json::to_vec(&cut).expect("plain data")).expect("written");
    panic!(
        "{problem}\nafter call {} of the recording, if this loses what was not synced: {paths:?}\nto repeat it: \
         tests/power_cuts repeat {}",
        cut.calls,
        folder.display()
    );
}
