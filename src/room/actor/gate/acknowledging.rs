//! Hands the players' messages to their hook, and lets out no acknowledgement or answer that a panic could undo.

use tokio::time::Instant;

use super::{Activity, inputs::Input};
use crate::{
    protocol::message::{REQUEST, STEP},
    room::{
        Ended, Player, PlayerMessage, RoomContext,
        actor::{Hook, Item, RoomActor, RoomCommand},
    },
    util::key_order::KeyOrder,
};

impl RoomActor {
    /// Runs the hook for a message, unless the room has had it, or will get it again.
    pub(crate) async fn handle_input(&mut self, player: Player, message: &mut PlayerMessage) {
        let mut content = std::mem::take(&mut message.content);
        let is_request = content.message_type == REQUEST;
        let is_due = match message.send {
            Some(number) => message.is_undone || player.count_send(number, message.connection),
            // It must not overtake the sends before it.
            None => !(is_request && player.repeats_what_came_by(message.connection)),
        };
        if !is_due {
            return;
        }
        if is_request && !self.game.room.is_game() {
            return RoomContext::reject_request(&player, &content.data);
        }
        // A message gets one second try, since it may be what makes the room panic.
        let may_repeat = self.gate.is_holding() && !message.is_undone && content.message_type != STEP;
        let text = may_repeat.then(|| content.to_json()).flatten();
        self.game.context.key_order = content.take_key_order();
        self.call_hook(Hook::Message(&player, &content.message_type, content.data)).await;
        self.game.context.key_order = KeyOrder::Unknown;
        let position = self.game.context.saves.add_input();
        let text = text.filter(|_| !self.ending.is_set());
        self.gate.inputs.add(Input { position, player, send: message.send, text });
    }

    /// Handles the messages that a panic has undone before anybody saw their output.
    pub(crate) async fn handle_undone_inputs(&mut self) -> Result<(), Ended> {
        while self.gate.inputs.has_undone() {
            self.finish_hook(Activity::Play).await?;
            self.gate.close();
            if let Some((player_id, message)) = self.gate.inputs.next_undone() {
                self.handle_item(Item::Command(RoomCommand::Message { player_id, message: message.into() })).await;
            }
        }
        Ok(())
    }

    /// Call before the last hook's answer leaves.
    pub(super) async fn secure_answer(&mut self) {
        let Some(pace) = self.copies.pace() else { return };
        pace.owe_copy();
        if !self.gate.is_holding() && pace.can_afford(Instant::now()) {
            self.copy_earlier_hooks().await;
        }
    }

    /// The copy that the room owes may itself panic, because a hook has spoiled the state. So only the last hook's can
    /// wait until the next one.
    async fn copy_earlier_hooks(&mut self) {
        let uncopied = self.copies.pace().map_or(0, |pace| pace.uncopied(self.game.context.hooks_begun));
        if uncopied > 1 && self.game.context.saves.may_keep_copy() {
            Box::pin(self.copy_before_hook()).await;
        }
    }

    /// Acknowledges the sends that a copy or a snapshot includes, and the others if the room can afford a copy.
    pub(super) async fn acknowledge_inputs(&mut self) {
        let is_overdue = std::mem::take(&mut self.gate.inputs.is_overdue);
        if self.gate.inputs.acknowledge(self.game.context.saves.safe_inputs()) {
            self.timers.acknowledge = None;
        }
        if !self.gate.inputs.has_released() {
            return;
        }
        if let Some(pace) = self.copies.pace() {
            // A copy that is taken while a save is pending counts only if that succeeds.
            if self.gate.is_holding() || !((is_overdue || !pace.is_busy()) && pace.can_afford(Instant::now())) {
                self.timers.acknowledge.get_or_insert_with(|| Instant::now() + pace.acknowledgement_wait());
                return;
            }
            pace.owe_copy();
            self.copy_earlier_hooks().await;
        }
        if !self.ending.is_set() {
            self.gate.inputs.acknowledge(u64::MAX);
            self.timers.acknowledge = None;
        }
    }
}
