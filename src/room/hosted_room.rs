//! What a room's task needs of a room beyond its hooks.

use std::any::Any;

use futures_util::{FutureExt, future::BoxFuture};
use serde_json::Value;

use super::{LastView, Player, RoomContext, RoomError, RoomHooks};
use crate::util::{json_text::write_json, words};

/// A room as its task runs it. The defaults are right for a user's [`RoomHooks`].
pub(crate) trait HostedRoom: Send + 'static {
    fn hooks(&self) -> &dyn RoomHooks;

    fn hooks_mut(&mut self) -> &mut dyn RoomHooks;

    /// Whether the room sends its state to its players, and answers requests.
    fn is_game(&self) -> bool {
        false
    }

    /// Sends players the state changes since the last call, or the full state if `anew` is set.
    fn show_state(&mut self, _ctx: &mut RoomContext, _anew: bool) -> Result<(), RoomError> {
        Ok(())
    }

    /// Returns the shared view, or the private one of a player, for an ending.
    fn last_view(&self, _ctx: &RoomContext, _player: Option<&Player>) -> LastView {
        LastView::default()
    }

    /// Checks whether the recipients of the queued messages have the current state.
    fn check_state(&mut self, _ctx: &RoomContext) -> StateCheck {
        StateCheck::default()
    }

    /// Returns the state as JSON text, or `None` for a room without snapshots.
    fn save_text(&self, _ctx: &RoomContext) -> Result<Option<String>, RoomError> {
        Ok(self.hooks().save().as_ref().map(serde_json::to_string).transpose()?)
    }

    /// Appends the state as JSON text, for a copy.
    fn write_copy(&self, _ctx: &RoomContext, bytes: &mut Vec<u8>) -> Result<(), RoomError> {
        write_json(&self.hooks().save().ok_or(RoomError::NothingToSave)?, bytes)?;
        Ok(())
    }

    /// Like `write_copy`, but in words. Returns `None` if the state needs JSON.
    fn write_words(&self, _ctx: &RoomContext, _words: &mut words::Writer) -> Option<()> {
        None
    }

    fn restore_text<'a>(&'a mut self, ctx: &'a mut RoomContext, text: &'a str) -> BoxFuture<'a, Result<(), RoomError>> {
        async move { self.hooks_mut().restore(ctx, serde_json::from_str(text)?).await }.boxed()
    }

    /// Checks an imported state, and adapts it to its new room. Returns the paths of the fields that a restore ignores.
    fn prepare_import(&self, _saved: &mut Value, _is_copy: bool) -> Result<Vec<String>, String> {
        Ok(Vec::new())
    }

    fn fire_timer(&mut self, _ctx: &mut RoomContext, name: &str, _data: Value) -> Result<(), RoomError> {
        Err(format!("timer {name:?} is lost: only a `game::Room` has timers").into())
    }

    /// Called with the output of background work.
    fn on_work_done(&mut self, _ctx: &mut RoomContext, _outcome: Box<dyn Any + Send>) -> Result<(), RoomError> {
        Ok(())
    }
}

/// The result of comparing a room's state with the state last sent to its players.
#[derive(Debug, Default)]
pub(crate) struct StateCheck {
    pub(crate) has_changed: bool,
    /// Whether a recipient has not received any state yet.
    pub(crate) has_new_viewers: bool,
    /// The cost of the comparison, as a number of state nodes.
    pub(crate) weight: usize,
}

impl HostedRoom for Box<dyn RoomHooks> {
    fn hooks(&self) -> &dyn RoomHooks {
        &**self
    }

    fn hooks_mut(&mut self) -> &mut dyn RoomHooks {
        &mut **self
    }
}
