//! Every payment comes to an end, and the accounts together have as many coins as they began with: none.

use serde::Deserialize;

/// What an account has saved.
#[derive(Debug, Deserialize)]
pub(crate) struct Balance {
    coins: i64,
    /// The coins that it has to pay, or whose transfer has no outcome yet.
    unsettled: u32,
}

/// What is still on its way.
pub(crate) fn unsettled(accounts: &[(&str, Balance)]) -> Option<String> {
    let (room, balance) = accounts.iter().find(|(_, balance)| balance.unsettled > 0)?;
    Some(format!("room {room} still has to pay {} coins", balance.unsettled))
}

/// What is wrong with the sum, once nothing is on its way.
pub(crate) fn wrong_sum(accounts: &[(&str, Balance)]) -> Option<String> {
    let sum: i64 = accounts.iter().map(|(_, balance)| balance.coins).sum();
    (sum != 0).then(|| format!("the sum of the accounts is off by {sum}"))
}
