//! `GET /metrics`: the project's own counters and gauges as Prometheus text.

use std::{sync::OnceLock, time::Duration};

use ::metrics::{counter, describe_counter, describe_gauge, describe_histogram, gauge};
use axum::{extract::State, http::header, response::IntoResponse};
use futures_util::future::try_join;
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use tokio::{runtime::Handle, time::timeout};

use super::{
    OpsState, Role,
    status::{affected, failed_rooms},
};
use crate::{
    adapter::{Freshness, Totals},
    health::ProblemKind,
};

/// The timeout for reading the registry. A scrape must succeed even while Redis is down. Otherwise no alert could
/// report the outage.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Upper bounds of the histogram buckets, in seconds.
const SECONDS: [f64; 13] = [0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0];
/// Bucket bounds for the time spent in a queue.
const WAIT_SECONDS: [f64; 10] = [0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 60.0, 120.0, 300.0];

/// Counters without labels. They are initialised to 0, or Prometheus would miss the first increment.
const COUNTERS: [(&str, &str); 25] = [
    ("roomraft_gateway_joins_total", "Players that got a seat, or came back to theirs"),
    ("roomraft_gateway_redirects_total", "Players that were sent to another server"),
    ("roomraft_gateway_list_reads_total", "Reads of the registry for watched lists of rooms"),
    ("roomraft_gateway_messages_total", "Packets from players"),
    ("roomraft_gateway_connections_refused_total", "Connections of players that were refused"),
    ("roomraft_rooms_failed_total", "Rooms that could not be restored; they are kept with the reason"),
    ("roomraft_rooms_restored_from_copy_total", "Rooms that this server took over from a standby's copy"),
    (
        "roomraft_dropped_fields_total",
        "Saved fields that restored rooms dropped, because this release does not know them",
    ),
    ("roomraft_standby_refusals_total", "Copies of this server's rooms that its standby did not take"),
    ("roomraft_large_snapshots_total", "Snapshots that took more than three quarters of the size limit"),
    ("roomraft_unsavable_states_total", "Snapshots that failed because of the room's state"),
    ("roomraft_store_refusals_total", "New rooms and saves that were refused because the store is full"),
    ("roomraft_store_repaired_rooms_total", "Damaged room snapshots that this node has repaired"),
    ("roomraft_room_panics_total", "Panics in the game's code; each room goes on from its last snapshot"),
    ("roomraft_inputs_refused_total", "Inputs that rooms refused because their senders had caused panics"),
    ("roomraft_work_abandoned_total", "Background work of rooms that was given up"),
    ("roomraft_registrations_lost_total", "How often this server was declared dead while it ran"),
    ("roomraft_deaths_reported_total", "Ends of other servers' processes that this server reported as a witness"),
    ("roomraft_witness_false_alarms_total", "TCP connections to watched servers that were closed without such an end"),
    ("roomraft_witness_pauses_total", "How often this server paused its rooms because it had lost its witnesses"),
    ("roomraft_events_undelivered_total", "Events that did not reach another node"),
    ("roomraft_peer_connections_refused_total", "Connections of other nodes that were refused"),
    ("roomraft_peer_streams_failed_total", "Streams of other nodes that ended early"),
    ("roomraft_ops_bad_requests_total", "Requests to the ops listener that could not be read"),
    ("roomraft_ops_refused_total", "Requests to the ops listener that were refused"),
];

/// Counters that are exported only after their first increment.
const OTHER_COUNTERS: [(&str, &str); 8] = [
    ("roomraft_admissions_total", "Admission checks of players and spectators, by room type and outcome"),
    ("roomraft_service_calls_total", "Calls of the game's services, by service and outcome"),
    ("roomraft_gateway_errors_total", "Refused calls of players, by their code"),
    ("roomraft_gateway_packets_dropped_total", "Packets of players that were dropped, and why"),
    ("roomraft_gateway_connections_dropped_total", "Connections that this server ended, and why"),
    ("roomraft_queue_matches_total", "Matches that a queue has started or filled"),
    ("roomraft_skipped_ticks_total", "Ticks that rooms had no time for"),
    ("roomraft_slow_hooks_total", "Hooks of rooms that took too long"),
];

