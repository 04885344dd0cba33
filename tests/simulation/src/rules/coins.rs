//! Checks that every payment completes, and the balances sum to zero.

use serde::Deserialize;

/// An account's saved state.
#[derive(Debug, Deserialize)]
pub(crate) struct Balance {
    coins: i64,
    /// Number of coins that are waiting to be sent or in flight.
    unsettled: u32,
}

/// Describes the first account with unsettled payments, if any.
pub(crate) fn unsettled(accounts: &[(&str, Balance)]) -> Option<String> {
    let (room, balance) = accounts.iter().find(|(_, balance)| balance.unsettled > 0)?;
    Some(format!("room {room} still has to pay {} coins", balance.unsettled))
}

/// Reports a nonzero total. Only meaningful once all payments are settled.
pub(crate) fn wrong_sum(accounts: &[(&str, Balance)]) -> Option<String> {
    let sum: i64 = accounts.iter().map(|(_, balance)| balance.coins).sum();
    (sum != 0).then(|| format!("the sum of the accounts is off by {sum}"))
}
