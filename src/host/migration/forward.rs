//! Messages that reached a room after it was frozen, and are forwarded to its new owner.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::model::PlayerId;

/// An item that a migrated room's former owner forwards from its mailbox to the new owner. If the player has already
/// reconnected, the item would be out of order, so the new owner drops the item.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "kind")]
pub(crate) enum Forwarded {
    /// A player's message.
    #[serde(rename_all = "camelCase")]
    Message {
        player_id: PlayerId,
        message_type: String,
        data: Value,
        /// As in [`PlayerInput`](crate::protocol::PlayerInput).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        text: Option<Box<str>>,
        /// The number that the client has given it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        send: Option<u64>,
    },
    /// A player has left.
    #[serde(rename_all = "camelCase")]
    Leave { player_id: PlayerId, reason: String },
}

impl Forwarded {
    pub(crate) fn player_id(&self) -> &PlayerId {
        match self {
            Self::Message { player_id, .. } | Self::Leave { player_id, .. } => player_id,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn forwarded_item_round_trips_through_json() {
        let player_id = PlayerId::new("ann").expect("a valid id");
        let message = Forwarded::Message {
            player_id,
            message_type: "$set".to_owned(),
            data: json!({ "key": "a" }),
            text: None,
            send: Some(7),
        };
        let wire = serde_json::to_value(&message).expect("JSON");
        assert_eq!(wire["kind"], "message");
        assert_eq!(serde_json::from_value::<Forwarded>(wire).expect("its own form"), message);
    }
}
