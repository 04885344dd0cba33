//! The manual. `src/guide/book/build` makes a searchable book of the same pages, and [`contents`] describes each.
//!
//! - **Start:** [`html_game`], [`typescript`], [`ranked`], [`first_game`], [`three_machines`], [`going_public`], [`how_it_works`]
//! - **Write:** [`sync`], [`scripts`], [`script_state`], [`script_requests`], [`script_libraries`], [`colyseus`], [`rooms`], [`lasting_rooms`], [`requests`], [`delivery`], [`databases`], [`matchmaking`], [`steps`], [`logins`], [`testing`]
//! - **Connect:** [`browser`], [`rust`], [`csharp`], [`godot`]
//! - **Embed:** [`embedding`], [`own_connections`], [`own_adapter`]
//! - **Run:** [`deployment`], [`redis`], [`sizing`], [`operation`], [`troubleshooting`], [`emergencies`], [`upgrades`]
//! - **Look up:** [`limits`], [`failures`], [`fast_failover`], [`earlier_releases`], [`settings`], [`commands`], [`metrics`], [`problems`], [`routes`]
//!
#![doc = include_str!("overview.svg")]

/// Makes a module of each page.
///
/// Pages use reference links, with definitions such as `[rooms]: rooms.md` that work in the repository. The generated
/// `links.txt` has definitions that work in rustdoc. They take precedence, because Markdown uses the first definition.
macro_rules! pages {
    ($($page:ident)*) => {
        $(
            #[doc = concat!(include_str!("links.txt"), include_str!(concat!(stringify!($page), ".md")))]
            pub mod $page {}
        )*
    };
}

pages! {
    browser colyseus commands contents csharp databases delivery deployment earlier_releases embedding emergencies
    failures fast_failover first_game godot going_public how_it_works html_game lasting_rooms limits logins matchmaking
    metrics operation own_adapter own_connections problems ranked redis requests rooms routes rust script_libraries
    script_requests script_state scripts settings sizing steps sync testing three_machines troubleshooting typescript
    upgrades
}

/// Keeps the names of pages that have moved.
macro_rules! moved {
    ($($page:ident: $place:literal,)*) => {
        $(
            #[doc = concat!("See [its new place](", $place, ").")]
            #[deprecated(note = "this page has moved")]
            pub mod $page {}
        )*
    };
}

moved! {
    architecture: "crate::guide::how_it_works",
    backends: "crate::guide::redis",
    certificates: "crate::guide::deployment#certificates",
    development: "crate::guide::first_game#edit-it-while-you-play",
    esengine: "crate::guide::own_adapter#coming-from-esengine",
    failed_rooms: "crate::room#rooms-that-fail",
    faulty_hooks: "crate::game#panics",
    game_updates: "crate::guide::testing#change-the-state",
    guarantees: "crate::guide::how_it_works",
    health: "crate::guide::problems",
    lifecycle: "crate::guide::rooms#the-order-of-hooks",
    monitoring: "crate::guide::operation#monitoring",
    named_rooms: "crate::guide::lasting_rooms#named-rooms",
    production: "crate::guide::deployment#checklist",
    quota: "crate::guide::sizing#the-stores-quota",
    rare_cases: "crate::guide::failures",
    redis_cluster: "crate::guide::redis#redis-cluster",
    redis_setup: "crate::redis",
    room_lists: "crate::guide::matchmaking#lists-of-rooms",
    routing: "crate::routing",
    script_types: "crate::guide::scripts#types",
    single_rooms: "crate::guide::lasting_rooms#single-rooms",
    sleep: "crate::guide::lasting_rooms#sleep",
    storage: "crate::raft",
    sync_settings: "crate::guide::sync#settings",
    timers: "crate::guide::rooms#ticks-and-timers",
}

#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
mod readme {}
