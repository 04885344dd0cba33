//! Sends the room's requests and answers once the gate has released them.

use std::{mem::take, sync::Arc};

use futures_util::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use tokio::task::JoinError;

use crate::{
    calls::{
        answer::{Asked, RemoteAnswer},
        receipts::Receipts,
        request::OpenRequest,
    },
    room::{Ended, Environment, RoomContext, RoomCore, actor::Done},
    util::{
        log_limit::log_limited,
        task::{spawn, spawn_detached},
    },
};

/// A room's requests on their way. They go on after the room is disposed of.
pub(crate) struct SentRequests {
    env: Arc<Environment>,
    core: Arc<RoomCore>,
    pub(crate) open: FuturesUnordered<BoxFuture<'static, Done>>,
    /// Tells other rooms which of their answers they may forget.
    pub(crate) receipts: Receipts,
}

impl SentRequests {
    pub(crate) fn new(env: &Arc<Environment>, core: &Arc<RoomCore>) -> Self {
        Self {
            env: Arc::clone(env),
            core: Arc::clone(core),
            open: FuturesUnordered::new(),
            receipts: Receipts::default(),
        }
    }

    pub(crate) fn send(&self, requests: Vec<OpenRequest>, answers: Vec<RemoteAnswer>) {
        for answer in answers {
            self.env.calls.peers.answer(answer);
        }
        for open in requests {
            open.release();
            self.send_request(open);
        }
    }

    /// Fails the outgoing requests that the gate was holding when a save failed. Those to services wait for the next
    /// successful save, or for the room's removal.
    pub(crate) fn fail_unsaved(&self, requests: Vec<OpenRequest>) {
        for open in requests {
            if open.call.is_some() {
                self.send_request(open);
                continue;
            }
            let asked = Asked::unanswered(open.is_restored(), "the room's state could not be saved".to_owned());
            self.open.push(Box::pin(async move { Done::Answered(Box::new(open), asked) }));
        }
    }

    /// Sends receipts to the rooms that received this room's requests. A receipt confirms that a request will never be
    /// resent. This is certain once the stored snapshot no longer lists the request as open.
    pub(crate) fn send_receipts(&mut self, context: &RoomContext) {
        let stored = context.saves.stored_version().unwrap_or(0);
        let due = self.receipts.take_due(stored, |target| context.is_waiting_for(target));
        self.env.calls.dispatcher.send_receipts(due);
    }

    /// Waits in the background for the open requests to finish, then tells their target rooms that no request will be
    /// resent. Call after the registry has removed the room.
    pub(crate) fn send_last_receipts(&mut self) {
        let mut requests = take(&mut self.open);
        let mut receipts = take(&mut self.receipts);
        if requests.is_empty() && receipts.is_empty() {
            return;
        }
        let env = Arc::clone(&self.env);
        spawn(async move {
            while let Some(Done::Answered(open, asked)) = requests.next().await {
                receipts.closed(&open.request, &asked, 0);
            }
            env.calls.dispatcher.send_receipts(receipts.take_due(u64::MAX, |_| false));
        });
    }

    fn send_request(&self, open: OpenRequest) {
        let task = ask_in_background(&self.env, &self.core, &open);
        self.open.push(Box::pin(async move {
            let stopped = || Asked::unanswered(true, "the server is stopping".to_owned());
            Done::Answered(Box::new(open), task.await.ok().flatten().unwrap_or_else(stopped))
        }));
    }
}

/// Sends a request from a separate task, which keeps running if the room is disposed of.
pub(crate) fn ask_in_background(
    env: &Arc<Environment>,
    core: &Arc<RoomCore>,
    open: &OpenRequest,
) -> impl Future<Output = Result<Option<Asked>, JoinError>> + use<> {
    let env = Arc::clone(env);
    let core = Arc::clone(core);
    let request = open.request.clone();
    let timeout = open.timeout;
    let was_sent = open.is_restored();
    let call = open.call.clone();
    spawn_detached(async move {
        let asking = async {
            match &call {
                Some(pending) => Asked::of_service(Box::pin(env.calls.caller.ask(pending, &*core)).await),
                None => env.calls.dispatcher.ask(request, Some(core.room_id.clone()), timeout, was_sent).await,
            }
        };
        let asked = tokio::select! {
            asked = asking => asked,
            () = has_left(&core) => return None,
        };
        if let Err(error) = &asked.outcome
            && core.ended.get().is_some()
            && call.is_none_or(|pending| !pending.is_stored())
        {
            log_limited!(warn, room = %core.room_id, %error, "a request failed after its room had ended");
        }
        Some(asked)
    })
}

/// Resolves when the room has ended on this server but may be restored. The caller can then cancel pending requests,
/// because the restored room resends them. Never resolves if the room was disposed of, because the requests must then
/// complete here.
async fn has_left(core: &RoomCore) {
    core.gone.cancelled().await;
    if matches!(core.ended.get(), Some(Ended::Disposed(_))) {
        std::future::pending::<()>().await;
    }
}
