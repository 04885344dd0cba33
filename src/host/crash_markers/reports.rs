//! Reports the crash markers of an ended process to the registry.

use std::{fs, sync::Arc, time::Duration};

use tokio::time::timeout;

use super::{CrashMarkers, table::MarkerTable};
use crate::{
    adapter::{DistributedAdapter, retry},
    model::ServerId,
    registry::Evidence,
    util::{
        task::{join_all, spawn},
        threads::blocking,
    },
};

/// How many reports are in flight.
const BATCH: usize = 256;
/// How long a starting server waits for its reports. The rest follows in the background.
const START_WAIT: Duration = Duration::from_secs(5);

impl CrashMarkers {
    /// Reports the markers that this server's previous process has left in the data directory, and removes them.
    pub(crate) async fn report_previous_process(&self, adapter: &Arc<dyn DistributedAdapter>, server_id: &ServerId) {
        let Some(path) = self.path() else { return };
        let file = path.clone();
        let Ok(Ok(bytes)) = blocking(move || fs::read(file)).await else { return };
        let reported = spawn(report(Arc::clone(adapter), server_id.clone(), MarkerTable::of_file(bytes)));
        if timeout(START_WAIT, reported).await.is_ok() {
            // If the file stays, its reports are repeated, which is harmless.
            drop(blocking(move || fs::remove_file(path)).await);
        }
    }
}

/// Reports what each marked room was doing when the process of `server` ended.
pub(crate) async fn report(adapter: Arc<dyn DistributedAdapter>, server: ServerId, table: MarkerTable) {
    let runs = table.evidence();
    for (run, _) in runs.iter().filter(|(_, evidence)| *evidence >= Evidence::Running) {
        tracing::warn!(room = %run.room_id, %server, aborted = table.has_aborted, "a server's process ended while this room's code was running");
    }
    for batch in runs.chunks(BATCH) {
        let mut reports = Vec::new();
        for (run, evidence) in batch {
            reports.push(retry(|| adapter.report_run(run, *evidence)));
        }
        // A rejection means that the room is gone.
        join_all(reports).await;
    }
}
