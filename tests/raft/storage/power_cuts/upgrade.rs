//! A fixed plan that migrates a directory without packs, raises its format, moves it to sled, compacts it and installs a snapshot.

use std::path::Path;

use openraft::storage::RaftLogStorage;

use super::{
    cuts::scratch,
    plan::Step,
    recording::Recording,
    round::Round,
    writer::{DATA, Orders},
};
use crate::{
    files::{files, find, use_full_snapshot, use_layout_without_packs, without_last_checkpoint},
    storage::helpers::{RAISED_AT, log_id, open, outgoing, read_all, run, save_snapshot},
};

pub(crate) async fn record(folder: &Path) -> Round {
    let before = scratch();
    prepare(&before.path().join(DATA)).await;
    Recording::prepare(folder, Some(before.path()));
    let steps = vec![
        Step::Append { term: 1, from: RAISED_AT, to: RAISED_AT + 12, apart: false },
        Step::Commit { to: RAISED_AT + 4 },
        Step::BuildSnapshot,
        Step::Purge { term: 1, to: RAISED_AT + 4 },
        Step::Commit { to: RAISED_AT + 12 },
        Step::PassDay,
        Step::Reopen,
        Step::BuildSnapshot,
        Step::InstallSnapshot { term: 1, index: RAISED_AT + 30 },
        Step::PassDay,
        Step::BuildSnapshot,
    ];
    let round = Round::follow(folder, Orders { log_file_bytes: 100_000, steps }).await;
    let data = folder.join("disk").join(DATA);
    assert!(files(&data.join("snapshots")).is_empty() && !data.join("sled/1").exists(), "the old files are gone");
    // The migration wrote both versions into one pack, and only the first is still current.
    let copies = ["state-64-", "state-90-"].map(|version| find(&data.join("packs"), version).len());
    assert_eq!(copies, [1, 0], "the pack was compacted");
    round
}

async fn prepare(data: &Path) {
    let storage = open(data).await.expect("opened");
    run(&storage, 0, 90).await;
    save_snapshot(&storage).await;
    let full = read_all(outgoing(&storage).await).await;
    storage.log().purge(log_id(90)).await.expect("purged");
    run(&storage, 91, RAISED_AT - 1).await;
    without_last_checkpoint(data, storage.close()).await.expect("closed");
    use_full_snapshot(data, 90, &full);
    use_layout_without_packs(data);
}
