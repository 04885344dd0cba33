//! `GET /metrics`: the project's own counters and gauges as Prometheus text.

use std::{sync::OnceLock, time::Duration};

use ::metrics::{counter, describe_counter, describe_gauge, describe_histogram, gauge};
use axum::{extract::State, http::header, response::IntoResponse};
use futures_util::future::try_join;
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use tokio::{
    runtime::Handle,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    OpsState,
    metric_names::{COUNTERS, GAUGES, HISTOGRAMS, OTHER_COUNTERS},
    status::{affected, failed_rooms},
};
use crate::{
    adapter::{Freshness, Totals},
    health::ProblemKind,
    model::member::RaftRole,
};

/// The timeout for reading the registry. A scrape must succeed even while Redis is down. Otherwise no alert could
/// report the outage.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between two updates of the gauges in an application's own recorder.
const REFRESH_PAUSE: Duration = Duration::from_secs(5);

/// Upper bounds of the histogram buckets, in seconds.
const SECONDS: [f64; 13] = [0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0];
/// Bucket bounds for the time spent in a queue.
const WAIT_SECONDS: [f64; 10] = [0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 60.0, 120.0, 300.0];

static RECORDER: OnceLock<Option<PrometheusHandle>> = OnceLock::new();

/// Installs the metrics recorder for `GET /metrics`. A second call does nothing. Returns `false` if the process already
/// has another recorder. In that case the other recorder receives the metrics, and `/metrics` is empty. The ops
/// listener then updates the gauges every 5 s.
pub(crate) fn install_metrics() -> bool {
    RECORDER
        .get_or_init(|| {
            let builder = PrometheusBuilder::new().set_buckets(&SECONDS).ok()?;
            let waits = Matcher::Full("roomraft_queue_wait_seconds".to_owned());
            let handle = builder.set_buckets_for_metric(waits, &WAIT_SECONDS).ok()?.install_recorder().ok();
            describe_metrics();
            handle
        })
        .is_some()
}

fn describe_metrics() {
    for (name, what) in COUNTERS {
        describe_counter!(name, what);
        counter!(name).increment(0);
    }
    for (name, what) in OTHER_COUNTERS {
        describe_counter!(name, what);
    }
    for (name, what) in GAUGES {
        describe_gauge!(name, what);
    }
    for (name, what) in HISTOGRAMS {
        describe_histogram!(name, what);
    }
}

pub(super) async fn metrics(State(state): State<OpsState>) -> impl IntoResponse {
    refresh(&state).await;
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], rendered())
}

/// All metrics as text; empty if the process has another recorder.
pub(super) fn rendered() -> String {
    let text = installed_recorder().map(|handle| {
        handle.run_upkeep();
        handle.render()
    });
    text.unwrap_or_default()
}

/// Updates the gauges until `stop`, unless scrapes of `/metrics` do that.
pub(super) async fn refresh_other_recorder(state: OpsState, stop: CancellationToken) {
    if installed_recorder().is_some() {
        return;
    }
    let repeat = async {
        loop {
            refresh(&state).await;
            sleep(REFRESH_PAUSE).await;
        }
    };
    stop.run_until_cancelled(repeat).await;
    // The application may go on, and export the last values.
    set("roomraft_ready", 0);
}

fn installed_recorder() -> Option<&'static PrometheusHandle> {
    RECORDER.get()?.as_ref()
}

async fn refresh(state: &OpsState) {
    tokio::join!(refresh_node(state), refresh_counts(state), refresh_sleeping(state));
    refresh_store(state);
}

async fn refresh_node(state: &OpsState) {
    let cluster = state.node.cluster().await;
    set("roomraft_quorum", u64::from(cluster.quorum));
    set("roomraft_ready", u64::from(state.node.readiness().await.is_ok()));
    let tasks = Handle::current().metrics().num_alive_tasks();
    gauge!("roomraft_tasks", "runtime" => "players").set(float(tasks as u64));
    if let Some(role) = cluster.role {
        set("roomraft_raft_leader", u64::from(role == RaftRole::Leader));
        if cluster.cluster_id.is_some() {
            // Export the term only after the node has joined. A jump from term 0 would look like many elections.
            set("roomraft_raft_term", cluster.term);
        }
        set("roomraft_raft_last_applied", cluster.last_applied);
        set("roomraft_raft_members", cluster.members.len() as u64);
        set("roomraft_raft_spare_voters", cluster.spare_voters().unwrap_or(0) as u64);
        gauge!("roomraft_raft_busy_seconds").set(cluster.busy.as_secs_f64());
    }
}

fn refresh_store(state: &OpsState) {
    let Some(store) = state.manager.adapter().node().store_status() else { return };
    set("roomraft_store_bytes", store.bytes);
    gauge!("roomraft_store_quota_bytes").set(store.quota_bytes.map_or(f64::INFINITY, float));
    if let Some(bytes) = store.disk_free_bytes {
        set("roomraft_store_disk_free_bytes", bytes);
    }
    counter!("roomraft_store_repaired_rooms_total").absolute(store.repaired_rooms);
}

async fn refresh_sleeping(state: &OpsState) {
    if let Ok(Ok(count)) = timeout(READ_TIMEOUT, state.manager.adapter().sleeping_room_count()).await {
        set("roomraft_sleeping_rooms", count);
    }
}

/// Updates the gauges of problems, servers, rooms and players. The last three keep their values if the registry cannot
/// be read.
async fn refresh_counts(state: &OpsState) {
    let adapter = state.manager.adapter().as_ref();
    let server_id = &state.manager.options().server_id;
    let read = try_join(adapter.server_list(Freshness::Cached), adapter.totals(server_id));
    let (read, problems) = tokio::join!(timeout(READ_TIMEOUT, read), state.manager.health_within(READ_TIMEOUT));
    for kind in ProblemKind::ALL {
        gauge!("roomraft_problems", "kind" => kind.to_string()).set(float(affected(&problems, *kind)));
    }
    let Ok(Ok((servers, totals))) = read else { return };
    let Totals { rooms, players, own_rooms, own_players, .. } = totals;
    set("roomraft_servers", servers.len() as u64);
    set("roomraft_failed_rooms", failed_rooms(&totals, &problems));
    for (scope, rooms, players) in [("cluster", rooms, players), ("server", own_rooms, own_players)] {
        gauge!("roomraft_rooms", "scope" => scope).set(float(rooms));
        gauge!("roomraft_players", "scope" => scope).set(float(players));
    }
}

fn set(name: &'static str, value: u64) {
    gauge!(name).set(float(value));
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus numbers are floats")]
fn float(value: u64) -> f64 {
    value as f64
}
