//! Writes what outlives a room's task: snapshots, copies and its record.
//!
//! | file | job |
//! |---|---|
//! | `saving` | takes and writes snapshots |
//! | `last_save` | the save before a stop |
//! | `paced_write` | that save's turn on a slow link |
//! | `recovery` | offers a lost room to a backend that has lost it too |
//! | `copying` | takes copies, for the room itself and for its standby |
//! | `copy_pace` | whether a copy precedes the next hook |
//! | `copy_writer` | the form of a copy |
//! | `copy_failures` | when a failed copy causes a snapshot |
//! | `record` | updates the registry's record, and asks whether all seats are free |

mod copy_failures;
mod copy_pace;
mod copy_writer;
pub(super) mod copying;
mod last_save;
mod paced_write;
pub(super) mod record;
mod recovery;
pub(super) mod saving;
