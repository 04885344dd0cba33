//! The owner's part of probation: parks a room that crashes servers, or runs it with a crash marker.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep, timeout};

use crate::{
    adapter::{Consistency, InternalRegistry, internal_registry},
    model::RoomRegistration,
    registry::{Evidence, Probation, Verdict},
    room::{
        core::{Ended, RoomCore},
        crash_markers::{Marker, reports::persistently},
        services::Services,
    },
    util::task::spawn,
};

/// A room that has run for this long is presumed innocent if its server dies and leaves no markers.
const SETTLED_AFTER: Duration = Duration::from_secs(30);
/// Probation ends once a room has run for this long without a break.
const PROBATION: Duration = Duration::from_mins(10);
/// How long a room waits for a report that clears it, before it is parked on suspicion.
const REPORT_WAIT: Duration = Duration::from_secs(5);
const REPORT_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Decides whether a room on probation may start, and gives it a marker if so. Runs no game code.
///
/// # Errors
/// How the room has ended, if it must not run.
pub(super) async fn admit(
    services: &Arc<Services>,
    core: &Arc<RoomCore>,
    record: &RoomRegistration,
    probation: &Probation,
) -> Result<(), Ended> {
    let Some(registry) = internal_registry(services.adapter.as_ref()) else { return Ok(()) };
    // A migrating room was running until now, and its former owner waits for it.
    if record.migration.is_none()
        && let Some(verdict) = final_verdict(registry, core, probation).await
    {
        return Err(park(services, registry, record, verdict).await);
    }
    let is_suspect = probation.runs.iter().any(|(_, evidence)| *evidence != Evidence::Innocent);
    if let Some(marker) = services.crash_markers.add(core.room_epoch(), is_suspect).await {
        core.crash_marker.set(&marker);
        spawn(supervise(Arc::clone(services), Arc::clone(core), marker));
        // The marker opens at the task's next poll.
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// Returns the verdict, after waiting for late reports if it is not proven.
async fn final_verdict(registry: &dyn InternalRegistry, core: &RoomCore, probation: &Probation) -> Option<Verdict> {
    // On the memory backend, a lost server has not crashed: the registry would be gone too.
    let mut verdict = probation.verdict().filter(|verdict| verdict.is_proven || registry.outlives_process())?;
    let deadline = Instant::now() + REPORT_WAIT;
    while !verdict.is_proven && Instant::now() < deadline {
        sleep(REPORT_POLL_INTERVAL).await;
        if let Ok(details) = registry.room_details(&core.room_id, Consistency::Local).await {
            verdict = details?.probation?.verdict()?;
        }
    }
    Some(verdict)
}

async fn park(
    services: &Services,
    registry: &dyn InternalRegistry,
    record: &RoomRegistration,
    verdict: Verdict,
) -> Ended {
    let (room, run) = (&record.room_id, record.room_epoch());
    let reason = if verdict.is_proven {
        format!(
            "a server probably crashed in the code of room {room}: look for endless recursion, an abort or a huge \
             allocation"
        )
    } else {
        format!("servers crashed repeatedly soon after they started room {room}, and left no crash markers")
    };
    let has_state_or_name = record.snapshot_version.is_some() || record.room_type.kind().has_fixed_id();
    let outcome = if has_state_or_name && services.dev.get().is_none() {
        tracing::error!(%room, reason, "a room is parked because it may crash servers: it is retried after a pause");
        persistently(|| registry.park_crashing_room(&run, &reason, verdict.pause_ms)).await.map(|()| Ended::Parked)
    } else {
        tracing::error!(%room, reason, "a room is disposed of because it may crash servers");
        persistently(|| services.adapter.unregister_room(&run, &reason)).await.map(|()| Ended::Failed(reason.clone()))
    };
    metrics::counter!("roomraft_rooms_failed_total").increment(outcome.is_ok().into());
    outcome.unwrap_or_else(|error| Ended::Lost(error.to_string()))
}

/// Keeps a room's marker until the room ends here or has completed its probation. A call that fails only prolongs the
/// probation.
async fn supervise(services: Arc<Services>, core: Arc<RoomCore>, marker: Arc<Marker>) {
    let Some(registry) = internal_registry(services.adapter.as_ref()) else { return };
    let runs_for = |time| {
        let gone = core.gone.clone();
        async move { timeout(time, gone.cancelled()).await.is_err() }
    };
    if runs_for(SETTLED_AFTER).await && has_no_crashes(registry, &core).await {
        report_innocence(registry, &core).await;
    }
    if runs_for(PROBATION.saturating_sub(SETTLED_AFTER)).await {
        let run = core.room_epoch();
        let _ = persistently(|| registry.end_probation(&run)).await;
    } else if matches!(core.ended.get(), None | Some(Ended::Lost(_))) && !report_innocence(registry, &core).await {
        // The registry takes a lost lease for a death, so leave the closed marker for others to report.
        return;
    }
    marker.retire();
}

async fn has_no_crashes(registry: &dyn InternalRegistry, core: &RoomCore) -> bool {
    let details = persistently(|| registry.room_details(&core.room_id, Consistency::Local)).await;
    details.ok().flatten().and_then(|details| details.probation).is_some_and(|probation| probation.crashes() == 0)
}

/// Returns whether the registry has taken the report.
async fn report_innocence(registry: &dyn InternalRegistry, core: &RoomCore) -> bool {
    let run = core.room_epoch();
    persistently(|| registry.report_run(&run, Evidence::Innocent)).await.is_ok()
}
