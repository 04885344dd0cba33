//! A room whose hooks check that they run on its owner, and on the state that the previous hook has left.

use std::{sync::Arc, time::Duration};

use futures_util::FutureExt;
use parking_lot::Mutex;
use roomraft::{adapter::Consistency, model::ServerId, prelude::*};

pub(super) const SLEEP_AFTER: Duration = Duration::from_secs(1);
/// A leave for this reason ends the room.
pub(super) const FORFEIT: &str = "forfeit";

/// What has happened on all servers.
#[derive(Default)]
pub(super) struct Journal {
    pub(super) hooks: Vec<String>,
    /// A panic in a hook would not fail the test.
    pub(super) faults: Vec<String>,
}

pub(super) struct Host {
    pub(super) server_id: ServerId,
    pub(super) can_restore: bool,
    pub(super) backend: Arc<dyn DistributedAdapter>,
    pub(super) journal: Arc<Mutex<Journal>>,
}

#[derive(Deserialize)]
pub(super) enum Input {
    Strike,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Duel {
    hooks: Vec<String>,
}

impl Duel {
    fn note(&mut self, ctx: &RoomContext, hook: &str) {
        let host = ctx.shared::<Host>();
        let read = tokio::task::unconstrained(host.backend.room(ctx.id(), Consistency::Local));
        let owner = read.now_or_never().and_then(|record| record.ok()??.server_id);
        let mut journal = host.journal.lock();
        if owner.as_ref() != Some(&host.server_id) {
            journal.faults.push(format!("`{hook}` runs on {}, but the owner is {owner:?}", host.server_id));
        }
        if journal.hooks != self.hooks {
            journal.faults.push(format!("`{hook}` runs on a state that has only {:?}", self.hooks));
        }
        journal.hooks.push(hook.to_owned());
        self.hooks.push(hook.to_owned());
    }
}

impl Room for Duel {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().reconnect_grace(Duration::from_mins(5));
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(SLEEP_AFTER);

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        if ctx.shared::<Host>().can_restore { Ok(()) } else { Err("as told".into()) }
    }

    fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.note(ctx, &format!("join {}", player.id()));
        Ok(())
    }

    fn on_leave(&mut self, ctx: &mut RoomContext, player: &Player, reason: &str) {
        self.note(ctx, &format!("leave {}", player.id()));
        if reason == FORFEIT {
            ctx.dispose("won");
        }
    }

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, _: Input) -> Result<(), RoomError> {
        self.note(ctx, "input");
        Ok(())
    }

    fn on_remote_message(&mut self, ctx: &mut RoomContext, _: &str, _: Value) {
        self.note(ctx, "message");
    }

    /// Answers whether the room is locked.
    fn on_remote_request(&mut self, ctx: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        self.note(ctx, request.request_type());
        Ok(json!(ctx.is_locked()))
    }

    fn on_dispose(&mut self, ctx: &mut RoomContext) {
        self.note(ctx, "dispose");
    }
}
