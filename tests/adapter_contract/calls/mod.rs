//! What the manual promises of the library's calls, on each built-in backend. These cases are not in the public suite,
//! since adapters that pass it today need not pass them. Memory cannot stall; for that, see the suite `rooms`.

mod events;
mod joins;
mod lifecycle;
mod locks;
mod setup;

macro_rules! cases {
    ($backend:ident, $(#[$attribute:meta])? []) => {};
    ($backend:ident, $(#[$attribute:meta])? [$module:ident::$case:ident, $($rest:tt)*]) => {
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        $(#[$attribute])?
        async fn $case() {
            let mut setup = super::setup::Setup::$backend().await;
            super::$module::$case(&mut setup).await;
            setup.disconnect().await;
        }

        cases!($backend, $(#[$attribute])? [$($rest)*]);
    };
}

macro_rules! backend {
    ($backend:ident, $(#[$attribute:meta])? [$($more:tt)*]) => {
        mod $backend {
            cases!($backend, $(#[$attribute])? [
                events::restart_neither_repeats_nor_skips_silently,
                events::burst_arrives_or_is_reported,
                joins::redirected_players_get_their_held_seats,
                joins::route_prefers_own_then_oldest_rooms_and_no_draining_server,
                lifecycle::stop_is_done_after_a_dropped_one,
                lifecycle::start_is_done_after_a_dropped_or_beside_another_one,
                lifecycle::stop_reports_a_room_that_cannot_be_saved,
                lifecycle::concurrent_restores_get_the_same_room,
                locks::manager_sees_its_own_bans,
                locks::dropped_ban_never_lifts_the_earlier_one,
                locks::lock_outlives_a_restart_and_ends_on_a_quiet_cluster,
                $($more)*
            ]);
        }
    };
}

backend!(in_memory, []);
backend!(
    raft,
    [
        events::lost_event_is_reported_without_a_further_one,
        lifecycle::connect_works_after_dropped_calls,
        lifecycle::no_call_succeeds_during_a_stall,
    ]
);
backend!(
    redis,
    #[ignore = "needs redis-server"]
    [lifecycle::connect_works_after_dropped_calls, lifecycle::no_call_succeeds_during_a_stall,]
);
