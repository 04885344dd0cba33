//! The fields of a request that its service's `read` does not know.

use std::{collections::BTreeSet, panic::RefUnwindSafe};

use parking_lot::Mutex;

/// Shared by one attempt and its [`ServiceRequest`](super::ServiceRequest).
#[derive(Debug, Default)]
pub(crate) struct DroppedFields {
    /// Whether a server of a newer release may know them.
    pub(super) may_leave: bool,
    pub(super) found: Mutex<BTreeSet<String>>,
}

// Keeps `ServiceRequest` usable in `catch_unwind`. No code of a game runs under the lock.
impl RefUnwindSafe for DroppedFields {}

impl DroppedFields {
    /// Returns whether the handler must give up, because the request is left to a newer release.
    pub(crate) fn add(&self, fields: Vec<String>) -> bool {
        self.found.lock().extend(fields);
        self.is_left()
    }

    pub(super) fn is_left(&self) -> bool {
        self.may_leave && !self.found.lock().is_empty()
    }
}
