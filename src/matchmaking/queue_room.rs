//! A queue's single room. The server that runs this room owns the queue. The room passes incoming batches to the local
//! owner task.

use async_trait::async_trait;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::{
    resume::ResumeKey,
    wire::{BATCH, Batch},
};
use crate::{
    model::PlayerId,
    room::{Player, RoomContext, RoomError, RoomHooks},
};

/// Identifies one period during which this server owns the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct OwnerRun {
    number: u64,
    pub(super) key: ResumeKey,
    /// Whether the queue has had an owner before, so that tickets and matches may exist.
    pub(super) is_restored: bool,
}

pub(super) struct QueueRoom {
    run: OwnerRun,
    owner: mpsc::Sender<(OwnerRun, Batch)>,
}

impl QueueRoom {
    pub(super) fn new(owner: mpsc::Sender<(OwnerRun, Batch)>) -> Self {
        Self { run: OwnerRun { number: rand::random(), key: ResumeKey::random(), is_restored: false }, owner }
    }
}

#[async_trait]
impl RoomHooks for QueueRoom {
    async fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        ctx.lock();
        ctx.save();
        Ok(())
    }

    /// Rejects a join that obtained a seat before the room was locked.
    async fn on_join(&mut self, _: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        Err("a queue cannot be joined: use FindMatch".into())
    }

    async fn on_remote_message(
        &mut self,
        _: &mut RoomContext,
        message_type: &str,
        data: Value,
        _: Option<&PlayerId>,
    ) -> Result<(), RoomError> {
        if let Some(text) = data.as_str().filter(|_| message_type == BATCH) {
            // If the channel is full, drop the batch: the sequence gap makes the sender start a new session.
            let _ = self.owner.try_send((self.run, serde_json::from_str(text)?));
        }
        Ok(())
    }

    fn save(&self) -> Option<Value> {
        Some(json!({ "key": self.run.key }))
    }

    async fn restore(&mut self, _: &mut RoomContext, mut state: Value) -> Result<(), RoomError> {
        self.run = OwnerRun { key: serde_json::from_value(state["key"].take())?, is_restored: true, ..self.run };
        Ok(())
    }
}
