//! Facts that are encoded in other fields, because the public records and commands cannot gain fields.
//!
//! Running clusters and stored data depend on each encoding. Do not add another one: store a new fact in a private
//! record, under a new [`Format`](crate::registry::Format).
//!
//! | fact | encoded as | decoded in |
//! |---|---|---|
//! | a room is private, single or named | suffixes of its type, as in `guild$named$single$private` | `kind` |
//! | a room runs a queue | the id prefix `$queue:` | `kind` |
//! | a room is a match | the metadata key `$match` | `kind`, `match_seat` |
//! | a seat's team and party | bits of the seat id | `match_seat` |
//! | a room is asleep | parked, without a failure, and with a sleep note in `options` | `sleep` |
//! | the command to sleep | `UpdateRoom` with the sleep note in its metadata | `sleep` |
//! | a room is waking | a sleep note, and a failure with one attempt and no reason | `sleep` |
//! | a client presents its reservation | an odd address hash | `address_hash` |
//! | a server's release, load and addresses | keys of its metadata | `server_keys` |
//! | a snapshot has timers, or needs its script's notes | `readableBy` is `u32::MAX` | `game::saved` |
//! | the logins of a snapshot | an extra field of its JSON | `adapter::RawSnapshot::decode` |
//! | a player is banned | a lock | `manager::operators` |
//!
//! Each of the last three is written and read by that one module only.

pub(crate) mod address_hash;
pub(super) mod kind;
pub(crate) mod match_seat;
pub(crate) mod server_keys;
pub(crate) mod sleep;
