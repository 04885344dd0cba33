//! The types of room messages that only servers send.

use crate::{adapter::AdapterResult, registry::Rejection};

/// The type of the room message that carries an operator's command.
pub(crate) const ORDER: &str = "$order";

/// The type of the room message that carries a request. Games cannot send it themselves.
pub(crate) const REMOTE_REQUEST: &str = "$remoteRequest";

/// Message type that carries one `Forwarded` item to the room's new owner. Never passed to the game's hooks.
pub(crate) const FORWARDED: &str = "$forwarded";

/// Rejects message types that are reserved for internal use, since a game may forward types chosen by players.
pub(in crate::room) fn check_message_type(message_type: &str) -> AdapterResult<()> {
    if [REMOTE_REQUEST, ORDER, FORWARDED].contains(&message_type) {
        return Err(Rejection::Invalid(format!("the message type {message_type} is reserved")).into());
    }
    Ok(())
}
