//! What a room knows about the releases of its game. `game::other_release` and `actor::ownership::pass_on` share it.

use std::sync::Arc;

use serde_json::{Map, Value};

/// The release that runs a room, and what a newer release has left in the room's state.
#[derive(Debug, Default)]
pub(crate) struct GameRelease {
    /// This server's release; `None` in a `TestRoom`.
    pub(crate) own: Option<u64>,
    /// Set by a `restore` hook that has not restored the room, because a newer server should run it.
    pub(crate) deferred: Option<Box<NewerState>>,
    /// Whether `restore` may set `deferred`. Cleared when no newer server has taken the room.
    pub(crate) may_defer: bool,
    pub(crate) carried: Option<Box<CarriedFields>>,
    /// The state of the snapshot, while the room is being restored from a newer copy.
    pub(crate) behind_copy: Option<Arc<str>>,
    /// Set by a `restore` hook whose state version can read neither the copy nor that snapshot.
    pub(crate) must_store_copy: bool,
}

/// A saved state with fields that only a newer release knows.
#[derive(Debug)]
pub(crate) struct NewerState {
    /// JSON text.
    pub(crate) saved: Arc<str>,
    /// The release that saved the state.
    pub(crate) release: u64,
    /// Whether this release would drop nested fields of the state, or refuse its version.
    pub(crate) needs_newer_code: bool,
}

/// Top-level fields that this release does not know, and adds unchanged to each save.
#[derive(Debug)]
pub(crate) struct CarriedFields {
    pub(crate) fields: Map<String, Value>,
    /// The release that the saves name, so that the releases before it do not take the fields for removed ones.
    pub(crate) release: u64,
}
