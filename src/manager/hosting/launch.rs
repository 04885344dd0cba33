//! Starts the tasks of rooms.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use tokio::{
    sync::{mpsc, watch},
    task::AbortHandle,
    time::timeout,
};

use super::{
    Hosting, probation,
    table::{Admission, ExitGuard},
};
use crate::{
    adapter::{RawSnapshot, retry, retry_for},
    manager::room_types::Definition,
    model::{RoomRegistration, RoomState, SavedLogins, ServerEpoch},
    room::{
        Ended, Environment, JoinError, RoomContext, RoomCore, RoomHandle,
        actor::{MAILBOX_CAPACITY, Mailbox, RoomActor, RoomReceivers, Start, leave_to_others, unregister},
        faults::watchdog::in_hook,
        output::outbox::Outbox,
        saves::health::SaveHealth,
    },
    util::{key_order::InOrder, log_limit::log_limited},
};

/// How long a starting room tries to read its private record.
const READ_LIMIT: Duration = Duration::from_secs(30);

/// What is known about a room before its task starts.
struct Launch {
    record: RoomRegistration,
    snapshot: Option<(RawSnapshot, SavedLogins)>,
    has_run: bool,
}

impl Hosting {
    /// Returns the running room for `record`, starting it if necessary. Returns `None` if the room has already ended
    /// here under the record's epoch. `server` is this server's registration at the time the record was requested.
    ///
    /// # Errors
    /// If this server does not serve the type, or the registration has ended. A delayed reply must not start a room
    /// that another server now owns.
    pub(crate) fn ensure_running(
        self: &Arc<Self>,
        server: &ServerEpoch,
        record: &RoomRegistration,
    ) -> Result<Option<RoomHandle>, JoinError> {
        self.ensure_running_from(server, record, None)
    }

    /// Like `ensure_running`, but can use a snapshot that was already read.
    pub(super) fn ensure_running_from(
        self: &Arc<Self>,
        server: &ServerEpoch,
        record: &RoomRegistration,
        snapshot: Option<(RawSnapshot, SavedLogins)>,
    ) -> Result<Option<RoomHandle>, JoinError> {
        let Some(definition) = self.local.types.definition(&record.room_type) else {
            let unknown = format!("room type {} is not served by this server", record.room_type);
            return Err(JoinError::Unavailable(unknown));
        };
        let admission = self.table.admit(&record.room_epoch(), |has_run| {
            // When a registration ends, the server first clears `registered` and then stops all rooms. This check
            // therefore prevents a room from starting after the other rooms were stopped.
            let is_registered = self.local.registered.borrow().as_ref() == Some(server);
            is_registered.then(|| self.prepare(definition, Launch { record: record.clone(), snapshot, has_run }))
        });
        Ok(match admission {
            Admission::Running(room) => Some(room),
            Admission::New(room, spawn) => {
                self.table.set_task(&room, spawn());
                self.last_save.on_launch(&room);
                self.match_watchers.announce(record, &room);
                Some(room)
            }
            Admission::Over => None,
            Admission::Refused => {
                let over = "this server has stopped or lost its registration: try again, or connect to another one";
                return Err(JoinError::Unavailable(over.to_owned()));
            }
        })
    }

