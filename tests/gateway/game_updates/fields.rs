//! A server that has to run a room keeps or drops the fields that it does not know.

use std::{
    collections::{BTreeMap, HashMap},
    sync::atomic::{AtomicUsize, Ordering},
};

use roomraft::prelude::*;
use test_support::wait::until_promptly;

use super::fixture::{Guild, New, Old, found, guild, manager, options, purchases, saved_after, tell};

/// Lets release 20 save `fields`, replaces it by `R` under each release number in turn, and returns the last save.
async fn after_releases<R: Room>(fields: Value, releases: &[u64]) -> Value {
    let (memory, id, mut saved) = (MemoryAdapter::default(), guild(0), Value::Null);
    let mut server = manager::<Guild<New>>(&memory, options("a", 20)).await;
    found(&server, &id, fields).await;
    for release in releases {
        server.stop(true).await.expect("it stops");
        // A periodic save comes at a random time, and would add a read.
        let options = ManagerOptions { snapshot_interval: std::time::Duration::ZERO, ..options("a", *release) };
        server = manager::<R>(&memory, options).await;
        tell(&server, &id, &release.to_string()).await;
        saved = saved_after(&server, &id, &release.to_string()).await;
    }
    saved
}

#[tokio::test(start_paused = true)]
async fn rollback_keeps_top_level_fields_and_counts_nested_ones() {
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let _recording = metrics::set_default_local_recorder(&recorder);
    let saved = after_releases::<Guild<Old>>(purchases(), &[10, 11, 20]).await;
    assert_eq!(saved, json!({ "gems": 100, "items": [{ "kind": "Sword" }] }));
    assert!(recorder.handle().render().contains("roomraft_dropped_fields_total 1\n"));
}

#[tokio::test(start_paused = true)]
async fn rollback_that_was_built_again_keeps_a_field() {
    assert_eq!(after_releases::<Guild<Old>>(json!({ "gems": 1 }), &[21, 22]).await, json!({ "gems": 1, "items": [] }));
}

#[tokio::test(start_paused = true)]
async fn higher_state_version_removes_a_field() {
    #[derive(Default, Serialize, Deserialize)]
    struct Bare {}
    impl Room for Bare {
        type Input = ();
        const CONFIG: RoomConfig = RoomConfig::new().state_version(2);

        fn on_remote_message(&mut self, ctx: &mut RoomContext, _: &str, _: Value) {
            ctx.save();
        }
    }
    let (memory, id) = (MemoryAdapter::default(), guild(0));
    let server = manager::<Guild<New>>(&memory, options("a", 20)).await;
    found(&server, &id, json!({ "gems": 1 })).await;
    server.stop(true).await.expect("it stops");
    let server = manager::<Bare>(&memory, options("a", 20)).await;
    tell(&server, &id, "save").await;
    until_promptly("a save without the fields", async || {
        let saved = server.adapter().load_snapshot(&id).await.expect("memory").expect("a snapshot").state;
        if saved["state"] == json!({}) { Ok(()) } else { Err(saved) }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn aliases_and_skipped_fields_are_not_carried() {
    #[derive(Default, Serialize, Deserialize)]
    struct Renamed {
        #[serde(alias = "bag")]
        chest: Old,
        #[serde(alias = "anything")]
        extra: Value,
        #[serde(default, skip_serializing_if = "String::is_empty")]
        motto: String,
    }
    let fields = json!({ "bag": {}, "anything": 1, "motto": "", "a/~b": [2] });
    let saved = after_releases::<Guild<Renamed>>(fields, &[10, 11]).await;
    assert_eq!(saved, json!({ "chest": { "items": [] }, "extra": 1, "a/~b": [2] }));
}

#[tokio::test(start_paused = true)]
async fn reads_of_a_state_do_not_grow_with_its_items() {
    static READS: AtomicUsize = AtomicUsize::new(0);
    #[derive(Default, Serialize, Deserialize)]
    struct Counted {
        members: HashMap<String, Old>,
        #[serde(skip, default = "count")]
        _read: usize,
    }
    fn count() -> usize {
        READS.fetch_add(1, Ordering::Relaxed)
    }
    // The restore and the save read once each. An unknown field adds a read from a `Value`, and one probe.
    for (member, reads) in [(json!({ "items": [] }), 2), (json!({ "items": [], "rank": 1 }), 4)] {
        let members: BTreeMap<u32, &Value> = (0..1000).map(|number| (number, &member)).collect();
        after_releases::<Guild<Counted>>(json!({ "members": members }), &[20]).await;
        assert_eq!(READS.swap(0, Ordering::Relaxed), reads);
    }
}
