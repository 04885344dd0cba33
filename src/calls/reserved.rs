//! The types of room messages that only servers send.

pub(crate) use crate::model::internal_events::{FORWARDED, ORDER, REMOTE_REQUEST};
use crate::{adapter::AdapterResult, registry::Rejection};

/// Rejects message types that are reserved for internal use, since a game may forward types chosen by players.
pub(crate) fn check_message_type(message_type: &str) -> AdapterResult<()> {
    if [REMOTE_REQUEST, ORDER, FORWARDED].contains(&message_type) {
        return Err(Rejection::Invalid(format!("the message type {message_type} is reserved")).into());
    }
    Ok(())
}
