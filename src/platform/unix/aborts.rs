//! Leaves a notice when the process aborts, as it does after a stack overflow or a failed allocation.
//!
//! The handler only writes one byte to each target: after a stack overflow, it runs on a nearly full signal stack.

use std::{
    os::fd::OwnedFd,
    sync::{Arc, atomic::AtomicBool},
};

use parking_lot::Mutex;
use signal_hook::{
    SigId,
    consts::SIGABRT,
    flag::register_conditional_default,
    low_level::{pipe, unregister},
};

/// The action that ends the process. Without it, the process would survive a SIGABRT from outside.
static DEFAULT_ACTION: Mutex<Option<SigId>> = Mutex::new(None);

/// Writes a byte to a file or socket if the process aborts. Dropping it closes that descriptor.
pub(crate) struct AbortNotice(SigId);

impl AbortNotice {
    /// Returns `None` if the system refuses. An abort then looks like a kill.
    pub(crate) fn register(target: impl Into<OwnedFd>) -> Option<Self> {
        let mut default_action = DEFAULT_ACTION.lock();
        let notice = Self(pipe::register(SIGABRT, target.into()).ok()?);
        // Actions run in the order of their registration, so move the default action to the end.
        let last = register_conditional_default(SIGABRT, Arc::new(AtomicBool::new(true))).ok()?;
        if let Some(former) = default_action.replace(last) {
            unregister(former);
        }
        Some(notice)
    }
}

impl Drop for AbortNotice {
    fn drop(&mut self) {
        unregister(self.0);
    }
}
