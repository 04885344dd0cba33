//! Saves that the room does not wait for, while everything that it lets out does.
//!
//! A hook that asks for one has changed something that must not be lost, such as a purchase. The state is taken when the hook
//! has returned. Until a majority has it, nobody outside learns of anything newer: messages wait in the outbox, changes of
//! the room's record and work wait here, and the state is shown again only when it is taken anew. The room itself goes on,
//! within limits.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use futures_util::StreamExt;
use serde_json::Value;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};
use tokio_util::task::AbortOnDropHandle;

use super::{
    Done, RoomActor,
    guard::{HookOf, guard_call},
    is_loss,
    record::{in_own_task, merged},
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    model::RoomUpdate,
    registry::Rejection,
    room::{
        Player, RoomError,
        core::Ended,
        effect::{Effect, HookWork, MessageToRoom, Problem},
        saver::UnsavedSnapshot,
    },
    util::log_limit::log_limited,
};

/// The room pauses when so much waits for a save, or for so long.
const WAITING_BYTES_MAX: usize = 4 * 1024 * 1024;
const WAITING_MAX: Duration = Duration::from_secs(2);
/// How long to wait before a save that failed is tried again.
const RETRY: Duration = Duration::from_millis(100);
/// How long a room that ends waits for its last save.
pub(super) const LAST_MAX: Duration = Duration::from_secs(5);

/// What hooks ask for beside messages, and the saves that all of it waits for.
#[derive(Debug, Default)]
pub(super) struct SavingFirst {
    /// Whether the last hook has asked for a save.
    pub(super) is_wanted: bool,
    /// What the last hook has asked for, beside messages.
    pub(super) asked: Asked,
    /// What waits: first for the save that is being written, then for the one after it.
    waiting: VecDeque<Waiting>,
    /// Whether the state was taken just now: what is shown of it is as new as the save.
    pub(super) is_fresh: bool,
    /// Whether players may have missed changes of the state that they were to be shown.
    pub(super) is_shown_anew: bool,
}

/// What hooks ask for beside messages.
#[derive(Debug, Default)]
pub(super) struct Asked {
    /// Its outcome comes back to the room.
    pub(super) work: Vec<HookWork>,
    /// Messages to other rooms, sent whatever becomes of this one.
    pub(super) room_messages: Vec<MessageToRoom>,
    /// Changes of the room's record.
    pub(super) update: RoomUpdate,
}

impl Asked {
    fn add(&mut self, newer: Self) {
        self.work.extend(newer.work);
        self.room_messages.extend(newer.room_messages);
        self.update = merged(std::mem::take(&mut self.update), newer.update);
    }
}

#[derive(Debug)]
struct Waiting {
    since: Instant,
    asked: Asked,
    /// Told when the messages are out.
    settled: Vec<oneshot::Sender<()>>,
}

impl SavingFirst {
    /// Whether the state can be shown now.
    pub(super) fn can_show(&self) -> bool {
        self.waiting.is_empty() || self.is_fresh
    }

    pub(super) fn is_saving(&self) -> bool {
        !self.waiting.is_empty()
    }
}

impl RoomActor {
    /// Writes a snapshot if the state has changed since the last one; the room does not wait for it.
    pub(super) async fn save_if_changed(&mut self) {
        if self.pending.save || self.saving_first.is_saving() {
            // What is being written may be older than what has changed.
            return self.timers.save_soon();
        }
        let state = match self.state() {
            Ok(Some(state)) => state,
            Ok(None) => return,
            Err(error) => return self.check_once(Problem::Snapshot, Err(error)).await,
        };
        match self.context.saver.take(self.handle.core(), state) {
            Err(error) => self.check(Err(error)).await,
            Ok(Err(_unchanged)) => self.core().effects.resolve(&Problem::Snapshot),
            Ok(Ok(taken)) => {
                self.pending.save = true;
                let (services, core) = (Arc::clone(&self.services), Arc::clone(self.handle.core_arc()));
                let write = async move {
                    let _turn = services.turns.snapshot(taken.size()).await;
                    taken.write(&*services.adapter, &core).await.map(|()| Box::new(taken))
                };
                self.work.push(Box::pin(async move { Done::Saved(in_own_task(write).await) }));
            }
        }
    }

