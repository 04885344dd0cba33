//! Sequential models of each object type, following the documentation of
//! [`DistributedAdapter`](roomraft::adapter::DistributedAdapter).

mod locks;
mod seats;
mod snapshots;

pub use locks::Lock;
pub use seats::{SEATS_MAX, Seats};
pub use snapshots::Snapshot;

use crate::{
    checker::{Verdict, check},
    history::{Call, Object},
};

/// Checks the calls of one object. Gives up after `effort` partial linearizations.
pub fn check_object(calls: &[Call], effort: usize) -> Verdict {
    match calls.first().map(|call| call.object) {
        None => Verdict::Fine,
        Some(Object::Lock(_)) => check::<Lock>(calls, effort),
        Some(Object::Snapshot(_)) => check::<Snapshot>(calls, effort),
        Some(Object::Seats(_)) => check::<Seats>(calls, effort),
    }
}
