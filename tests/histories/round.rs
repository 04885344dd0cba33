//! One round: runs clients under faults, then checks recovery and linearizability.

use std::{fmt, path::PathBuf, sync::Arc, time::Duration};

use test_support::wait::until;
use tokio::task::JoinSet;

use crate::{
    checker::Verdict,
    clients::{Recorder, rooms_needed, run_client},
    cluster::Cluster,
    faults::{happen, plan},
    history::{Answer, Call, Object, Request, by_object, write},
    objects::check_object,
    shrink::shrink,
};

const CLIENTS: u64 = 8;
/// How long to wait for an answer after the faults have ended. Exceeds every node's call timeout.
const PATIENCE: Duration = Duration::from_secs(5);
/// Search limit for checking one object's history. Reaching the limit takes a few seconds at most.
const EFFORT: usize = 300_000;

/// The result of a round.
#[derive(Default)]
pub struct Report {
    pub calls: usize,
    /// Number of calls with an unknown outcome.
    pub unknown: usize,
    pub faults: usize,
    pub objects: usize,
    /// Objects whose check reached the search limit.
    pub undecided: Vec<Object>,
    /// For each non-linearizable object, its history file and the conflicting calls.
    pub wrong: Vec<String>,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { calls, unknown, faults, objects, undecided, .. } = self;
        write!(f, "{calls} calls on {objects} objects, {unknown} of unknown outcome; {faults} faults; ")?;
        write!(f, "too many possible orders: {undecided:?}")
    }
}

/// Runs one round from `seed` and checks its history.
///
/// # Panics
/// If the cluster does not recover after the faults.
pub async fn play(seed: u64, time: Duration) -> Report {
    let cluster = Arc::new(Cluster::start(rooms_needed(time)).await);
    let recorder = Arc::new(Recorder::new(Arc::clone(&cluster)));
    let faults = plan(seed, cluster.nodes.len(), time);
    let count = faults.iter().map(Vec::len).sum();
    let mut running = JoinSet::new();
    for (at, faults) in faults.into_iter().enumerate() {
        running.spawn(happen(Arc::clone(&cluster), at, faults));
    }
    for client in 1..=CLIENTS {
        running.spawn(run_client(Arc::clone(&recorder), seed ^ (client << 48), time));
    }
    while let Some(ended) = running.join_next().await {
        ended.expect("no client and no fault fails");
    }
    for (at, object) in by_object(recorder.calls()).into_keys().enumerate() {
        use_again(&recorder, object, at % cluster.nodes.len()).await;
    }
    Report { faults: count, ..judge(seed, recorder.calls()) }
}

/// Waits until a call on `object` succeeds at `node`. For a lock, waits until it can be acquired.
async fn use_again(recorder: &Arc<Recorder>, object: Object, node: usize) {
    let request = match object {
        Object::Lock(_) => Request::Acquire { ttl_ms: 1 },
        Object::Snapshot(_) => Request::Load,
        Object::Seats(_) => Request::Count,
    };
    until(&format!("node {node} to answer for {object:?}"), async || {
        match recorder.call(node, object, request.clone(), PATIENCE).await {
            not_yet @ (Some(Answer::Held | Answer::Failed(_)) | None) => Err(not_yet),
            Some(_) => Ok(()),
        }
    })
    .await;
}

fn judge(seed: u64, calls: Vec<Call>) -> Report {
    let unknown = calls.iter().filter(|call| call.answer.is_none()).count();
    let mut report = Report { calls: calls.len(), unknown, ..Report::default() };
    for (object, calls) in by_object(calls) {
        report.objects += 1;
        match check_object(&calls, EFFORT) {
            Verdict::Fine => {}
            Verdict::Undecided => report.undecided.push(object),
            Verdict::Wrong { .. } => {
                let name = format!("history-{seed}-{object:?}.jsonl").replace(['(', ')'], "");
                let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
                write(&path, &calls);
                let contradiction: Vec<String> = shrink(&calls).iter().map(ToString::to_string).collect();
                report.wrong.push(format!("{}:\n{}\n", path.display(), contradiction.join("\n")));
            }
        }
    }
    report
}
