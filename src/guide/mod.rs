//! The manual. `src/guide/book/build` makes a searchable book of the same pages, and [`contents`] describes each.
//!
//! - **Start:** [`how_it_works`], [`html_game`], [`typescript`], [`first_game`], [`ranked`]
//! - **Write:** [`rooms`], [`views`], [`saving`], [`messages`], [`services`], [`lasting_rooms`], [`matchmaking`], [`action`], [`logins`], [`sync`], [`scripts`], [`testing`], [`live_game`], [`colyseus`]
//! - **Connect:** [`browser`], [`godot`], [`csharp`], [`rust`]
//! - **Embed:** [`embedding`], [`adapters`]
//! - **Run:** [`one_machine`], [`cluster`], [`containers`], [`redis`], [`sizing`], [`operation`], [`upgrades`], [`runbook`]
//! - **Look up:** [`limits`], [`guarantees`], [`settings`], [`commands`], [`metrics`], [`problems`], [`routes`]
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
    action adapters browser cluster colyseus commands containers contents csharp embedding first_game godot guarantees
    how_it_works html_game lasting_rooms limits live_game logins matchmaking messages metrics one_machine operation
    problems ranked redis rooms routes runbook rust saving scripts services settings sizing sync testing typescript
    upgrades views
}

#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
mod readme {}
