//! The manual: one page for each topic.
//!
//! - **Write a game:** [`first_game`], [`development`], [`lifecycle`], [`rooms`], [`timers`], [`steps`], [`requests`], [`databases`], [`single_rooms`], [`named_rooms`], [`sleep`], [`room_lists`], [`matchmaking`], [`logins`], [`faulty_hooks`], [`testing`], [`game_updates`]
//! - **Connect players:** [`browser`], [`csharp`], [`protocol`](crate::protocol)
//! - **Use the library:** [`embedding`], [`esengine`], [`own_adapter`]
//! - **Plan a cluster:** [`guarantees`], [`fast_failover`], [`backends`], [`sizing`], [`quota`], [`routing`], [`limits`]
//! - **Set it up:** [`three_machines`], [`settings`], [`deployment`], [`storage`], [`certificates`], [`redis_setup`], [`redis_cluster`], [`production`]
//! - **Run it:** [`operation`], [`health`], [`monitoring`], [`emergencies`], [`failed_rooms`], [`upgrades`]
//! - **Read the source:** [`architecture`]
//!
#![doc = include_str!("overview.svg")]

/// Makes a module of each page.
///
/// Pages use reference links, with definitions such as `[rooms]: rooms.md` that work in the repository. This macro
/// prepends definitions that work in rustdoc. They take precedence, because Markdown uses a link's first definition.
macro_rules! pages {
    ($($page:ident)*) => {
        pages!(@modules concat!($("[", stringify!($page), "]: crate::guide::", stringify!($page), "\n",)*), $($page)*);
    };
    (@modules $links:expr, $($page:ident)*) => {
        $(
            #[doc = concat!($links, "[protocol]: crate::protocol\n\n", include_str!(concat!(stringify!($page), ".md")))]
            pub mod $page {}
        )*
    };
}

pages! {
    architecture backends browser certificates csharp databases deployment development embedding emergencies esengine
    failed_rooms fast_failover faulty_hooks first_game game_updates guarantees health lifecycle limits logins
    matchmaking monitoring named_rooms operation own_adapter production quota redis_cluster redis_setup requests
    room_lists rooms routing settings single_rooms sizing sleep steps storage testing three_machines timers
    upgrades
}

#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
mod readme {}
