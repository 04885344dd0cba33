//! The hooks of a room as its task calls them: asynchronous, with messages as JSON.

use std::any::Any;

use async_trait::async_trait;
use serde_json::Value;

use super::{Player, RoomContext, RoomError, SaveConfig, write_json};
use crate::{
    model::{Login, PlayerId},
    util::log_limit::log_limited,
};

/// The hooks of a room. Every one has a default: implement only those that the room needs.
///
/// This is what lies below [`game::Room`](crate::game::Room), which most games implement instead: there messages have types,
/// and players see the state by themselves. Here a hook can wait, and handles all messages and snapshots itself.
///
/// The hooks of one room never run at the same time: each room is one task. While a hook runs, the
/// room does nothing else, so a hook should await only short operations. Messages that a hook sends leave after it has
/// returned.
///
/// A hook that panics harms no other room. Its own goes on from its last snapshot, with a new value of this type; it ends if
/// it has none yet, or if nobody is in it. After the fourth panic within ten minutes it is kept for a newer release of the
/// game.
#[async_trait]
#[expect(unused_variables, reason = "the defaults use none of their arguments, whose names are the documentation")]
pub trait RoomHooks: Send + 'static {
    /// Decides whether a player may create the [named room](crate::guide::named_rooms) with this key. It is called on a new
    /// value, which is then dropped. An error refuses the player, who gets its text.
    fn check_create(&self, key: &str, player_id: &PlayerId, login: &Login) -> Result<(), RoomError> {
        Ok(())
    }

    /// The room was created; `options` come from the call that created it. Not called for a restored
    /// room. An error removes the room again, and the callers that wait for it are told.
    async fn on_create(&mut self, ctx: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        Ok(())
    }

    /// A player has joined. Messages sent to it here arrive right after the response to its join.
    /// An error refuses the player; the error's text is the reason that the player gets. The messages that the hook has
    /// sent are then dropped, its other changes stay, and `on_leave` is not called.
    async fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        Ok(())
    }

    /// A player has left for good: by itself, by a kick, or by not reconnecting in time. Called once per player.
    async fn on_leave(&mut self, ctx: &mut RoomContext, player: &Player, reason: &str) -> Result<(), RoomError> {
        Ok(())
    }

    /// A player's connection ended; its seat is kept for the grace period.
    async fn on_player_disconnected(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        Ok(())
    }

    /// A player has reconnected within its grace period. Messages sent to it here arrive after the response to its
    /// reconnect, and after [those that have waited](Player::send) for it.
    async fn on_player_reconnected(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        Ok(())
    }

    /// A player's message; see [`MessageHandlers`](super::MessageHandlers) for handlers by type.
    async fn on_message(
        &mut self,
        ctx: &mut RoomContext,
        player: &Player,
        message_type: &str,
        data: Value,
    ) -> Result<(), RoomError> {
        Ok(())
    }

    /// A message from elsewhere in the cluster, sent with `send_to_remote_room`. It is delivered at most once.
    async fn on_remote_message(
        &mut self,
        ctx: &mut RoomContext,
        message_type: &str,
        data: Value,
        player_id: Option<&PlayerId>,
    ) -> Result<(), RoomError> {
        Ok(())
    }

    /// Called `tick_rate` times per second; `dt` is the time since the last call, in seconds. Ticks
    /// that could not run in time are skipped, not repeated later. Time in which the room stands
    /// still, for example since its server is cut off, does not count.
    async fn on_tick(&mut self, ctx: &mut RoomContext, dt: f32) -> Result<(), RoomError> {
        Ok(())
    }

    /// The room ends for good. Not called if the room is parked or continues on another server.
    async fn on_dispose(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        Ok(())
    }

    /// A hook has failed, or the room has exceeded a [limit](crate::guide::rooms#limits). By default the error is logged.
    async fn on_error(&mut self, ctx: &mut RoomContext, error: &RoomError) {
        log_limited!(warn, room = %ctx.id(), %error, "a room's hook failed");
    }

    /// The state to save in snapshots; `None` for a room without snapshots. It must be cheap: it is
    /// called for each snapshot, and in a cluster up to ten times a second for [copies](Self::saving) while other hooks
    /// run. The result is written only if it has changed.
    fn save(&self) -> Option<Value> {
        None
    }

    /// How often the room is copied to its standby, and saved. Asked once, when the room starts.
    fn saving(&self) -> SaveConfig {
        SaveConfig::new()
    }

    /// Restores a state that `save` returned; called instead of `on_create`. The players of the
    /// snapshot are in `ctx` already, but not connected. Each one either reconnects
    /// (`on_player_reconnected`), or leaves when its grace period is over (`on_leave`).
    async fn restore(&mut self, ctx: &mut RoomContext, state: Value) -> Result<(), RoomError> {
        Ok(())
    }

    /// Whether the room shows its state to its players, for [`game::Room`](crate::game::Room).
    #[doc(hidden)]
    fn shows_state(&self) -> bool {
        false
    }

    /// Whether the room handles `$request` messages, for [`game::Room`](crate::game::Room).
    #[doc(hidden)]
    fn takes_requests(&self) -> bool {
        false
    }

    /// Sends players what has changed since the last call; `anew`: everything.
    #[doc(hidden)]
    fn show_state(&mut self, ctx: &mut RoomContext, anew: bool) -> Result<(), RoomError> {
        Ok(())
    }

    /// Compares the state with what the receivers of the waiting messages have.
    #[doc(hidden)]
    fn check_state(&mut self, ctx: &RoomContext) -> StateCheck {
        StateCheck::default()
    }

    /// Like `save`, with the reason of a failure.
    #[doc(hidden)]
    fn try_save(&self, ctx: &RoomContext) -> Result<Option<Value>, RoomError> {
        Ok(self.save())
    }

    /// Appends the JSON text of what `try_save` gives.
    #[doc(hidden)]
    fn write_copy(&self, ctx: &RoomContext, bytes: &mut Vec<u8>) -> Result<(), RoomError> {
        write_json(&self.try_save(ctx)?.ok_or(RoomError::NothingToSave)?, bytes)?;
        Ok(())
    }

    /// A timer has fired. Only a [`game::Room`](crate::game::Room) saves its timers.
    #[doc(hidden)]
    fn fire_timer(&mut self, ctx: &mut RoomContext, name: &str, data: Value) -> Result<(), RoomError> {
        Err(format!("timer {name:?} is lost: only a `game::Room` has timers").into())
    }

    /// Work that a hook has handed over is done; `outcome` is what it gave.
    #[doc(hidden)]
    fn on_work_done(&mut self, ctx: &mut RoomContext, outcome: Box<dyn Any + Send>) -> Result<(), RoomError> {
        Ok(())
    }
}

/// How a room's state differs from what its players have. Not exported.
#[derive(Debug, Default)]
pub struct StateCheck {
    pub(crate) has_changed: bool,
    /// Whether somebody has no state yet.
    pub(crate) has_new_viewers: bool,
    /// The work that the comparison took, counted in nodes of a tape.
    pub(crate) weight: usize,
}