    /// Creates a room's handle, and the function that spawns its task.
    fn prepare(
        self: &Arc<Self>,
        definition: Definition,
        launch: Launch,
    ) -> (RoomHandle, impl FnOnce() -> AbortHandle + use<>) {
        let env = Arc::clone(&self.local.env);
        let (mailbox_sender, mailbox) = mpsc::channel(MAILBOX_CAPACITY);
        let (effects_sender, effects) = mpsc::unbounded_channel();
        let (stop_sender, stop) = watch::channel(None);
        let outbox = Arc::new(Outbox::new(Arc::clone(&env.host.lease)));
        let clock = env.host.clock.clone();
        let values = Arc::clone(&env.host.values);
        let core = RoomCore::new(&launch.record, definition.config, clock, values, outbox, effects_sender);
        let bytes_max = env.host.adapter.snapshot_bytes_max();
        *core.save_health.lock() = SaveHealth::new(env.host.health.clone(), bytes_max);
        let core = Arc::new(core);
        let handle = RoomHandle::new(Arc::clone(&core), mailbox_sender, Arc::new(stop_sender));
        let mut context =
            RoomContext::new(Arc::clone(&core), Arc::clone(&env.host.adapter), Arc::clone(&env.calls.waker));
        context.release.own = Some(env.host.game_release);
        let receivers = RoomReceivers { mailbox: Mailbox::new(mailbox), effects, stop };
        let watched = self.watch(&handle, &receivers.mailbox);
        let closed = self.local.types.check_creation(&launch.record.room_type).err();
        let admitted = Box::pin(launch.admit(Arc::clone(&env), Arc::clone(&core), closed));
        let exit = ExitGuard { table: Arc::clone(&self.table), core };
        let task_handle = handle.clone();
        let task_watched = Arc::clone(&watched);
        let factory = definition.factory;
        let hosting = Arc::downgrade(self);
        let task = async move {
            let exit = exit;
            let start = match admitted.await {
                Ok(start) => start,
                Err(ended) => {
                    let _ = exit.core.ended.set(ended);
                    receivers.mailbox.return_messages(&env, &exit.core).await;
                    return hosting.upgrade().map_or((), |hosting| hosting.compare_soon());
                }
            };
            let Ok(room) = std::panic::catch_unwind(AssertUnwindSafe(|| in_hook("factory", || factory()))) else {
                let reason = "its factory panicked".to_owned();
                let ended = match start {
                    Start::Restore(start) => {
                        leave_to_others(&env, &exit.core, start.former_owner, reason.clone()).await
                    }
                    Start::Create { .. } => Ended::Failed(reason.clone()),
                };
                let is_kept = !matches!(ended, Ended::Failed(_));
                let _ = exit.core.ended.set(ended);
                receivers.mailbox.return_messages(&env, &exit.core).await;
                if is_kept {
                    return;
                }
                if let Err(error) = env.host.adapter.unregister_room(&exit.core.room_epoch(), &reason).await {
                    log_limited!(error, room = %exit.core.room_id, %error, "a failed room could not be unregistered");
                }
                return;
            };
            let ended_room = RoomActor::new(room, context, task_handle, env, receivers, task_watched).run(start).await;
            let starts_again = matches!(exit.core.ended.get(), Some(Ended::Panicked(_)));
            let is_orderly =
                matches!(exit.core.ended.get(), Some(Ended::Disposed(_) | Ended::Moved(_) | Ended::Asleep));
            drop(exit);
            match hosting.upgrade() {
                Some(hosting) if starts_again => hosting.compare_now.notify_one(),
                // Reconcile, since the registry may still list this server as the room's owner.
                Some(hosting) if !is_orderly => hosting.compare_soon(),
                Some(hosting) if hosting.has_reserved_place() => hosting.claim_now.notify_one(),
                _ => {}
            }
            if let Some(mut ended_room) = ended_room {
                ended_room.finish_work().await;
            }
        };
        (handle, move || watched.spawn(Box::pin(task)).abort_handle())
    }
}

impl Launch {
    /// Decides how the room starts, or ends it before any game code has run. `closed` says why no join may create it.
    async fn admit(
        mut self,
        env: Arc<Environment>,
        core: Arc<RoomCore>,
        closed: Option<JoinError>,
    ) -> Result<Start, Ended> {
        let unreadable = || Ended::Lost("its record could not be read".to_owned());
        // A gateway that does not define the type cannot know that it is closed.
        if let Some(closed) = closed.filter(|_| self.record.state == RoomState::Creating)
            && retry_for(READ_LIMIT, || env.host.adapter.is_room_unused(&core.room_id))
                .await
                .map_err(|_| unreadable())?
        {
            unregister(&env, &core, &closed.to_string()).await;
            return Err(Ended::Failed(closed.to_string()));
        }
        let read = timeout(READ_LIMIT, retry(|| env.host.adapter.details_of_claim(&self.record))).await;
        // After a lasting error, the room's own calls fail too, and end it.
        if let Ok(Some((failure, details))) = read.map_err(|_| unreadable())? {
            self.record.failure = failure;
            if let Some(max_players) = details.settings.shrinks_to {
                core.set_max_players(max_players);
            }
            if let Some(probation) = &details.probation {
                probation::admit(&env, &core, &self.record, probation).await?;
            }
        }
        Ok(Start::of(&self.record, self.snapshot, self.has_run))
    }
}

/// Serializes a new room's options, which its record stores until the room is created.
pub(crate) fn options_text(options: InOrder<'_>) -> String {
    if options.value.is_null() { String::new() } else { serde_json::to_string(&options).unwrap_or_default() }
}
