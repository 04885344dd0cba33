//! Charges the rooms that a queue makes to those whose tickets have caused them.

use std::sync::{Arc, OnceLock};

use crate::model::RoomId;

/// Is told of each new match, once for each of this gateway's tickets in it, with the account of the ticket's [`Deposit`].
pub(super) type Charge = Arc<OnceLock<Box<dyn Fn(u64, RoomId) + Send + Sync>>>;

/// What a ticket holds of its gateway's limits while it waits.
pub(crate) struct Deposit {
    pub(super) account: u64,
    _held: Box<dyn Send + Sync>,
}

impl Deposit {
    /// `held` is dropped when the ticket ends.
    pub(crate) fn new(account: u64, held: impl Send + Sync + 'static) -> Self {
        Self { account, _held: Box::new(held) }
    }
}
