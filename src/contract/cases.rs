//! The list of all contract cases, used to generate both the table for [`run`](super::run) and the individual tests.

use futures_util::future::LocalBoxFuture;

use super::cluster::Cluster;

/// Calls a macro with some arguments and the list of cases.
#[doc(hidden)]
#[macro_export]
macro_rules! __contract_cases {
    ([$($callback:tt)+] $($arguments:tt)*) => {
        $($callback)+! {
            $($arguments)*
            lifecycle: calls_before_connect_say_so, connecting_and_disconnecting_twice_is_harmless,
                disconnecting_ends_subscriptions_and_calls, a_late_handle_reads_earlier_writes;
            servers: a_server_is_seen_on_every_handle_until_it_is_unregistered, an_update_is_seen_on_every_handle,
                a_draining_server_gets_no_new_room, an_older_registration_is_fenced,
                heartbeats_keep_a_server_online, a_crash_is_detected_and_announced_once,
                a_late_heartbeat_leaves_no_half_record, unregistering_a_server_disposes_of_its_rooms,
                a_server_that_registers_again_gives_its_rooms_up, counts_follow_the_seats,
                a_server_that_lets_players_in_knows_itself, a_lease_does_not_end_early;
            rooms: a_room_is_seen_on_every_handle_until_it_is_unregistered, a_rooms_name_is_never_given_twice,
                room_ids_never_collide, lock_and_metadata_reach_every_handle, seats_are_never_cut_below_those_taken,
                a_server_at_its_capacity_gets_no_room, a_room_of_another_owner_is_fenced,
                what_is_above_a_limit_is_refused_by_name, an_owner_parks_a_room_only_with_a_snapshot;
            room_queries: every_part_of_a_query_must_hold, query_by_server_does_not_ignore_the_server,
                pages_of_a_query_are_oldest_first, the_oldest_open_room_is_found,
                closed_rooms_are_not_found,
                rooms_with_space_are_listed_whatever_their_server_does;
            seats: a_seat_on_the_callers_server_is_joined_at_once, a_seat_elsewhere_is_held_until_confirmed,
                a_held_seat_falls_free_and_is_not_confirmed_late, a_repeated_request_gets_the_same_seat,
                a_consumed_reservation_is_counted_once, a_count_never_goes_below_zero,
                an_away_seat_waits_for_its_player, a_failed_create_leaves_nothing_behind,
                wanted_metadata_is_met_or_given, numbers_in_metadata_are_compared_by_value,
                metadata_that_cannot_be_read_again_harms_nobody, joining_by_id_says_why_not,
                a_lost_reservation_is_taken_up_by_its_origin, the_nearest_room_is_joined_or_made,
                a_tier_prefers_the_callers_own_rooms, the_players_of_a_room_are_those_who_have_come;
            seat_races: one_free_seat_fifty_joins, finding_and_creating_are_one_step, a_room_is_never_overfull,
                a_full_room_is_followed_by_one_new_room, a_burst_of_new_rooms_stays_within_capacity;
            snapshots: the_last_snapshot_is_loaded_on_every_handle, an_older_snapshot_is_refused,
                a_deleted_snapshot_is_gone, a_snapshot_above_the_limit_is_refused,
                an_old_owner_cannot_write_a_snapshot, a_snapshot_goes_with_its_room,
                a_snapshot_outlives_its_owner;
            locks: a_lock_has_one_holder, a_released_lock_is_free, an_extended_lock_is_held_longer,
                a_lock_freed_by_a_holder_whose_lease_had_ended, of_fifty_contenders_one_gets_the_lock,
                lock_keys_and_times_are_checked, everybody_sees_who_has_a_lock_and_for_how_long;
            events: registry_events_come_once_and_in_order_on_every_handle, a_filter_passes_one_kind,
                a_subscription_resumes_after_a_revision, what_is_published_reaches_every_handle_in_order,
                a_message_to_a_room_reaches_its_owner_in_order, a_message_to_no_room_is_refused;
            ownership: a_claim_is_compare_and_set, an_owner_renews_its_ownership, a_live_rooms_owner_keeps_it,
                an_orphan_without_a_snapshot_is_disposed_of, an_orphan_that_never_lived_is_created_elsewhere,
                the_old_owner_that_comes_back_is_fenced, players_of_a_lost_server_keep_their_seats,
                a_parked_room_is_claimed_on_demand;
            ownership_races: owner_is_checked_again_when_claiming, orphans_are_shared_out,
                a_claim_stays_within_capacity;
            failures: a_room_that_cannot_be_restored_is_kept_with_the_reason,
                an_operator_lets_a_failed_room_be_tried_again,
                a_room_that_is_given_up_while_it_runs_waits_for_a_newer_release,
                one_address_holds_a_limited_number_of_reservations;
            groups: a_group_gets_all_its_seats_in_one_room_or_none, a_private_room_is_found_only_by_its_id;
            built_in: a_room_sleeps_until_a_join_wakes_it, a_seat_or_a_newer_snapshot_prevents_sleep,
                only_a_due_timer_wakes_a_sleeping_room, a_sleeping_room_expires_with_its_snapshot,
                logins_are_saved_with_their_snapshot, held_seats_are_listed_without_joined_ones,
                a_full_server_sees_ownerless_rooms, an_event_for_one_server_reaches_it,
                a_pattern_matches_event_kinds_by_prefix, last_calls_are_stored_only_with_the_removal,
                filters_apply_before_the_page_is_cut;
            offers: an_offered_room_goes_to_its_target_with_its_players, an_owner_takes_its_offer_back_by_claiming,
                source_and_target_claim_at_once_and_one_wins, an_offer_ends_with_its_target,
                a_room_that_cannot_be_restored_goes_back;
        }
    };
}

/// Makes one test of each case of the [contract suite](crate::contract), in a module with the given name.
///
/// It takes the full path of an async function that returns a [`Backend`](crate::contract::Backend), and optionally a reason
/// to ignore the tests by default. The tests need `tokio` as a dependency.
///
/// ```no_run
/// # use roomraft::{adapter::MemoryAdapter, contract::Backend};
/// async fn start() -> Backend {
///     let adapter = MemoryAdapter::default();
///     Backend::new([adapter.sibling(), adapter.sibling()], adapter)
/// }
///
/// roomraft::contract_tests!(my_adapter, crate::start);
/// # fn main() {}
/// ```
#[macro_export]
macro_rules! contract_tests {
    ($module:ident, $start:path $(, $ignored:literal)?) => {
        mod $module {
            $crate::__contract_cases!([$crate::contract_tests] @themes [$(#[ignore = $ignored])?] $start;);
        }
    };
    (@themes $attributes:tt $start:path; $($theme:ident: $($case:ident),+;)+) => {$(
        mod $theme {
            $($crate::contract_tests!(@case $attributes $start, $theme, $case);)+
        }
    )+};
    (@case [$($attribute:tt)*] $start:path, $theme:ident, $case:ident) => {
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        $($attribute)*
        async fn $case() {
            $crate::contract::run_case(concat!(stringify!($theme), "::", stringify!($case)), $start().await).await;
        }
    };
}

macro_rules! table {
    ($($theme:ident: $($case:ident),+;)+) => {
        &[$($((
            concat!(stringify!($theme), "::", stringify!($case)),
            |cluster| Box::pin(super::$theme::$case(cluster)),
        )),+),+]
    };
}

type Case = fn(&Cluster) -> LocalBoxFuture<'_, ()>;

pub(super) const CASES: &[(&str, Case)] = __contract_cases!([table]);
