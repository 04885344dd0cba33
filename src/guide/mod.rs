//! The manual. `src/guide/book/build` makes a searchable book of the same pages, and [`contents`] describes each.
//!
//! - **Start:** [`html_game`], [`typescript`], [`ranked`], [`first_game`], [`three_machines`], [`going_public`], [`how_it_works`]
//! - **Write:** [`sync`], [`scripts`], [`script_state`], [`script_requests`], [`script_libraries`], [`colyseus`], [`rooms`], [`lasting_rooms`], [`requests`], [`delivery`], [`databases`], [`matchmaking`], [`steps`], [`logins`], [`testing`]
//! - **Connect:** [`browser`], [`rust`], [`csharp`], [`godot`]
//! - **Embed:** [`embedding`], [`own_connections`], [`own_adapter`]
//! - **Run:** [`deployment`], [`redis`], [`sizing`], [`operation`], [`troubleshooting`], [`emergencies`], [`upgrades`]
//! - **Look up:** [`limits`], [`failures`], [`fast_failover`], [`settings`], [`commands`], [`metrics`], [`problems`], [`routes`]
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
            #[allow(rustdoc::redundant_explicit_links, reason = "the definitions are generated, and shared by all pages")]
            pub mod $page {}
        )*
    };
}

pages! {
    browser colyseus commands contents csharp databases delivery deployment embedding emergencies
    failures fast_failover first_game godot going_public how_it_works html_game lasting_rooms limits logins matchmaking
    metrics operation own_adapter own_connections problems ranked redis requests rooms routes rust script_libraries
    script_requests script_state scripts settings sizing steps sync testing three_machines troubleshooting typescript
    upgrades
}

#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
mod readme {}
