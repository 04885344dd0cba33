//! Simulates power cuts on a recording, and minimizes any cut that fails.

use std::{fs, path::Path};

use rand::{Rng, rngs::StdRng, seq::IteratorRandom};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use super::{image::Loss, recording::Play};

/// A position in a recording, with the writes acknowledged up to that point.
pub(crate) trait Moment {
    /// Advances to the next disk change. Returns `false` at the end.
    fn next_change(&mut self) -> bool;

    fn play(&self) -> &Play<'_>;

    /// Starts the program on a disk that a power cut has left.
    ///
    /// # Errors
    /// Fails if the program does not start or acknowledged data is missing.
    async fn start(&self, disk: &Path) -> Result<(), String>;
}

/// A power cut.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cut {
    /// Number of recorded calls before the cut.
    calls: usize,
    loss: Loss,
}

impl Cut {
    /// Name of the file that stores a failing cut, in the recording's directory.
    const FILE: &str = "cut";

    pub(crate) fn load(folder: &Path) -> Self {
        serde_json::from_slice(&fs::read(folder.join(Self::FILE)).expect("read")).expect("a cut")
    }

    /// Replays only this cut.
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

/// Advances until `calls` calls have been replayed.
pub(crate) fn go_to(moment: &mut impl Moment, calls: usize) {
    while moment.play().passed < calls {
        assert!(moment.next_change(), "the recording ends before call {calls}");
    }
}

/// Samples about `count` disk changes, in order. Oversamples the rare points where directory updates can be reordered.
pub(crate) fn moments<M: Moment>(begin: impl Fn() -> M, count: usize, chance: &mut StdRng) -> Vec<usize> {
    let mut moment = begin();
    let (mut changes, mut of_names) = (Vec::new(), Vec::new());
    while moment.next_change() {
        let list = if moment.play().disk().may_reorder_names(0) { &mut of_names } else { &mut changes };
        list.push(moment.play().passed);
    }
    moment.play().assert_exact();
    let mut chosen = changes.into_iter().choose_multiple(chance, count.div_ceil(2));
    chosen.extend(of_names.into_iter().choose_multiple(chance, count / 2));
    chosen.sort_unstable();
    chosen
}

/// Tests `count` random cuts in the recording in `folder`. Returns the disk image left by one of them.
///
/// # Panics
/// On the first failing cut. The directory is then kept, with a minimized version of the cut.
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