    /// Replaces a snapshot that the backend has lost. If that fails, the next comparison with the registry asks again.
    pub(super) async fn save_again(&mut self) {
        if self.pending.save || self.saving_first.is_saving() || !self.core().begun.is_cancelled() {
            return;
        }
        log_limited!(warn, room = %self.core().room_id, "the backend has lost a room's snapshot: saving it again");
        self.context.saver.invalidate();
        self.save_if_changed().await;
    }

    pub(super) async fn saved(&mut self, answer: AdapterResult<Box<UnsavedSnapshot>>) {
        self.pending.save = false;
        match answer {
            Ok(taken) => {
                self.context.saver.keep(*taken);
                self.core().effects.resolve(&Problem::Snapshot);
            }
            Err(error) if is_loss(&error) => self.ending = Some(Ended::Lost(error.to_string())),
            // A later one is saved already.
            Err(AdapterError::Rejected(Rejection::SnapshotOutdated { .. })) => {}
            Err(error @ (AdapterError::TooLarge { .. } | AdapterError::Rejected(Rejection::Invalid(_)))) => {
                self.check_once(Problem::Snapshot, Err(RoomError::Save(error))).await;
            }
            Err(error) => log_limited!(warn, room = %self.core().room_id, %error, "a snapshot was not saved"),
        }
    }

    /// Writes a snapshot and waits until the backend has stored it.
    pub(super) async fn save_now(&mut self) -> Result<u64, RoomError> {
        let state = self.state()?;
        self.context.keep(state).await
    }

    /// The room's present state, as its `save` gives it.
    pub(super) fn state(&self) -> Result<Option<Value>, RoomError> {
        guard_call(HookOf(self.handle.room_type(), "save"), || self.room.try_save(&self.context))?
    }

    /// Whether the room must wait until a save is done.
    pub(super) fn waits_for_save(&self) -> bool {
        let Some(first) = self.saving_first.waiting.front() else { return false };
        first.since.elapsed() > WAITING_MAX || self.core().outbox.unsaved_bytes() > WAITING_BYTES_MAX
    }

    /// Begins the save that the last hook has asked for, if it has.
    pub(super) async fn save_if_wanted(&mut self) {
        if !std::mem::take(&mut self.saving_first.is_wanted) {
            return;
        }
        match self.saving_first.waiting.len() {
            0 => match self.take_state() {
                Ok(Some(taken)) => {
                    self.wait_for_save();
                    self.write_first(taken);
                }
                Ok(None) => {}
                Err(error) => {
                    self.wait_for_save();
                    self.begin_or_keep();
                    self.give_up_saving(error).await;
                }
            },
            // One is being written. What comes from now on waits for the next one.
            1 => self.wait_for_save(),
            _ => {}
        }
    }

    fn wait_for_save(&mut self) {
        self.core().outbox.wait_for_save();
        let waiting = Waiting { since: Instant::now(), asked: Asked::default(), settled: Vec::new() };
        self.saving_first.waiting.push_back(waiting);
    }

    /// The state to save; `None` if it is saved already.
    fn take_state(&mut self) -> Result<Option<UnsavedSnapshot>, RoomError> {
        let state = self.state()?;
        let taken = self.context.saver.take(self.handle.core(), state.ok_or(RoomError::NothingToSave)?)?;
        self.saving_first.is_fresh = true;
        Ok(taken.ok())
    }

    fn write_first(&self, taken: UnsavedSnapshot) {
        let (services, core) = (Arc::clone(&self.services), Arc::clone(self.handle.core_arc()));
        // Not in the queue of the periodic snapshots: players wait for this one.
        let write = async move {
            loop {
                match taken.write(&*services.adapter, &core).await {
                    Err(error) if error.is_temporary() => tokio::time::sleep(RETRY).await,
                    answer => return answer.map(|()| Box::new(taken)),
                }
            }
        };
        self.work.push(Box::pin(async move { Done::SavedFirst(in_own_task(write).await) }));
    }

    /// Handles the backend's answer to a save that others wait for.
    pub(super) async fn saved_first(&mut self, answer: AdapterResult<Box<UnsavedSnapshot>>) {
        match answer {
            Ok(taken) => {
                self.context.saver.keep(*taken);
                self.release_first();
            }
            Err(error) if is_loss(&error) => return self.ending = Some(Ended::Lost(error.to_string())),
            // An earlier owner has saved a newer version than was known here.
            Err(AdapterError::Rejected(Rejection::SnapshotOutdated { kept, .. })) => self.context.saver.skip_to(kept),
            Err(error) => return self.give_up_saving(RoomError::Save(error)).await,
        }
        if !self.saving_first.is_saving() {
            return;
        }
        match self.take_state() {
            Ok(Some(taken)) => self.write_first(taken),
            Ok(None) => self.release_all(),
            Err(error) => self.give_up_saving(error).await,
        }
    }

