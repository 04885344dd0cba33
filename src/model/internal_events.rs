//! Tells the events that servers send to each other from those of a game.

/// The type of the room message that carries an operator's command.
pub(crate) const ORDER: &str = "$order";
/// The type of the room message that carries a request.
pub(crate) const REMOTE_REQUEST: &str = "$remoteRequest";
/// The type of the room message that carries one `Forwarded` item to the room's new owner.
pub(crate) const FORWARDED: &str = "$forwarded";
/// The type of the room message that carries a gateway's batch to a queue.
pub(crate) const TICKETS: &str = "$tickets";

impl super::DistributedEvent {
    pub(crate) fn is_internal(&self) -> bool {
        let is_reserved = |message_type| [ORDER, REMOTE_REQUEST, FORWARDED, TICKETS].contains(&message_type);
        self.kind.name().starts_with("roomraft:")
            || matches!(&self.payload, super::EventPayload::Message { message_type, .. } if is_reserved(message_type))
    }
}
