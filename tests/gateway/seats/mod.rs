//! Seat changes take effect before the response is sent, on every backend and for direct, relayed and redirected
//! players.

mod cases;
mod failover;
mod fixture;
mod unreachable;

use std::sync::Arc;

use fixture::{Fixture, Route};
use roomraft::{adapter::DistributedAdapter, gateway::DuplicateJoinPolicy};

/// Generates a memory-backend test for each case, and `all_cases` for the backends that are slow to start.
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
            Box::pin(cases::strangers_skip_a_deserted_room(&running[0])).await;
        }
    };
}

cases! {
    AutoLeave: [
        leaving_or_switching_rooms_frees_the_seat_before_the_response,
        a_friend_gets_the_seat_of_a_kicked_player,
        rejoining_the_same_room_takes_no_extra_seat,
        call_by_type_returns_to_the_seat_or_avoids_its_room,
        former_token_is_told_that_it_was_replaced,
        delayed_call_does_not_take_the_seat_from_its_clients_next_one,
        join_does_not_return_to_a_seat_that_its_client_has_left,
        join_elsewhere_ends_no_seat,
        cancelled_join_keeps_only_a_seat_that_the_player_had,
        reloaded_page_rejoins_a_full_or_locked_room,
        refused_joins_free_their_seats_for_others,
        a_repeated_reservation_takes_no_more_seats,
        reconnecting_on_the_same_connection_sends_the_state,
        shared_token_causes_no_endless_reconnect_loop,
        room_info_lists_the_players,
        refusal_reports_whether_the_room_is_full_or_locked_or_unknown,
    ],
    Reject: [only_a_connection_with_a_seat_is_rejected],
}

#[tokio::test]
async fn strangers_skip_a_deserted_room() {
    Box::pin(cases::strangers_skip_a_deserted_room(&Fixture::in_memory(DuplicateJoinPolicy::AutoLeave).await)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_cases_hold_on_raft() {
    let folder = tempfile::tempdir().unwrap();
    all_cases(super::backends::raft_pair(folder.path())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn all_cases_hold_on_redis() {
    use roomraft::redis::{RedisAdapter, RedisOptions};

    let redis = test_support::redis::RedisServer::start(&[]);
    let adapter = || Arc::new(RedisAdapter::new(RedisOptions::new([redis.url()])));
    all_cases([adapter(), adapter()]).await;
}
