//! Reports the activity of room hooks to the invariant checkers.

use std::sync::{Arc, Weak};

use roomraft::room::RoomContext;

use crate::{
    rules::moments::Moment,
    server::Server,
    world::{GameRules, World},
};

/// How long a run goes on after an abort at least, so that the next abort would be seen.
const AFTER_ABORT_MS: u64 = 5_000;

/// Gives room hooks access to the invariant checkers. All rooms of a server share one observer.
pub(super) struct Observer {
    server: Weak<Server>,
    world: Arc<World>,
}

impl Observer {
    pub(super) fn new(server: Weak<Server>, world: Arc<World>) -> Self {
        Self { server, world }
    }
}

/// Records that a hook is running.
pub(super) fn acts(ctx: &RoomContext, hook: &str) {
    if let Some(server) = ctx.shared::<Observer>().server.upgrade() {
        server.room_acts(ctx.id(), hook);
    }
}

/// Records a state change by advancing the state version `moment`, and requests a save.
pub(super) fn saves(ctx: &RoomContext, hook: &str, moment: &mut Moment) {
    acts(ctx, hook);
    let world = &ctx.shared::<Observer>().world;
    *moment = world.rules(|rules| rules.games.moments.after(*moment));
    world.trace(&format!("{hook} of {}", ctx.id()), &[*moment]);
    ctx.save();
}

/// Ends the server's process at this instant. The hook returns, but nothing that the process does has an effect.
pub(super) fn aborts(ctx: &RoomContext) {
    let Some(server) = ctx.shared::<Observer>().server.upgrade() else { return };
    if server.kill_switch.abort(server.close_delay_ms) {
        server.world.check(|rules, now_ms| {
            println!("  room {} aborts s{} at {now_ms} ms", ctx.id(), server.node);
            rules.games.service.disturbed(now_ms + AFTER_ABORT_MS);
            rules.games.aborts.aborted(ctx.id().as_str())
        });
    }
}

/// Fails the run because of what the room has done.
pub(super) fn fails(ctx: &RoomContext, problem: &str) {
    ctx.shared::<Observer>().world.fail(&format!("room {} {problem}", ctx.id()));
}

/// Returns the simulation time.
pub(super) fn now_ms(ctx: &RoomContext) -> u64 {
    ctx.shared::<Observer>().world.now_ms()
}

/// Lets `tell` record an event in the game's invariant checkers, without running a check.
pub(super) fn note(ctx: &RoomContext, tell: impl FnOnce(&mut GameRules)) {
    ctx.shared::<Observer>().world.rules(|rules| tell(&mut rules.games));
}

/// Records that the room handled `request` at state version `moment`.
pub(super) fn handles(ctx: &RoomContext, request: &str, moment: Moment) {
    let world = &ctx.shared::<Observer>().world;
    world.check(|rules, _| rules.games.requests.handled(request, moment, &rules.games.moments));
}

/// Records that the room handles a letter.
pub(super) fn gets_letter(ctx: &RoomContext, number: usize) {
    let Some(server) = ctx.shared::<Observer>().server.upgrade() else { return };
    let (world, node) = (&server.world, server.node);
    world.check(|rules, now_ms| rules.games.letters.handled(number, node, now_ms));
    if world.rules(|rules| rules.games.letters.is_awaited(number, node)) {
        world.print_once("a letter arrives without a read");
    }
    if world.rules(|rules| rules.games.letters.follows_change(number)) {
        world.print_once("a room changes its owner between two letters");
    }
}
