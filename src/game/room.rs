//! The `Room` trait, which a game implements.

use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use crate::{
    model::{Login, PlayerId},
    room::{Player, RequestError, RoomConfig, RoomContext, RoomError, RoomRequest, SaveConfig, Step},
};

/// A game's room, which is its own state. Every hook has a default.
///
/// The hooks of one room never run at the same time, and what they send arrives after the state that they have changed. They
/// must not wait: see [`RoomContext::wait_for`].
///
/// A hook that panics harms no other room, and its own goes on from its last saved state: its players stay, and it has
/// forgotten at most what happened since the last snapshot. After the fourth panic within ten minutes the room is kept for a
/// newer release of the game, and its players are let go. It waits 2 s before it starts again for the second time, and 10 s
/// before the third.
#[expect(unused_variables, reason = "the defaults use none of their arguments, whose names are the documentation")]
pub trait Room: Default + Serialize + DeserializeOwned + Send + 'static {
    /// What players may say: an enum whose variants are the types of messages. `{"type": "moveTo", "data": {"x": 1}}` is
    /// `MoveTo { x: 1 }`.
    type Input: DeserializeOwned;

    /// Seats, ticks and times.
    const CONFIG: RoomConfig = RoomConfig::new();

    /// How often it is copied to its standby and saved, and when it sleeps.
    const SAVING: SaveConfig = SaveConfig::new();

    /// Whether a login keeps its seat here while it joins other rooms by other connections, and keeps those seats when it
    /// joins here, as in a lobby or a chat. Otherwise it loses the older seat, but only if one server has both rooms.
    const BESIDE_OTHER_SEATS: bool = false;

    /// The names of the [timers](crate::guide::timers) whose time is shown to all players. Their clients count it down.
    const SHOWN_TIMERS: &'static [&'static str] = &[];

    /// Whether the room runs with a fixed [step](crate::guide::steps), so that clients can predict and interpolate. It needs
    /// a `tick_rate`. Inputs go to [`on_step`](Self::on_step), and `on_tick` always gets the same `dt`.
    const STEPS: bool = false;

    /// Whether [`view_for`](Self::view_for) is also called for each spectator, with its id.
    const VIEW_FOR_SPECTATORS: bool = false;

    /// Decides whether a player may create the [named room](crate::guide::named_rooms) with this key, before anything is
    /// stored. An error refuses the player, who gets its text. Rooms and programs are not checked.
    fn check_create(key: &str, player_id: &PlayerId, login: &Login) -> Result<(), RoomError> {
        Ok(())
    }

    /// The room was created; `options` come from the call that created it. Not called for a restored room. An error removes
    /// the room again, and the players who wait for it are told.
    fn on_create(&mut self, ctx: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        Ok(())
    }

    /// Decides whether a player may join, before `on_join` changes anything. An error refuses the player, who gets its
    /// text. `ctx` already counts the player.
    fn check_join(&self, ctx: &RoomContext, player: &Player) -> Result<(), RoomError> {
        Ok(())
    }

    /// A player has joined. An error refuses the player, who gets its text, and drops the messages that the hook has sent.
    /// Its other changes stay and `on_leave` is not called, so prefer [`check_join`](Self::check_join).
    fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        Ok(())
    }

    /// A player has left for good: by itself, by a kick, or by not coming back in time. Called once for each player.
    fn on_leave(&mut self, ctx: &mut RoomContext, player: &Player, reason: &str) {}

    /// A player's connection ended; its seat is kept for the grace period.
    fn on_disconnect(&mut self, ctx: &mut RoomContext, player: &Player) {}

    /// A player has come back within its grace period.
    fn on_reconnect(&mut self, ctx: &mut RoomContext, player: &Player) {}

    /// A player says something. An error is answered to it, as `$error {message}`.
    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, input: Self::Input) -> Result<(), RoomError> {
        Ok(())
    }

    /// A player makes a [request](crate::guide::requests), and gets the answer or the error's text. It is called once, however
    /// often the client repeats the request. Default: [`on_input`](Self::on_input), and the answer is null.
    fn on_request(&mut self, ctx: &mut RoomContext, player: &Player, input: Self::Input) -> Result<Value, RoomError> {
        self.on_input(ctx, player, input).map(|()| Value::Null)
    }

    /// The same for a request of another room or a program; players cannot reach this hook. [`RoomRequest::read`] gives it a
    /// type. Default: it is refused.
    fn on_remote_request(&mut self, ctx: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        Err(format!("room {} takes no requests of rooms or programs: it has no `on_remote_request`", ctx.id()).into())
    }

    /// The outcome of a [`RoomContext::request`] whose closure is gone, because the room was restored in the meantime.
    /// Default: an error goes to [`on_error`](Self::on_error).
    fn on_restored_answer(&mut self, ctx: &mut RoomContext, request: RoomRequest, answer: Result<Value, RequestError>) {
        if let Err(error) = answer {
            self.on_error(ctx, &error.into());
        }
    }

    /// In a room with [`STEPS`](Self::STEPS): a player's next input, before `on_tick`. A tick has one for each player, none
    /// if it is late, and several to catch up. An error is answered as `$error {message}`, and the input counts as applied.
    fn on_step(&mut self, ctx: &mut RoomContext, player: &Player, step: Step) -> Result<(), RoomError> {
        Ok(())
    }

    /// Called `tick_rate` times a second; `dt` is the time since the last call, in seconds. Ticks that could not run in time
    /// are left out. Time in which the room stands still, for example since its server is cut off, does not count.
    fn on_tick(&mut self, ctx: &mut RoomContext, dt: f32) {}

    /// A [timer](crate::guide::timers) has fired, with the name and data that it was set with.
    fn on_timer(&mut self, ctx: &mut RoomContext, name: &str, data: Value) {}

    /// A message from another room, sent with [`RoomContext::send_to_room`], or from a program.
    fn on_remote_message(&mut self, ctx: &mut RoomContext, message_type: &str, data: Value) {}

    /// The room was restored from its saved state, after sleep, a move, a panic or the loss of its server. Here fields are built
    /// again that serde skips. Its players are in `ctx`, but not connected yet. An error parks the room, with its state.
    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        Ok(())
    }

    /// The room ends for good.
    fn on_dispose(&mut self, ctx: &mut RoomContext) {}

    /// Something has failed that nobody waits for, such as a save, or has exceeded a [limit](crate::guide::rooms#limits).
    /// It is in the log already.
    fn on_error(&mut self, ctx: &mut RoomContext, error: &RoomError) {}

    /// What all players see. Default: the whole room.
    fn view(&self) -> impl Serialize {
        self
    }

    /// What one player sees besides, such as its hand of cards. Default: nothing.
    fn view_for(&self, player: &PlayerId) -> impl Serialize {}

    /// Changes a state that an older version of this room has saved, before it is read. Default: it can be read as it is, for
    /// example since new fields have `#[serde(default)]`.
    fn upgrade(version: u32, state: Value) -> Result<Value, RoomError> {
        Ok(state)
    }
}
