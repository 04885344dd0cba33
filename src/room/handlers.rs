//! Message handlers, by message type.

use std::{collections::BTreeMap, fmt};

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Player, RoomContext, RoomError};
use crate::protocol::lenient;

type Handler<R> = Box<dyn Fn(&mut R, &mut RoomContext, &Player, Value) -> Result<(), RoomError> + Send + Sync>;

/// The message handlers of a room `R`, by message type.
///
/// Made once per room type and shared by its rooms; `on_message` calls [`dispatch`](Self::dispatch). Handlers are not
/// async: code that must await (for example [`save_now`](RoomContext::save_now)) belongs in `on_message` itself.
///
/// ```
/// # use roomraft::room::{MessageHandlers, Player, RoomContext, RoomError};
/// #[derive(serde::Deserialize)]
/// struct Step {
///     x: f64,
/// }
/// struct Arena {
///     x: f64,
/// }
/// let handlers = MessageHandlers::<Arena>::new().on("step", |arena, _ctx, _player, step: Step| {
///     arena.x += step.x;
///     Ok(())
/// });
/// assert!(handlers.handles("step"));
/// ```
pub struct MessageHandlers<R> {
    handlers: BTreeMap<String, Handler<R>>,
}

impl<R> Default for MessageHandlers<R> {
    fn default() -> Self {
        Self::new()
    }
}

impl<R> fmt::Debug for MessageHandlers<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.handlers.keys()).finish()
    }
}

impl<R> MessageHandlers<R> {
    /// Creates an empty set of handlers.
    pub fn new() -> Self {
        Self { handlers: BTreeMap::new() }
    }

    /// Adds the handler of a message type; it replaces an older one. The data is parsed first: if
    /// that fails, the result is [`RoomError::Malformed`], and the handler is not called.
    #[must_use]
    pub fn on<T: DeserializeOwned>(
        mut self,
        message_type: &str,
        handler: impl Fn(&mut R, &mut RoomContext, &Player, T) -> Result<(), RoomError> + Send + Sync + 'static,
    ) -> Self {
        let parsing: Handler<R> = Box::new(move |room, ctx, player, mut data| {
            handler(room, ctx, player, lenient::read(&mut data).map_err(RoomError::Malformed)?)
        });
        self.handlers.insert(message_type.to_owned(), parsing);
        self
    }

    /// Whether a message type has a handler.
    pub fn handles(&self, message_type: &str) -> bool {
        self.handlers.contains_key(message_type)
    }

    /// Hands a message to its handler.
    ///
    /// # Errors
    /// [`RoomError::UnknownMessage`] without a handler, [`RoomError::Malformed`], or the handler's own error.
    pub fn dispatch(
        &self,
        room: &mut R,
        ctx: &mut RoomContext,
        player: &Player,
        message_type: &str,
        data: Value,
    ) -> Result<(), RoomError> {
        let handler =
            self.handlers.get(message_type).ok_or_else(|| RoomError::UnknownMessage(message_type.to_owned()))?;
        handler(room, ctx, player, data)
    }
}
