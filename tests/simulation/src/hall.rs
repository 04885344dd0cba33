//! The room used by the default workload. It saves a counter and reports its hook calls to the invariant checkers.

use std::sync::{Arc, Weak};

use roomraft::{
    adapter::{Consistency, DistributedAdapter},
    async_trait,
    room::{Player, RoomContext, RoomError, RoomHooks},
    serde_json::{Value, json},
};

use crate::{
    rules::{moments::Moment, timelines::Restore},
    server::Server,
};

#[derive(Debug)]
pub(crate) struct Hall {
    server: Weak<Server>,
    count: u64,
    moment: Moment,
}

impl Hall {
    pub(crate) fn new(server: Weak<Server>) -> Self {
        Self { server, count: 0, moment: 0 }
    }

    /// Reports a running hook to the invariant checkers. Returns the room's server and ownership epoch.
    fn act(&self, context: &RoomContext, hook: &str) -> Option<(Arc<Server>, u64)> {
        let server = self.server.upgrade()?;
        let epoch = server.room_acts(context.id(), hook)?;
        Some((server, epoch))
    }
}

#[async_trait]
impl RoomHooks for Hall {
    async fn on_create(&mut self, context: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.act(context, "on_create");
        Ok(())
    }

    async fn on_join(&mut self, context: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        if let Some((server, _)) = self.act(context, "on_join") {
            server.world.check(|rules, _| rules.rooms.seated(player.seat_id().0, player.id().as_str()));
        }
        Ok(())
    }

    async fn on_leave(&mut self, context: &mut RoomContext, _: &Player, _: &str) -> Result<(), RoomError> {
        self.act(context, "on_leave");
        Ok(())
    }

    async fn on_player_disconnected(&mut self, context: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        self.act(context, "on_player_disconnected");
        Ok(())
    }

    async fn on_player_reconnected(&mut self, context: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        self.act(context, "on_player_reconnected");
        Ok(())
    }

    async fn on_message(
        &mut self,
        context: &mut RoomContext,
        player: &Player,
        message_type: &str,
        _: Value,
    ) -> Result<(), RoomError> {
        let Some((server, epoch)) = self.act(context, "on_message") else { return Ok(()) };
        self.count += 1;
        self.moment = server.world.rules(|rules| rules.timelines.step(context.id().as_str(), epoch, self.moment));
        server.world.rules(|rules| rules.stops.changed(context.id().as_str(), server.node, self.count));
        if message_type == "panic" {
            server.world.rules(|rules| rules.stops.undone(context.id().as_str()));
            // Unlike `panic!`, this skips the panic hook, which would fail the run.
            std::panic::resume_unwind(Box::new("a fault of the game"));
        }
        if message_type == "save" {
            let count = self.count;
            context.save_now(self).await?;
            server.world.check(|rules, _| rules.rooms.saved(context.id().as_str(), epoch, count));
            server.world.check(|rules, _| rules.timelines.saved(context.id().as_str(), epoch, self.moment));
        }
        if message_type == "buy" {
            context.save();
            player.send("bought", &json!([context.id(), epoch, self.moment]));
        }
        player.send("count", &json!(self.count));
        Ok(())
    }

    async fn on_tick(&mut self, context: &mut RoomContext, _: f32) -> Result<(), RoomError> {
        self.act(context, "on_tick");
        Ok(())
    }

    async fn on_dispose(&mut self, context: &mut RoomContext) -> Result<(), RoomError> {
        if let Some((server, _)) = self.act(context, "on_dispose") {
            server.world.check(|rules, _| {
                rules.rooms.disposed(context.id().as_str());
                rules.stops.undone(context.id().as_str());
                Ok(())
            });
        }
        Ok(())
    }

    async fn on_error(&mut self, _: &mut RoomContext, _: &RoomError) {}

    fn save(&self) -> Option<Value> {
        Some(json!({ "count": self.count, "moment": self.moment }))
    }

    async fn restore(&mut self, context: &mut RoomContext, state: Value) -> Result<(), RoomError> {
        [self.count, self.moment] = ["count", "moment"].map(|field| state[field].as_u64().unwrap_or_default());
        if let Some((server, epoch)) = self.act(context, "restore") {
            server.world.check(|rules, _| rules.rooms.restored(context.id().as_str(), epoch, self.count));
            server.world.check(|rules, _| rules.stops.restored(context.id().as_str(), self.count));
            let stored = server.adapter.load_snapshot(context.id()).await.ok().flatten();
            // Recheck the epoch: a new owner may have taken over the room and saved it while the snapshot was being
            // read.
            let record = server.adapter.room(context.id(), Consistency::Linearizable).await.ok().flatten();
            let stored = stored.filter(|_| record.is_some_and(|record| record.epoch.0 == epoch));
            let stored = stored.and_then(|stored| stored.state["moment"].as_u64());
            let restore = Restore { node: server.node, epoch, moment: self.moment, stored };
            server.world.check(|rules, _| rules.timelines.restored(context.id().as_str(), restore));
        }
        Ok(())
    }
}
