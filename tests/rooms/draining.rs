//! Draining a server.

use std::{collections::BTreeMap, sync::atomic::Ordering, time::Duration};

use roomraft::{
    model::{RoomQuery, RoomState, ServerStatus},
    room::{JoinError, RoomFate},
};
use serde_json::{Value, json};

use crate::fixtures::{
    cluster::{Guest, backend, bare, define, eventually, joined, probe_type, record, redirected, say, seats, serving},
    probe::Script,
};

#[tokio::test]
async fn drain_spreads_rooms_evenly_and_keeps_sessions() {
    let backend = backend();
    let script = Script::saving();
    let source = serving(&backend, "s1", seats(1), &script).await;
    let mut sessions = Vec::new();
    for number in 0..20 {
        let guest = Guest::new(&format!("guest-{number}"));
        sessions.push(guest.enter(&source).await);
        say(&source, &guest, "write", json!(number)).await;
    }
    let others = [serving(&backend, "s2", seats(1), &script).await, serving(&backend, "s3", seats(1), &script).await];
    let report = source.drain().await;
    assert_eq!((report.moved(), report.parked(), report.disposed(), report.stayed()), (20, 0, 0, 0), "{report:?}");
    assert_eq!(report.players_moved(), 20);
    let mut shares = BTreeMap::new();
    for room in &report.rooms {
        let RoomFate::Moved { to, .. } = &room.fate else { panic!("{room:?}") };
        *shares.entry(to.to_string()).or_insert(0) += 1;
        assert_eq!(record(&backend, &room.room_id).await.and_then(|row| row.server_id).as_ref(), Some(to));
    }
    assert_eq!(shares, BTreeMap::from([("s2".to_owned(), 10), ("s3".to_owned(), 10)]));

    let server = backend.server(&source.options().server_id).await.expect("connected").expect("registered");
    assert_eq!((server.status, server.room_count), (ServerStatus::Draining, 0));
    assert!(source.rooms().is_empty() && !source.is_serving());
    assert!(matches!(Guest::new("late").enter_fails(&source).await, JoinError::Unavailable(_)));
    for (number, session) in sessions.iter().enumerate() {
        // Reconnecting to the drained server redirects to the new owner.
        let mut guest = Guest::new(session.player_id.as_str());
        let redirect = redirected(guest.reconnect(&source, &session.session_token).await);
        let there = others.iter().find(|manager| redirect.address.starts_with(manager.options().server_id.as_str()));
        let there = there.expect("one of the others");
        assert_eq!(joined(guest.reconnect(there, &session.session_token).await), *session);
        assert_eq!(guest.next_of("welcome-back").await, json!({ "written": number }));
    }
    assert_eq!(source.drain().await.rooms, [], "a second time there is nothing to do");
    source.stop(true).await.expect("connected");
    assert_eq!(backend.server(&source.options().server_id).await.expect("connected"), None);
    let rooms = others[0].query_distributed_rooms(&RoomQuery::default()).await.expect("connected");
    assert_eq!(rooms.len(), 20, "the stop took nothing with it");
}

#[tokio::test]
async fn drain_parks_or_disposes_rooms_that_cannot_move() {
    let backend = backend();
    let script = Script::saving();
    let source = serving(&backend, "s1", seats(4), &script).await;
    source
        .define("stateless", seats(4), || crate::fixtures::probe::Probe::new(&Script::default()))
        .expect("a valid type");
    let narrow = bare(&backend, "s2", |options| options.capacity = 1);
    define(&narrow, seats(4), &script);
    narrow.start().await.expect("connected");
    for _ in 0..3 {
        source.create(&probe_type(), Value::Null).await.expect("capacity");
    }
    let stateless = source.create(&"stateless".try_into().expect("a valid type"), Value::Null).await.expect("capacity");
    let report = source.drain().await;
    assert_eq!((report.moved(), report.parked(), report.disposed(), report.stayed()), (1, 2, 1, 0), "{report:?}");
    for room in &report.rooms {
        let row = record(&backend, &room.room_id).await;
        match &room.fate {
            RoomFate::Moved { to, .. } => assert_eq!(row.and_then(|row| row.server_id).as_ref(), Some(to)),
            RoomFate::Parked => {
                let row = row.expect("a parked room is kept");
                assert_eq!((row.state, row.server_id), (RoomState::Parked, None));
                assert!(backend.load_snapshot(&room.room_id).await.expect("connected").is_some());
            }
            fate => {
                assert_eq!((&room.room_id, row), (stateless.id(), None), "{fate:?}");
            }
        }
    }
    source.stop(true).await.expect("connected");
    let parked = report.rooms.iter().filter(|room| room.fate == RoomFate::Parked);
    for room in parked {
        assert!(backend.load_snapshot(&room.room_id).await.expect("connected").is_some(), "also after the stop");
    }
    let json = serde_json::to_value(&report).expect("JSON");
    assert_eq!(json["rooms"][0]["fate"].as_str().is_some(), json["rooms"][0]["roomId"].is_string(), "{json}");
}

