//! Guesses whether a script brings its own `crypto`, `TextEncoder`, `TextDecoder` or `URL`.
//!
//! A polyfill usually installs itself only if its name is missing. Scripts that are older than our globals would
//! therefore get ours, which may do less. Released scripts rely on this guess, so it stays, but it is finished: add no
//! pattern. A new script installs its polyfills at the top level, where nothing has to be guessed.

mod global_object;
mod mentions;
mod text_search;
mod trial;

pub(super) use self::{
    mentions::{Access, Mentions},
    trial::choose_web_globals,
};
