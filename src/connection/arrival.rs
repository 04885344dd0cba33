//! What a client has said of itself when it asked for its seat.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    model::SeatId,
    util::key_order::{KeyOrder, Ordered},
};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Arrival {
    /// Whether it numbers its sends, and counts the messages that have no id.
    pub(crate) counts: bool,
    /// Whether it has had this seat, and still knows which messages it got.
    pub(crate) remembers: bool,
    /// The number of the last send that may have reached the room. A room that has lost its count continues from it.
    pub(crate) last_send: u64,
    /// The JSON of its `playerData`, for a spectator, or in case a rollback has undone its join.
    pub(crate) player_data: Option<Arc<str>>,
    /// A relay sends this and `left` in a frame of their own, since version 7 has only the fields above.
    #[serde(skip)]
    pub(crate) attempt: Option<Attempt>,
    /// The seats that it has left, although their rooms may not know that yet.
    #[serde(skip)]
    pub(crate) left: Vec<SeatId>,
    /// Whether its gateway asks for it, perhaps on a line that the client has given up.
    #[serde(skip)]
    pub(crate) is_automatic: bool,
    /// Whether its call has led to a seat that its player had before.
    #[serde(skip)]
    pub(crate) has_returned: bool,
}

/// A client's random id, and the number of its call. A slow server can deliver a call after the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Attempt(u64, u64);

impl Attempt {
    pub(crate) fn replaces(self, other: Self) -> bool {
        self.0 == other.0 && self.1 > other.1
    }
}

impl Arrival {
    /// That of the same client when it comes back.
    pub(crate) fn returning(self) -> Self {
        Self { remembers: true, ..self }
    }

    /// Gives a join's data the order of keys that the client has sent.
    pub(crate) fn order(&self, data: Value) -> Ordered {
        let text = self.player_data.as_ref().filter(|_| KeyOrder::matters_for(&data));
        Ordered { order: text.map_or_default(|text| KeyOrder::of(text.as_bytes())), value: data }
    }

    pub(crate) fn parsed_player_data(&self) -> Value {
        self.player_data.as_ref().and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }
}
