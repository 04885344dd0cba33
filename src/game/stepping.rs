//! Runs a room with [`Room::STEPS`]: queues inputs, applies them at each tick, and reports progress to players.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{Room, input};
use crate::{
    clock::millis,
    protocol::{
        lenient,
        message::{ERROR, TICK},
    },
    room::{HookInput, Outgoing, Player, RoomContext, RoomError, Step, Steps},
    state::compact_tick,
    util::key_order::Ordered,
};

impl Step {
    /// Reads the input as your own type.
    ///
    /// # Errors
    /// [`RoomError::Malformed`] names the wrong field.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, RoomError> {
        let read = if input::is_in_range(&self.input.value) {
            lenient::read_in_order(&self.input.value, &self.input.order)
        } else {
            Err("a number is too large".to_owned())
        };
        read.map_err(|problem| RoomError::Malformed(format!("step: {problem}")))
    }
}

pub(super) fn check_config(ctx: &RoomContext) -> Result<(), RoomError> {
    if ctx.tick_rate() == 0 { Err("a room with `STEPS` needs a `tick_rate` in its `CONFIG`".into()) } else { Ok(()) }
}

pub(super) fn restore(ctx: &mut RoomContext, mut steps: Box<Steps>) {
    if ctx.is_after_panic {
        // An input may have caused the panic, so drop all inputs sent so far. To drop them, advance each player's input
        // number to the wall-clock time in milliseconds. No client has reached a number that high.
        for player in ctx.players() {
            steps.skip_to(player.id(), ctx.clock().wall_ms());
        }
    } else {
        steps.allow_catching_up(ctx.tick_rate());
    }
    ctx.steps = Some(steps);
}

pub(super) fn receive(ctx: &mut RoomContext, player: &Player, data: Value) {
    let rate = ctx.tick_rate();
    let now_ms = millis(ctx.clock().boot());
    let data = Ordered { value: data, order: std::mem::take(&mut ctx.key_order) };
    if let Err(problem) = ctx.steps.get_or_insert_default().receive(player.id(), data, rate, now_ms) {
        player.send(ERROR, &json!({ "message": problem }));
    }
}

/// Runs the ticks that are due. `dt` is the real elapsed time.
pub(super) fn tick<R: Room>(room: &mut R, ctx: &mut RoomContext, dt: f32) {
    let rate = ctx.tick_rate();
    // If the ticks themselves are too slow, catching up would only delay the next state.
    let deadline = ctx.clock().boot() + Duration::from_secs(1) / rate.max(1);
    // A kick or a disposal takes effect when this function returns. No further tick may run before that.
    let removal_count = ctx.effects().removal_count();
    for _ in 0..ctx.steps.get_or_insert_default().due_ticks(dt, rate) {
        run_tick(room, ctx, rate);
        if ctx.effects().removal_count() != removal_count || ctx.clock().boot() >= deadline {
            break;
        }
    }
}

fn run_tick<R: Room>(room: &mut R, ctx: &mut RoomContext, rate: u32) {
    let mut due = ctx.steps.get_or_insert_default().advance(rate);
    if ctx.orders_steps_by_id {
        due.sort_by(|(one, _), (other, _)| one.cmp(other));
    }
    for (id, step) in due {
        let Some(player) = ctx.player(&id) else { continue };
        ctx.acting_player = Some(id);
        let admitted = ctx.blame.admit(&player, "on_step", &step.input.value);
        ctx.blame.set_costly_input(|| HookInput::Step { input: step.input.value.clone(), seen: step.seen() });
        if let Err(error) = admitted.and_then(|()| room.on_step(ctx, &player, step)) {
            player.send(ERROR, &json!({ "message": error.to_string() }));
        }
    }
    ctx.acting_player = None;
    for player in ctx.players() {
        let is_missed = ctx.steps.get_or_insert_default().misses_step(player.id(), rate);
        if is_missed && ctx.blame.admit(&player, "on_missed_step", ()).is_ok() {
            ctx.blame.set_input(HookInput::MissedStep);
            room.on_missed_step(ctx, &player);
        }
    }
    ctx.blame.set_cause(None);
    #[expect(clippy::cast_precision_loss, reason = "the tick rate is at most 1,000")]
    let dt = 1.0 / rate as f32;
    ctx.blame.set_input(HookInput::Tick { dt });
    room.on_tick(ctx, dt);
}

/// Sends `$tick` after each state update, even if the state has not changed.
pub(super) fn show_tick(ctx: &mut RoomContext) -> Result<(), RoomError> {
    let rate = ctx.tick_rate();
    let now_ms = millis(ctx.clock().boot());
    for member in ctx.audience() {
        let player = (!member.is_watching).then(|| member.player.id());
        let report = ctx.steps.get_or_insert_default().report(player, rate, now_ms);
        let message = if member.connection.reads_compact() && member.connection.reads_motion() {
            Outgoing::Binary(compact_tick(report.into_iter()).into())
        } else {
            Outgoing::message(TICK, report.into())
        };
        ctx.send_state(&[member.connection], &message)?;
    }
    Ok(())
}
