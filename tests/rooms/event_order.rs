//! A hook's messages arrive after the hook's state changes.

use std::{sync::Arc, time::Duration};

use roomraft::{game::hosted, prelude::*};
use tokio::{sync::Semaphore, time::Instant};

use crate::fixtures::{
    cluster::{Guest, backend, bare, say},
    flaky::Flaky,
    sandbox::{
        Sandbox,
        Step::{Broadcast, CountViews, Dispose, Grow, Metadata, Panic, Put, PutOwn, Save, Tell},
        Table, received, server,
    },
};

fn configs() -> [RoomConfig; 5] {
    let new = RoomConfig::new;
    [new(), new().tick_rate(20), new().tick_rate(50), new().patch_rate(1), new().tick_rate(1).patch_rate(1)]
}

/// Reads events up to number `last`, and returns the number of state patches received. Asserts that no event is lost or
/// arrives before its state change.
async fn read_events(guest: &mut Guest, last: u64) -> usize {
    let (mut state, mut heard, mut patches) = (0, 0, 0);
    while heard < last {
        let message = guest.next().await[2].take();
        if message["type"] == "$state" {
            state = message["data"]["value"].as_u64().expect("a number");
            patches += 1;
        } else {
            heard += 1;
            assert_eq!(message["data"], heard);
            assert!(heard <= state, "event {heard} came with state {state}");
        }
    }
    patches
}

#[tokio::test(start_paused = true)]
async fn event_arrives_after_its_state_change_and_within_100_ms() {
    for config in configs() {
        let mut table = Table::new(config).await;
        let start = Instant::now();
        table.run([Broadcast(json!(1)), Put(json!(1))]).await;
        read_events(&mut table.ann, 1).await;
        assert!(start.elapsed() <= Duration::from_millis(101));
    }
}

