//! Charges each room that a queue creates to the quotas of the matched players.

use std::sync::{Arc, OnceLock};

use crate::model::RoomId;

/// Callback for a new match. Called once for each of this gateway's tickets, with the account of its [`Deposit`].
pub(super) type Charge = Arc<OnceLock<Box<dyn Fn(u64, RoomId) + Send + Sync>>>;

/// The share of the gateway's quota that a waiting ticket holds.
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
