//! Writes what outlives a room's task: snapshots, copies and its record.
//!
//! | file | job |
//! |---|---|
//! | `saving` | carries out the steps of a save |
//! | `snapshots` | takes and writes snapshots |
//! | `paced_write` | the last save's turn on a slow link |
//! | `recovery` | offers a lost room to a backend that has lost it too |
//! | `copying` | takes copies, for the room itself and for its standby |
//! | `copy_pace` | whether a copy precedes the next hook |
//! | `copy_writer` | the form of a copy |
//! | `record` | updates the registry's record, and asks whether all seats are free |

mod copy_pace;
mod copy_writer;
pub(super) mod copying;
mod paced_write;
pub(super) mod record;
pub(super) mod recovery;
mod saving;
pub(super) mod snapshots;
