//! Tests the example that embeds three servers on Raft.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use metrics::{Counter, Gauge, GaugeFn, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../examples/three_nodes.rs"]
mod example;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn example_copies_its_room_to_a_standby_and_survives_a_server_crash() {
    metrics::set_global_recorder(CopyRecorder).expect("no other test installs a recorder");
    assert!(Box::pin(example::run()).await.expect("every step works") > 0, "the room has lost its state");
    assert!(WAS_COPIED.load(Ordering::Relaxed), "no standby had a copy");
}

static WAS_COPIED: AtomicBool = AtomicBool::new(false);

/// Sees every value of the standby gauge. Polling could miss one, because all three servers overwrite the same gauge.
struct CopyRecorder;

impl GaugeFn for CopyRecorder {
    fn increment(&self, _: f64) {}
    fn decrement(&self, _: f64) {}
    fn set(&self, bytes: f64) {
        WAS_COPIED.fetch_or(bytes > 0.0, Ordering::Relaxed);
    }
}

impl Recorder for CopyRecorder {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, _: &Key, _: &Metadata<'_>) -> Counter {
        Counter::noop()
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        if key.name() == "roomraft_standby_bytes" { Gauge::from_arc(Arc::new(Self)) } else { Gauge::noop() }
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }
}
