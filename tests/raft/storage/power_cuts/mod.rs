//! Power cut tests. They record the system calls of a process that uses the storage, and derive the disk images that a
//! power cut could have left. Each image must open with all acknowledged data.
//!
//! ```text
//! plan ─▶ process ─▶ system calls ─▶ model of the disk ─▶ what a cut leaves ─▶ the storage opens it
//!            │                                                                          │
//!            └── what was acknowledged ────────────────── promises ◀────────────────────┘
//! ```

mod calls;
mod cuts;
mod damage;
mod disk;
mod image;
mod look;
mod node;
mod plan;
mod promises;
mod recording;
mod replay;
mod round;
mod upgrade;
mod writer;

use std::path::{Path, PathBuf};

use rand::{SeedableRng, rngs::StdRng};

use self::{
    cuts::{Cut, try_cuts},
    node::NodeMoment,
    round::Round,
};

/// Child process that writes to the storage while `strace` records its system calls.
#[tokio::test]
#[ignore = "a child process of other tests"]
async fn storage_process() {
    let folder = std::env::var(writer::FOLDER).expect("set by the parent test");
    writer::follow(Path::new(&folder)).await;
}

/// Child process that runs a whole node while `strace` records its system calls.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a child process of other tests"]
async fn node_process() {
    let folder = std::env::var(node::FOLDER).expect("set by the parent test");
    node::run(Path::new(&folder)).await;
}

/// Reads a number from an environment variable, defaulting to `short`.
fn number(name: &str, short: u64) -> u64 {
    std::env::var(name).map_or(short, |text| text.parse().expect("a number"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs strace"]
async fn survived_by_storage_without_data_loss() {
    let mut chance = StdRng::seed_from_u64(number("POWER_CUT_SEED", 1));
    let (mut disk, mut refused) = (None, 0);
    for round in 0..number("POWER_CUT_ROUNDS", 8) {
        let folder = tempfile::tempdir().expect("a folder");
        // Every fifth round starts with an empty disk. Other rounds use the disk image left by the last round.
        let before = disk.as_ref().filter(|_| !round.is_multiple_of(5)).map(tempfile::TempDir::path);
        let recorded = Round::record(folder.path(), before, &mut chance).await;
        refused += damage::try_damage(&recorded, 10, &mut chance).await;
        disk = Some(try_cuts(folder, || recorded.begin(), 30, &mut chance).await);
        println!("round {round} of the storage: survived, {refused} times damage was refused");
    }
    assert!(refused > 0, "no damage was noticed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs strace"]
async fn survived_by_migration_checkpoints_and_compaction() {
    let mut chance = StdRng::seed_from_u64(number("POWER_CUT_SEED", 1));
    let folder = tempfile::tempdir().expect("a folder");
    let recorded = upgrade::record(folder.path()).await;
    assert!(damage::try_damage(&recorded, 60, &mut chance).await > 0, "no damage was noticed");
    try_cuts(folder, || recorded.begin(), 400, &mut chance).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs strace"]
async fn survived_by_node_without_losing_locks() {
    let mut chance = StdRng::seed_from_u64(number("POWER_CUT_SEED", 1));
    for round in 0..number("POWER_CUT_ROUNDS", 1) {
        let folder = tempfile::tempdir().expect("a folder");
        let (path, recorded) = (folder.path().to_owned(), node::record(folder.path()));
        try_cuts(folder, || NodeMoment::begin(&recorded, &path), 8, &mut chance).await;
        println!("round {round} of the node: survived");
    }
}

/// Reproduces a failure that a power cut test saved to disk.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the folder of a power cut"]
async fn repeated() {
    let folder = PathBuf::from(std::env::var("POWER_CUT").expect("POWER_CUT names the folder"));
    let cut = Cut::load(&folder);
    let repeated = if writer::Orders::exist(&folder) {
        cut.repeat(Round::load(&folder).await.begin()).await
    } else {
        let recorded = recording::Recording::load(&folder);
        cut.repeat(NodeMoment::begin(&recorded, &folder)).await
    };
    assert_eq!(repeated, Ok(()));
}
