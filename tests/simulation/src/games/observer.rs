//! Tells the rules what the hooks of a game's rooms do.

use std::sync::{Arc, Weak};

use roomraft::room::RoomContext;

use crate::{
    rules::moments::Moment,
    server::Server,
    world::{GameRules, World},
};

/// Shared with all rooms of a server.
pub(super) struct Observer {
    server: Weak<Server>,
    world: Arc<World>,
}

impl Observer {
    pub(super) fn new(server: Weak<Server>, world: Arc<World>) -> Self {
        Self { server, world }
    }
}

/// A hook runs.
pub(super) fn acts(ctx: &RoomContext, hook: &str) {
    if let Some(server) = ctx.shared::<Observer>().server.upgrade() {
        server.room_acts(ctx.id(), hook);
    }
}

/// A hook changes its room, whose state names this moment, and asks for a save.
pub(super) fn saves(ctx: &RoomContext, hook: &str, moment: &mut Moment) {
    acts(ctx, hook);
    let world = &ctx.shared::<Observer>().world;
    *moment = world.rules(|rules| rules.games.moments.after(*moment));
    world.trace(&format!("{hook} of {}", ctx.id()), &[*moment]);
    ctx.save();
}

/// Tells the rules something that may always happen.
pub(super) fn note(ctx: &RoomContext, tell: impl FnOnce(&mut GameRules)) {
    ctx.shared::<Observer>().world.rules(|rules| tell(&mut rules.games));
}

/// A hook handles a request, and so has reached this moment.
pub(super) fn handles(ctx: &RoomContext, request: &str, moment: Moment) {
    let world = &ctx.shared::<Observer>().world;
    world.check(|rules, _| rules.games.requests.handled(request, moment, &rules.games.moments));
}
