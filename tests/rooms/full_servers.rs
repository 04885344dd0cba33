//! The log says why joins wait when all servers are at capacity.

use std::time::Duration;

use roomraft::{
    model::RoomId,
    prelude::{Deserialize, Room, SaveConfig, Serialize},
    room::{DistributedRoomManager, JoinError},
};
use test_support::log::Captured;
use tokio::time::sleep;

use crate::fixtures::{
    cluster::{Guest, backend, bare, define, eventually, seats},
    probe::Script,
};

const WARNING: &str = "joins wait, because no server has capacity for a room of type";

#[derive(Default, Serialize, Deserialize)]
struct Den {}

impl Room for Den {
    type Input = ();
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::from_secs(1));
}

fn den(key: &str) -> RoomId {
    RoomId::named("den", key).expect("a valid key")
}

/// Starts a server with one place, on which the room `den:asleep` sleeps.
async fn small_server() -> DistributedRoomManager {
    let manager = bare(&backend(), "s1", |options| options.capacity = 1);
    define(&manager, seats(1), &Script::default());
    manager.define_named("den", Den::CONFIG, roomraft::game::hosted::<Den>).expect("a valid type");
    manager.start().await.expect("memory");
    let guest = Guest::new("first");
    guest.join_room(&manager, &den("asleep"), None).await.expect("a place");
    manager.leave(&guest.id, "done").await;
    eventually("the room sleeps", async || manager.rooms().is_empty()).await;
    manager
}

#[tokio::test(start_paused = true)]
async fn refused_joins_of_each_kind_log_one_warning_with_the_field() {
    for room_id in [None, Some(den("new")), Some(den("asleep"))] {
        let log = Captured::start();
        let manager = small_server().await;
        let ada = Guest::new("ada");
        ada.enter(&manager).await;
        for _ in 0..3 {
            let bob = Guest::new("bob");
            let refused = match &room_id {
                None => bob.join_type(&manager).await,
                Some(room_id) => bob.join_room(&manager, room_id, None).await,
            };
            assert!(matches!(refused, Err(JoinError::Unavailable(_))), "{refused:?}");
        }
        eventually("the warning", async || log.lines(WARNING) > 0).await;
        sleep(Duration::from_secs(1)).await;
        assert_eq!((log.lines(WARNING), log.lines("raise --capacity")), (1, 1), "{room_id:?}");
        manager.stop(false).await.expect("memory");
    }
}

#[tokio::test(start_paused = true)]
async fn full_server_that_refuses_nobody_or_drains_does_not_warn() {
    let log = Captured::start();
    let manager = small_server().await;
    let ada = Guest::new("ada");
    ada.enter(&manager).await;
    sleep(Duration::from_secs(20)).await;
    manager.drain().await;
    assert!(matches!(Guest::new("bob").enter_fails(&manager).await, JoinError::Unavailable(_)));
    sleep(Duration::from_secs(1)).await;
    assert_eq!(log.lines("joins wait"), 0);
}