#[tokio::test]
async fn drain_rewrites_a_lost_snapshot() {
    for has_heir in [true, false] {
        let backend = backend();
        let source = serving(&backend, "s1", seats(4), &Script::saving()).await;
        let room = Guest::new("ann").enter(&source).await.room_id;
        source.save_snapshot(&room).await.expect("it saves");
        let row = record(&backend, &room).await.expect("it lives");
        backend.delete_snapshot(&row.room_epoch()).await.expect("its owner");
        if has_heir {
            serving(&backend, "s2", seats(4), &Script::saving()).await;
        }
        let report = source.drain().await;
        assert_eq!((report.moved(), report.parked()), if has_heir { (1, 0) } else { (0, 1) }, "{report:?}");
        assert!(backend.load_snapshot(&room).await.expect("connected").is_some());
    }
}

#[tokio::test]
async fn draining_a_server_that_has_not_started_does_nothing() {
    let backend = backend();
    let manager = bare(&backend, "s1", |_| {});
    assert_eq!(manager.drain().await.rooms, []);
    define(&manager, seats(4), &Script::default());
    manager.start().await.expect("it can still start");
    Guest::new("ann").enter(&manager).await;
}

#[tokio::test(start_paused = true)]
async fn migrated_empty_room_ends_only_if_it_had_players() {
    let backend = backend();
    let script = Script::saving();
    let first = serving(&backend, "s1", seats(4), &script).await;
    let ann = Guest::new("ann");
    let left = ann.enter(&first).await.room_id;
    let waiting = first.create(&probe_type(), Value::Null).await.expect("capacity");
    script.refuse_players.store(true, Ordering::SeqCst);
    Guest::new("bob").join_room(&first, waiting.id(), None).await.expect_err("he is not let in");
    let second = serving(&backend, "s2", seats(4), &script).await;
    assert_eq!(first.drain().await.moved(), 2);
    second.leave(&ann.id, "done").await;
    eventually("nobody has a seat", async || record(&backend, &left).await.is_some_and(|room| room.seat_count == 0))
        .await;
    let _third = serving(&backend, "s3", seats(4), &script).await;
    assert_eq!(second.drain().await.moved(), 2);
    tokio::time::sleep(Duration::from_mins(5)).await;
    assert_eq!(record(&backend, &left).await, None);
    assert!(record(&backend, waiting.id()).await.is_some());
}

#[tokio::test(start_paused = true)]
async fn drain_waits_for_a_room_that_its_target_has_parked_only_if_a_server_can_take_it() {
    for has_third in [false, true] {
        let (backend, script, hanging) = (backend(), Script::saving(), Script::saving());
        hanging.hang_restore.store(true, Ordering::SeqCst);
        let source = serving(&backend, "s1", seats(4), &script).await;
        let room = source.create(&probe_type(), Value::Null).await.expect("capacity");
        // The target first tries to pass the room on.
        let target = bare(&backend, "s2", |options| options.migration_timeout = Duration::from_secs(1));
        define(&target, seats(4), &hanging);
        target.start().await.expect("connected");
        let _third = if has_third { Some(serving(&backend, "s3", seats(4), &script).await) } else { None };
        let began = tokio::time::Instant::now();
        let (report, _) = tokio::join!(source.drain(), async {
            eventually("the restore", async || hanging.count("restoring") == 1).await;
            target.drain().await
        });
        assert!(began.elapsed() < source.options().migration_timeout / 2, "{report:?}");
        assert_eq!(report.moved(), usize::from(has_third), "{report:?}");
        let state = record(&backend, room.id()).await.expect("it is kept").state;
        assert_eq!(state, if has_third { RoomState::Live } else { RoomState::Parked });
    }
}