    /// The state cannot be saved, for example since it is too large. What waits for it must not be said: it would not be
    /// true any more when the room is restored.
    async fn give_up_saving(&mut self, error: RoomError) {
        self.core().outbox.drop_unsaved();
        self.core().players().iter().for_each(Player::forget_waiting);
        for waiting in std::mem::take(&mut self.saving_first.waiting) {
            settle(waiting.settled);
            // The room goes on as it is now, and its record with it.
            self.change_record(waiting.asked.update);
        }
        self.saving_first.is_shown_anew = true;
        self.check(Err(error)).await;
    }

    /// Lets out what has waited for the save that is done now.
    pub(super) fn release_first(&mut self) {
        let Some(Waiting { asked, settled, .. }) = self.saving_first.waiting.pop_front() else { return };
        self.core().outbox.saved();
        settle(settled);
        self.begin_asked(asked);
    }

    /// Tells somebody when all messages that were sent by now are out.
    pub(super) fn settle(&mut self, done: oneshot::Sender<()>) {
        if let Some(last) = self.saving_first.waiting.back_mut() {
            last.settled.push(done);
        } else {
            self.core().outbox.uncork();
            settle(vec![done]);
        }
    }

    /// Lets everything out: the present state is saved.
    pub(super) fn release_all(&mut self) {
        while self.saving_first.is_saving() {
            self.release_first();
        }
    }

    /// Begins what the last hook has asked for, or keeps it until it may begin.
    pub(super) fn begin_or_keep(&mut self) {
        self.saving_first.is_fresh = false;
        let asked = std::mem::take(&mut self.saving_first.asked);
        match self.saving_first.waiting.back_mut() {
            Some(last) => last.asked.add(asked),
            None => self.begin_asked(asked),
        }
    }

    fn begin_asked(&mut self, asked: Asked) {
        self.change_record(asked.update);
        self.room_messages.send(asked.room_messages, &self.handle.core().effects);
        for work in asked.work {
            self.begin_work(work);
        }
    }

    /// Begins work of a hook. It ends together with the room.
    fn begin_work(&mut self, work: HookWork) {
        self.pending.work += 1;
        let task = AbortOnDropHandle::new(tokio::spawn(work.0));
        let outcome = async { task.await.map_err(|error| RoomError::Panicked(format!("in work of a hook: {error}"))) };
        self.work.push(Box::pin(async { Done::Worked(outcome.await) }));
    }

    /// Has the room's record changed, soon.
    fn change_record(&mut self, update: RoomUpdate) {
        self.is_locked = update.is_locked.unwrap_or(self.is_locked);
        self.update = merged(std::mem::take(&mut self.update), update);
    }

    /// Sends what the room's last hooks had to say to other rooms. Nothing else that they have asked for matters any more.
    pub(super) fn send_last_room_messages(&mut self) {
        while let Ok(effect) = self.receivers.effects.try_recv() {
            match effect {
                Effect::SendToRoom(message) => self.saving_first.asked.room_messages.push(message),
                Effect::Report(Problem::UnsafeInteger, warning) => self.warn_once(&warning),
                Effect::Report(_, error) => {
                    log_limited!(warn, room = %self.core().room_id, %error, "a room's last hooks failed");
                }
                _ => {}
            }
        }
        self.room_messages
            .send(std::mem::take(&mut self.saving_first.asked.room_messages), &self.handle.core().effects);
    }

    /// Gives the saves that are under way some time, before the room ends for good.
    pub(super) async fn finish_saving(&mut self) {
        let deadline = Instant::now() + LAST_MAX;
        while self.saving_first.is_saving() && self.ending.is_none() {
            let Ok(Some(done)) = timeout_at(deadline, self.work.next()).await else { break };
            if let Done::SavedFirst(answer) = done {
                self.saved_first(answer).await;
            }
        }
    }
}

fn settle(waiting: Vec<oneshot::Sender<()>>) {
    for done in waiting {
        // The caller may have stopped waiting.
        let _ = done.send(());
    }
}