const GAUGES: [(&str, &str); 25] = [
    ("roomraft_service_requests", "Requests to a service in the whole cluster that wait, or have failed for good"),
    ("roomraft_servers", "Servers online, as this node knows them"),
    ("roomraft_rooms", "Rooms, in the cluster and on this server"),
    ("roomraft_failed_rooms", "Rooms whose last restore failed"),
    ("roomraft_problems", "Rooms or servers with a health problem in the whole cluster, by kind"),
    ("roomraft_sleeping_rooms", "Rooms that sleep; they are among the rooms of the cluster"),
    ("roomraft_players", "Players, in the cluster and on this server"),
    ("roomraft_witnesses", "Servers that watch this process; fast failover needs 2"),
    ("roomraft_quorum", "Whether the backend answers (1) or not (0)"),
    ("roomraft_standby_lag_seconds", "How far the copies of this server's rooms were behind"),
    ("roomraft_standby_bytes", "Memory for the copies of other servers' rooms"),
    ("roomraft_tasks", "Asynchronous tasks that are alive, by runtime"),
    ("roomraft_ready", "Whether players can be sent here (1) or not (0)"),
    ("roomraft_certificate_expiry_timestamp_seconds", "When a certificate in use expires"),
    ("roomraft_certificate_expiring", "Whether the certificate expires soon or has expired (1) or not (0)"),
    ("roomraft_raft_leader", "Whether this node is the leader (1) or not (0)"),
    ("roomraft_raft_term", "The term of this node"),
    ("roomraft_raft_last_applied", "The last log index that this node applied"),
    ("roomraft_raft_members", "Members of the cluster"),
    ("roomraft_raft_spare_voters", "How many more voters may be lost before nothing can be changed"),
    ("roomraft_raft_busy_seconds", "How long the thread of consensus has worked: its rate is 1 at most"),
    ("roomraft_store_bytes", "What counts against the store's quota"),
    ("roomraft_store_quota_bytes", "The store's quota"),
    ("roomraft_store_disk_free_bytes", "Free space on this node's disk"),
    ("roomraft_queue_players", "Players who wait in a queue that this server owns"),
];

const HISTOGRAMS: [(&str, &str); 9] = [
    ("roomraft_raft_log_sync_seconds", "How long the disk took to make entries of the log durable"),
    ("roomraft_commit_seconds", "How long changes of the registry took, from this server"),
    ("roomraft_gateway_join_seconds", "How long players waited for a room, or for a redirect to it"),
    ("roomraft_message_seconds", "How long it took until a room here had handled a player's message, one in 64"),
    (
        "roomraft_relay_seconds",
        "How long it took until a room on another server had handled a message and this one knew, one in 64",
    ),
    ("roomraft_room_save_seconds", "How long it took to save the state of a room"),
    ("roomraft_room_move_seconds", "How long rooms stood still while they moved to another server"),
    ("roomraft_late_timer_seconds", "Ticks and saves of rooms that came 10 ms late or more"),
    ("roomraft_queue_wait_seconds", "How long players waited for their match"),
];

static RECORDER: OnceLock<Option<PrometheusHandle>> = OnceLock::new();

/// Installs the metrics recorder for `GET /metrics`. A second call does nothing. Returns `false` if the process already
/// has another recorder. In that case the other recorder receives the metrics, and `/metrics` is empty.
pub fn install_metrics() -> bool {
    RECORDER
        .get_or_init(|| {
            let builder = PrometheusBuilder::new().set_buckets(&SECONDS).ok()?;
            let waits = Matcher::Full("roomraft_queue_wait_seconds".to_owned());
            let handle = builder.set_buckets_for_metric(waits, &WAIT_SECONDS).ok()?.install_recorder().ok()?;
            describe_metrics();
            Some(handle)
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
    tokio::join!(refresh_node(&state), refresh_counts(&state), refresh_sleeping(&state));
    refresh_store(&state);
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], rendered())
}

/// All metrics as text; empty if the process has another recorder.
pub(super) fn rendered() -> String {
    let handle = RECORDER.get().and_then(Option::as_ref);
    let text = handle.map(|handle| {
        handle.run_upkeep();
        handle.render()
    });
    text.unwrap_or_default()
}

async fn refresh_node(state: &OpsState) {
    let cluster = state.node.cluster().await;
    set("roomraft_quorum", u64::from(cluster.quorum));
    set("roomraft_ready", u64::from(state.node.readiness().await.is_ok()));
    let tasks = Handle::current().metrics().num_alive_tasks();
    gauge!("roomraft_tasks", "runtime" => "players").set(float(tasks as u64));
    if cluster.role != Role::None {
        set("roomraft_raft_leader", u64::from(cluster.role == Role::Leader));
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
    let Some(store) = state.manager.adapter().store_status() else { return };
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
    let (adapter, server_id) = (state.manager.adapter().as_ref(), &state.manager.options().server_id);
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
