//! Charges each room that a queue creates to the quotas of the matched players.

use std::sync::{Arc, OnceLock};

use crate::model::RoomId;

/// Callback that charges a new match's room to a quota account. Called once for each matched ticket of this gateway,
/// with the account from the ticket's [`Deposit`].
pub(super) type Charge = Arc<OnceLock<Box<dyn Fn(u64, RoomId) + Send + Sync>>>;

/// Room quota that is reserved for a ticket while it waits in a queue.
pub(crate) struct Deposit {
    pub(super) account: u64,
    _held: Box<dyn Send + Sync>,
}

impl Deposit {
    /// Creates a deposit for `account`. The guard `held` is dropped when the ticket ends.
    pub(crate) fn new(account: u64, held: impl Send + Sync + 'static) -> Self {
        Self { account, _held: Box::new(held) }
    }
}