#[tokio::test(start_paused = true)]
async fn events_do_not_raise_the_patch_rate() {
    for config in configs().into_iter().chain([RoomConfig::new().flush_interval(Duration::from_millis(120))]) {
        let mut table = Table::new(config).await;
        for number in 1..=100 {
            table.run([Put(json!(number)), Broadcast(json!(number))]).await;
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        assert!(read_events(&mut table.ann, 100).await <= 11);
    }
}

#[tokio::test(start_paused = true)]
async fn first_player_gets_the_state_at_once() {
    let manager = server(&backend(), "s1", RoomConfig::new().patch_rate(1)).await;
    let (mut ann, start) = (Guest::new("ann"), Instant::now());
    ann.enter(&manager).await;
    ann.next_of("$state").await;
    assert_eq!(start.elapsed(), Duration::ZERO);
}

/// Seats a player in a room without periodic snapshots, whose timer would cause a patch at a random time.
async fn quiet_room(backend: &Arc<dyn DistributedAdapter>, config: RoomConfig) -> (DistributedRoomManager, Guest) {
    let manager = bare(backend, "s1", |options| options.snapshot_interval = Duration::ZERO);
    manager.define("probe", config, hosted::<Sandbox>).expect("a valid type");
    manager.start().await.expect("connected");
    let mut ann = Guest::new("ann");
    ann.enter(&manager).await;
    received(&mut ann).await;
    (manager, ann)
}

#[tokio::test(start_paused = true)]
async fn work_without_a_hook_does_not_delay_the_next_patch() {
    for (step, flush_ms) in [(Save, 0), (Metadata(json!("red")), 0), (Put(json!(1)), 10)] {
        let flush = Duration::from_millis(flush_ms);
        let (manager, mut ann) = quiet_room(&backend(), RoomConfig::new().flush_interval(flush)).await;
        say(&manager, &ann, "run", json!([Put(json!(1)), step])).await;
        ann.next_of("$state").await;
        tokio::time::sleep(Duration::from_millis(60)).await;
        let start = Instant::now();
        say(&manager, &ann, "run", json!([Put(json!(2))])).await;
        assert_eq!(ann.next_of("$state").await["value"], 2);
        assert_eq!(start.elapsed(), flush);
    }
}

#[tokio::test(start_paused = true)]
async fn change_during_a_save_is_shown_once_that_is_stored() {
    let backend = Arc::new(Flaky::new(&Arc::default()));
    let (manager, mut ann) = quiet_room(&(Arc::clone(&backend) as _), RoomConfig::new()).await;
    let saves = backend.save_gate.get_or_init(|| Semaphore::new(0));
    say(&manager, &ann, "run", json!([Put(json!(1)), Save])).await;
    say(&manager, &ann, "run", json!([Put(json!(2))])).await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    let start = Instant::now();
    saves.add_permits(1);
    while ann.next_of("$state").await["value"] != 2 {}
    assert_eq!(start.elapsed(), Duration::ZERO);
}

async fn ask(table: &Table, id: u64) {
    let request = json!({ "id": id, "oldest": id, "type": "run", "data": [Put(json!(id))] });
    say(&table.manager, &table.ann, "$request", request).await;
}

#[tokio::test(start_paused = true)]
async fn response_flushes_the_pending_patch() {
    for config in configs() {
        let mut table = Table::new(config).await;
        let start = Instant::now();
        for id in 1..=20 {
            ask(&table, id).await;
            assert_eq!(table.ann.next_of("$state").await["value"], id);
            assert_eq!(table.ann.next_of("$response").await["id"], id);
        }
        assert_eq!(start.elapsed(), Duration::ZERO);
    }
}

#[tokio::test(start_paused = true)]
async fn patch_rate_stays_bounded_under_a_flood_of_requests() {
    for (others, patches_max) in [(1, 150), (49, 50)] {
        let mut table = Table::new(RoomConfig::new().max_players(50)).await;
        let mut guests: Vec<Guest> = (0..others).map(|number| Guest::new(&format!("guest-{number}"))).collect();
        for guest in &guests {
            guest.enter(&table.manager).await;
        }
        received(&mut guests[0]).await;
        let (start, mut patches) = (Instant::now(), 0);
        for id in (1..).take_while(|_| start.elapsed() < Duration::from_secs(1)) {
            ask(&table, id).await;
            tokio::time::sleep(Duration::from_millis(1)).await;
            table.ann.waiting();
            patches += guests[0].waiting();
        }
        assert!((21..=patches_max).contains(&patches), "{patches} patches for {others} others");
    }
}

#[tokio::test(start_paused = true)]
async fn events_stay_ordered_during_saves() {
    let mut table = Table::new(RoomConfig::new()).await;
    for number in 1..=40 {
        if number % 7 == 2 {
            table.run([Put(json!(number)), Broadcast(json!(number)), Save]).await;
        } else {
            table.run([Put(json!(number)), Broadcast(json!(number))]).await;
        }
    }
    read_events(&mut table.ann, 40).await;
}

#[tokio::test(start_paused = true)]
async fn event_arrives_after_the_private_view() {
    let mut table = Table::new(RoomConfig::new()).await;
    table.run([PutOwn(json!("ace")), Broadcast(json!("dealt"))]).await;
    assert_eq!(received(&mut table.ann).await, json!([["$own", { "Ok": "ace" }], ["event", "dealt"]]));
}

#[tokio::test(start_paused = true)]
async fn event_does_not_wait_for_a_private_state_update_to_another_player() {
    let (mut table, mut ben) = (Table::new(RoomConfig::new().tick_rate(20)).await, Guest::new("ben"));
    ben.enter(&table.manager).await;
    ben.next_of("joined").await;
    received(&mut table.ann).await;
    tokio::time::sleep(Duration::from_millis(10)).await;
    let start = Instant::now();
    table.run([PutOwn(json!("ace")), Tell(ben.id.clone(), json!("she has drawn"))]).await;
    ben.next_of("event").await;
    assert_eq!(start.elapsed(), Duration::ZERO);
    table.run([Tell(table.ann.id.clone(), json!("dealt"))]).await;
    assert_eq!(received(&mut table.ann).await, json!([["$own", { "Ok": "ace" }], ["event", "dealt"]]));
}

#[tokio::test(start_paused = true)]
async fn messages_are_not_delayed_if_state_is_unchanged() {
    for config in configs() {
        let (mut table, mut ben) = (Table::new(config).await, Guest::new("ben"));
        let start = Instant::now();
        ben.enter(&table.manager).await;
        ben.next_of("$state").await;
        ben.next_of("joined").await;
        for number in 0..100 {
            table.run([Broadcast(json!(number))]).await;
            assert_eq!(table.ann.next_of("event").await, number);
        }
        assert_eq!(start.elapsed(), Duration::ZERO);
    }
}

#[tokio::test(start_paused = true)]
async fn large_state_is_not_diffed_for_every_message() {
    let mut table = Table::new(RoomConfig::new()).await;
    table.run([Grow(900_000)]).await;
    table.ann.next_of("$state").await;
    let start = Instant::now();
    for number in 0..200 {
        table.run([Broadcast(json!(number))]).await;
    }
    table.run([CountViews]).await;
    let views = table.ann.next_of("views").await;
    assert!(views.as_u64() < Some(40), "{views}");
    assert!(start.elapsed() < Duration::from_millis(5), "they do not wait for a patch");
}

/// Comparisons have a budget, which a look at each player would use up.
#[tokio::test(start_paused = true)]
async fn messages_to_one_player_are_not_delayed_by_a_large_audience() {
    let (manager, mut ann) = quiet_room(&backend(), RoomConfig::new().max_players(201)).await;
    let guests: Vec<Guest> = (0..200).map(|number| Guest::new(&format!("guest-{number}"))).collect();
    for guest in &guests {
        guest.enter(&manager).await;
    }
    received(&mut ann).await;
    let start = Instant::now();
    for number in 0..1000 {
        say(&manager, &ann, "run", json!([Tell(ann.id.clone(), json!(number))])).await;
        assert_eq!(ann.next_of("event").await, number);
    }
    assert_eq!(start.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn pending_events_are_sent_when_the_player_leaves_or_the_room_stops() {
    for end in ["leave", "dispose", "move", "stop"] {
        let mut table = Table::new(RoomConfig::new()).await;
        table.run([Put(json!(1)), Broadcast(json!(1))]).await;
        match end {
            "leave" => table.manager.leave(&table.ann.id, "left").await,
            "dispose" => table.run([Dispose]).await,
            "move" => {
                let other = server(table.manager.adapter(), "s2", RoomConfig::new()).await;
                table.manager.migrate_room(&table.room, &other.options().server_id).await.expect("moved");
            }
            _ => table.manager.stop(true).await.expect("connected"),
        }
        read_events(&mut table.ann, 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn reconnecting_on_the_same_connection_resends_the_full_state() {
    let mut table = Table::new(RoomConfig::new()).await;
    table.ann.reconnect(&table.manager, &table.token).await.expect("her seat");
    assert_eq!(received(&mut table.ann).await, json!([["$state", { "value": null }]]));
}

#[tokio::test(start_paused = true)]
async fn a_panic_drops_only_the_events_of_its_own_hook() {
    let mut table = Table::new(RoomConfig::new()).await;
    table.run([Put(json!(1)), Broadcast(json!("before"))]).await;
    table.run([Broadcast(json!("failed")), Panic]).await;
    let messages = received(&mut table.ann).await;
    let events: Vec<_> = messages.as_array().expect("a list").iter().filter(|message| message[0] == "event").collect();
    assert_eq!(json!(events), json!([["event", "before"]]));
}
