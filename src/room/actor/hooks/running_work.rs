//! Runs the background work of a room's hooks. Its tasks outlive the room's task, however that ends.

use std::{any::Any, future::poll_fn, panic::AssertUnwindSafe, sync::Arc};

use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep_until},
};
use tokio_util::task::AbortOnDropHandle;

use super::guard::panicked;
use crate::room::{
    Environment, HookWork, RoomCore, RoomError, WORK_AFTER_END,
    faults::watchdog::{WORK, WatchedRoom, in_hook},
    work::Progress,
};

pub(crate) struct RunningWork {
    room: Arc<WatchedRoom>,
    env: Arc<Environment>,
    tasks: FuturesUnordered<JoinHandle<Option<Box<WorkOutput>>>>,
}

/// Work whose future has completed or panicked.
pub(crate) struct WorkOutput {
    pub(crate) outcome: Result<Box<dyn Any + Send>, RoomError>,
    pub(crate) progress: Box<Progress>,
}

impl RunningWork {
    pub(crate) fn new(room: Arc<WatchedRoom>, env: Arc<Environment>) -> Self {
        Self { room, env, tasks: FuturesUnordered::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    pub(crate) fn start(&self, HookWork { mut future, mut progress, .. }: HookWork) {
        let core = Arc::clone(&self.room.core);
        let env = Arc::clone(&self.env);
        progress.start(&env.work);
        let running = poll_fn(move |context| in_hook(WORK, || future.poll_unpin(context)));
        self.tasks.push(self.room.spawn(Box::pin(async move {
            let outcome = tokio::select! {
                biased;
                () = work_expired(&env, &core) => return None,
                outcome = AssertUnwindSafe(running).catch_unwind() => outcome.map_err(|panic| panicked(&*panic)),
            };
            progress.await_closure();
            Some(Box::new(WorkOutput { outcome, progress }))
        })));
    }

    /// Runs a future of the game that is cancelled with its handle. The room does not wait for it.
    pub(crate) fn spawn_attached<T: Send + 'static>(&self, mut future: BoxFuture<'static, T>) -> AbortOnDropHandle<T> {
        let running = poll_fn(move |context| in_hook(WORK, || future.poll_unpin(context)));
        AbortOnDropHandle::new(self.room.spawn(Box::pin(running)))
    }

    /// Waits for the next output; returns `None` if no work is left. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Option<Box<WorkOutput>> {
        loop {
            if let Ok(Some(output)) = self.tasks.next().await? {
                return Some(output);
            }
        }
    }
}

/// Resolves when the room's work must be given up.
pub(crate) async fn work_expired(env: &Environment, core: &RoomCore) {
    let expired = async {
        core.gone.cancelled().await;
        sleep_until(*core.work_deadline.get_or_init(|| Instant::now() + WORK_AFTER_END)).await;
    };
    env.work.cancel.run_until_cancelled(expired).await;
}
