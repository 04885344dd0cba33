//! Where new rooms and redirected players end up, on every backend.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use roomraft::{
    adapter::{Consistency, DistributedAdapter},
    model::{PlayerId, RoomQuery},
    room::{Connection, DistributedRoomManager, JoinOutcome, ManagerOptions, OverloadPolicy, RelayRoom, RoomConfig},
    routing::{LoadBalancedRouter, Strategy},
};
use serde_json::Value;
use test_support::wait::{DEADLINE, until};

use crate::backends::on_every_backend;

type Adapters = [Arc<dyn DistributedAdapter>; 2];

/// Starts two servers that serve the four-player room type `quad`.
async fn start(adapters: &Adapters, strategy: Strategy) -> [DistributedRoomManager; 2] {
    let [a, b] = [("a", &adapters[0]), ("b", &adapters[1])].map(|(name, adapter)| {
        let router = Arc::new(LoadBalancedRouter::new(strategy).prefer_local(false));
        let options = ManagerOptions::new(name, name, 1).expect("a valid name");
        let manager =
            DistributedRoomManager::new(Arc::clone(adapter), ManagerOptions { router, seat_hold: DEADLINE, ..options });
        // The other tests of this process would count as load, which goes before the strategy.
        manager.set_overload_policy(OverloadPolicy::Ignore);
        manager.define("quad", RoomConfig::new().max_players(4), RelayRoom::default).expect("a valid type");
        manager
    });
    tokio::try_join!(a.start(), b.start()).expect("both register");
    until("two servers", async || a.servers().await.ok().filter(|servers| servers.len() == 2).ok_or(())).await;
    [a, b]
}

fn player(number: usize) -> (PlayerId, Connection) {
    let (connection, mut queue) = Connection::new(64);
    tokio::spawn(async move { while queue.recv().await.is_some() {} });
    (PlayerId::new(format!("p{number}")).expect("a valid id"), connection)
}

async fn join_any(manager: &DistributedRoomManager, number: usize) -> JoinOutcome {
    let (id, connection) = player(number);
    manager.join_or_create(&"quad".parse().expect("a type"), id, connection, Value::Null).await.expect("a seat")
}

/// Fills 20 new rooms by joining through one server, `at_once` players at a time. Returns how many of the rooms that
/// server owns.
async fn own_share(adapters: &Adapters, strategy: Strategy, at_once: usize) -> usize {
    let [a, _b] = start(adapters, strategy).await;
    stream::iter(0..80).map(|number| join_any(&a, number)).buffer_unordered(at_once).count().await;
    let rooms = a.adapter().rooms(&RoomQuery::default(), Consistency::Linearizable).await.expect("a list");
    assert_eq!(rooms.len(), 20);
    rooms.iter().filter(|room| room.server_id.as_ref() == Some(&a.options().server_id)).count()
}

on_every_backend!(round_robin_places_each_new_room_on_the_next_server);
async fn round_robin_places_each_new_room_on_the_next_server(adapters: Adapters) {
    assert_eq!(own_share(&adapters, Strategy::RoundRobin, 1).await, 10);
}

on_every_backend!(least_rooms_strategy_includes_newly_created_rooms);
async fn least_rooms_strategy_includes_newly_created_rooms(adapters: Adapters) {
    assert_eq!(own_share(&adapters, Strategy::LeastRooms, 1).await, 10);
}

// Concurrent joins can reach the registry out of order, so the rooms are not spread exactly evenly.
on_every_backend!(round_robin_spreads_concurrent_joins_over_servers);
async fn round_robin_spreads_concurrent_joins_over_servers(adapters: Adapters) {
    let share = own_share(&adapters, Strategy::RoundRobin, 80).await;
    assert!((3..=17).contains(&share), "{share} of 20");
}

on_every_backend!(least_rooms_strategy_spreads_concurrent_joins_over_servers);
async fn least_rooms_strategy_spreads_concurrent_joins_over_servers(adapters: Adapters) {
    let share = own_share(&adapters, Strategy::LeastRooms, 80).await;
    assert!((3..=17).contains(&share), "{share} of 20");
}

on_every_backend!(joining_by_room_id_after_a_redirect_takes_only_one_seat);
async fn joining_by_room_id_after_a_redirect_takes_only_one_seat(adapters: Adapters) {
    let [owner, other] = start(&adapters, Strategy::LeastRooms).await;
    let room = owner.create(&"quad".parse().expect("a type"), Value::Null).await.expect("a room");
    for number in 1..=4 {
        assert!(matches!(join_any(&other, number).await, JoinOutcome::Redirect(to) if to.room_id == *room.id()));
        if number == 4 {
            let (stranger, connection) = player(5);
            assert!(owner.join_by_id(room.id(), stranger, connection).await.is_err(), "the last seat is held");
        }
        let (id, connection) = player(number);
        assert!(matches!(owner.join_by_id(room.id(), id, connection).await, Ok(JoinOutcome::Joined(_))));
        let record = owner.adapter().room(room.id(), Consistency::Linearizable).await.expect("a read");
        assert_eq!(record.map(|record| record.seat_count as usize), Some(number));
    }
}
