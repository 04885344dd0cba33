//! The owner's part of probation: parks a room that crashes servers, or runs it with a crash marker.

use std::{sync::Arc, time::Duration};

use tokio::time::{sleep, timeout};

use crate::{
    adapter::{Consistency, retry},
    host::crash_markers::Marker,
    model::RoomRegistration,
    registry::{Evidence, Probation, Verdict},
    room::{Ended, Environment, RoomCore},
    util::task::spawn,
};

/// Probation ends once a room has run for this long without a break.
const PROBATION: Duration = Duration::from_mins(10);
/// How long after the loss of its server a room waits for a report that may park it.
const REPORT_WAIT: Duration = Duration::from_secs(2);
const REPORT_POLL: Duration = Duration::from_millis(50);

/// Decides whether a room on probation may start, and gives it a marker if so. Runs no game code.
///
/// # Errors
/// How the room has ended, if it must not run.
pub(super) async fn admit(
    env: &Arc<Environment>,
    core: &Arc<RoomCore>,
    record: &RoomRegistration,
    probation: &Probation,
) -> Result<(), Ended> {
    let reported = wait_for_report(env, record, probation).await;
    let probation = reported.as_deref().unwrap_or(probation);
    // A migrating room was running until now, and its former owner waits for it.
    if record.migration.is_none() {
        if let Some(verdict) = probation.verdict() {
            return Err(park(env, record, verdict).await);
        }
        if probation.runs.iter().any(|(_, evidence)| *evidence == Evidence::Aborted) {
            env.host.crash_markers.wait_for_turn().await;
        }
    }
    let is_suspect = probation.runs.iter().any(|(_, evidence)| *evidence != Evidence::Innocent);
    if let Some(marker) = env.host.crash_markers.add(core.room_epoch(), is_suspect).await {
        core.crash_marker.set(&marker);
        spawn(supervise(Arc::clone(env), Arc::clone(core), marker));
        // The marker opens at the task's next poll.
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// A claim can overtake the partner's report of the last run. Returns the probation with that report, if the verdict
/// depends on it and it comes in time.
async fn wait_for_report(
    env: &Environment,
    record: &RoomRegistration,
    probation: &Probation,
) -> Option<Box<Probation>> {
    if record.migration.is_some() || probation.verdict().is_some() || !probation.depends_on_last_report() {
        return None;
    }
    let since_loss = Duration::from_millis(record.updated_at.saturating_sub(probation.lost_at));
    let reported = async {
        loop {
            sleep(REPORT_POLL).await;
            if let Ok(details) = env.host.adapter.room_details(&record.room_id, Consistency::Linearizable).await {
                let probation = details?.probation?;
                if !probation.depends_on_last_report() {
                    return Some(probation);
                }
            }
        }
    };
    timeout(REPORT_WAIT.checked_sub(since_loss)?, reported).await.ok()?
}

async fn park(env: &Environment, record: &RoomRegistration, verdict: Verdict) -> Ended {
    let room = &record.room_id;
    let run = record.room_epoch();
    let reason = match verdict {
        Verdict::Aborts => format!(
            "a server probably crashed in the code of room {room}: look for endless recursion, an abort or a huge \
             allocation"
        ),
        Verdict::Deaths => format!(
            "four servers in a row died while the code of room {room} was running: if nobody killed them, look for \
             out-of-memory kills or an exit in a hook"
        ),
    };
    let has_state_or_name = record.snapshot_version.is_some() || record.room_type.kind().has_fixed_id();
    let outcome = if has_state_or_name {
        tracing::error!(%room, reason, "a room is parked because it may crash servers: it is retried after a pause");
        retry(|| env.host.adapter.park_crashing_room(&run, &reason, verdict.pause_ms())).await.map(|()| Ended::Parked)
    } else {
        tracing::error!(%room, reason, "a room is disposed of because it may crash servers");
        retry(|| env.host.adapter.unregister_room(&run, &reason)).await.map(|()| Ended::Failed(reason.clone()))
    };
    metrics::counter!("roomraft_rooms_failed_total").increment(outcome.is_ok().into());
    outcome.unwrap_or_else(|error| Ended::Lost(error.to_string()))
}

/// Keeps a room's marker until the room ends here or has completed its probation. A call that fails only prolongs the
/// probation.
async fn supervise(env: Arc<Environment>, core: Arc<RoomCore>, _marker: Arc<Marker>) {
    if timeout(PROBATION, core.gone.cancelled()).await.is_err() {
        let run = core.room_epoch();
        let _ = retry(|| env.host.adapter.end_probation(&run)).await;
    }
}
