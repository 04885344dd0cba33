//! The parts of a state that JSON cannot hold: instances, collections, shared objects, constants and counters.
//!
//! ```text
//! room.state ─► `walk::state` ─► JSON + `notes` ─► revive.js ─► defaults.js ─► room.state
//!                     └──────── table.js: the script's classes, constants and counters ────┘
//! ```

pub(super) mod address;
pub(super) mod class_fields;
pub(super) mod import_check;
pub(super) mod notes;
pub(super) mod table;
