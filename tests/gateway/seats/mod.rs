//! A response comes after its effect on seats: on every backend, for direct, relayed and redirected players.

mod cases;
mod failover;
mod fixture;

use std::sync::Arc;

use fixture::{Fixture, Route};
use roomraft::{adapter::DistributedAdapter, gateway::DuplicateJoinPolicy};

/// Makes a test on memory of each case, and `all_cases` for the backends that are slow to start.
macro_rules! cases {
    ($($policy:ident: [$($case:ident),* $(,)?]),* $(,)?) => {
        $($(
            #[tokio::test]
            async fn $case() {
                let fixture = Fixture::in_memory(DuplicateJoinPolicy::$policy).await;
                for route in Route::ALL {
                    Box::pin(cases::$case(&fixture, route)).await;
                }
            }
        )*)*

        #[cfg_attr(not(any(feature = "raft", feature = "redis")), expect(dead_code, reason = "only for those backends"))]
        async fn all_cases(adapters: [Arc<dyn DistributedAdapter>; 2]) {
            let mut running = Vec::new();
            $(
                let fixture = Fixture::start(adapters.clone(), DuplicateJoinPolicy::$policy).await;
                for route in Route::ALL {
                    $(
                        println!("{} {route:?}", stringify!($case));
                        Box::pin(cases::$case(&fixture, route)).await;
                    )*
                }
                running.push(fixture);
            )*
        }
    };
}

cases! {
    AutoLeave: [
        a_seat_is_free_once_leaving_or_switching_is_answered,
        a_friend_gets_the_seat_of_a_kicked_player,
        a_player_who_joins_its_own_room_has_one_seat,
        a_reloaded_page_gets_into_its_full_or_locked_room,
        refused_players_leave_no_seat_empty,
        a_repeated_reservation_takes_no_more_seats,
        reconnecting_on_the_same_connection_sends_the_state,
        two_clients_with_one_token_stop_taking_turns,
        room_info_lists_the_players,
        a_refusal_says_full_locked_or_unknown,
    ],
    Reject: [leaving_frees_the_seat_of_a_broken_connection],
}

#[cfg(feature = "raft")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_cases_hold_on_raft() {
    let folder = tempfile::tempdir().unwrap();
    all_cases(super::backends::raft_pair(folder.path())).await;
}

#[cfg(feature = "redis")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn all_cases_hold_on_redis() {
    use roomraft::redis::{RedisAdapter, RedisOptions};

    let redis = test_support::redis::RedisServer::start(&[]);
    let adapter = || Arc::new(RedisAdapter::new(RedisOptions::new([redis.url()])));
    all_cases([adapter(), adapter()]).await;
}
