//! A subscriber gets each event once, or `Lagged`.

use roomraft::{
    adapter::{Consistency, EventFilter, EventItem, EventStream},
    model::{DistributedEvent, EventKind, EventPayload, NewServer, Revision},
    prelude::*,
};
use test_support::wait::DEADLINE;
use tokio::time::timeout;

use super::setup::{Adapter, Setup};

async fn next(events: &mut EventStream) -> EventItem {
    timeout(DEADLINE, events.next()).await.unwrap().unwrap()
}

async fn subscribe(adapter: &Adapter, pattern: &str, since: Option<Revision>) -> EventStream {
    adapter.subscribe(EventFilter::from_pattern(pattern), since).await.unwrap()
}

async fn register(adapter: &Adapter, name: &str) {
    adapter.register_server(NewServer::new(name.parse().unwrap(), "127.0.0.1", 1)).await.unwrap();
}

/// The servers of the events before that of the server `last`.
async fn before_last(events: &mut EventStream) -> Vec<String> {
    let mut seen = Vec::new();
    loop {
        match next(events).await {
            EventItem::Lagged => seen.push("Lagged".to_owned()),
            EventItem::Event(event) => match event.server_id.as_ref().unwrap().as_str() {
                "last" => return seen,
                name => seen.push(name.to_owned()),
            },
        }
    }
}

async fn publish(adapter: &Adapter, number: u64) {
    let kind = EventKind::from_name("game:news");
    let payload = EventPayload::Json(json!(number));
    adapter
        .publish(DistributedEvent { kind, payload, server_id: None, room_id: None, timestamp: 0, revision: None })
        .await
        .unwrap();
}

pub async fn restart_neither_repeats_nor_skips_silently(setup: &mut Setup) {
    const ONLINE: &str = "server:online";
    for has_crashed in [true, false] {
        if has_crashed {
            // Before the events: a new cluster makes a checkpoint soon after its start.
            setup.prevent_checkpoints().await;
        }
        let mut earlier = subscribe(&setup.adapters[0], ONLINE, None).await;
        register(&setup.adapters[1], "handled").await;
        register(&setup.adapters[1], "unhandled").await;
        let EventItem::Event(handled) = next(&mut earlier).await else { panic!("no event") };
        next(&mut earlier).await;

        let adapter = setup.restart().await;
        let foreign = Some(Revision { index: 1 << 30, ordinal: 0 });
        let mut from_now = subscribe(&adapter, ONLINE, None).await;
        let resumed_early = subscribe(&adapter, ONLINE, handled.revision).await;
        let foreign_early = subscribe(&adapter, ONLINE, foreign).await;
        adapter.connect().await.unwrap();
        let resumed_late = subscribe(&adapter, ONLINE, handled.revision).await;
        let foreign_late = subscribe(&adapter, ONLINE, foreign).await;
        register(&setup.adapters[1], "last").await;

        assert_eq!(before_last(&mut from_now).await, [""; 0]);
        let is_replayed = has_crashed && adapter.name() == "raft";
        for mut resumed in [resumed_early, resumed_late] {
            assert_eq!(before_last(&mut resumed).await, [if is_replayed { "unhandled" } else { "Lagged" }]);
        }
        for mut foreign in [foreign_early, foreign_late] {
            assert_eq!(before_last(&mut foreign).await, ["Lagged"]);
        }
    }
}

pub async fn burst_arrives_or_is_reported(setup: &mut Setup) {
    let mut events = subscribe(&setup.adapters[0], "game:*", None).await;
    // Only Raft queues events. Until the stall ends, more are published than its queue holds.
    let is_queued = setup.adapters[0].name() == "raft";
    let burst = if is_queued { 8_192 } else { 500 };
    for number in 0..burst {
        publish(&setup.adapters[1], number).await;
    }
    for number in 0..burst {
        let item = next(&mut events).await;
        assert!(
            matches!(&item, EventItem::Event(event) if event.payload == EventPayload::Json(json!(number))),
            "{item:?}"
        );
    }
    if is_queued {
        setup.set_stalled(true);
        for number in 0..10_000 {
            publish(&setup.adapters[1], number).await;
        }
        setup.set_stalled(false);
        while next(&mut events).await != EventItem::Lagged {}
    }
}

pub async fn lost_event_is_reported_without_a_further_one(setup: &mut Setup) {
    let mut events = subscribe(&setup.adapters[0], "game:*", None).await;
    setup.set_stalled(true);
    publish(&setup.adapters[1], 1).await;
    // A call takes longer to give up than a frame of events.
    setup.adapters[0].servers(Consistency::Linearizable).await.unwrap_err();
    setup.set_stalled(false);
    assert_eq!(next(&mut events).await, EventItem::Lagged);
}
