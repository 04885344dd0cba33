//! Sends the room's requests and its answers to other rooms, once they may leave the room.

use std::sync::Arc;

use super::{Done, RoomActor};
use crate::{
    protocol::RequestError,
    room::{
        core::{Ended, RoomCore},
        requests::{OpenRequest, RemoteAnswer},
    },
    util::log_limit::log_limited,
};

impl RoomActor {
    pub(super) fn send_requests_and_answers(&self, requests: Vec<OpenRequest>, answers: Vec<RemoteAnswer>) {
        for answer in answers {
            self.services.dispatcher.send_answer(answer);
        }
        for open in requests {
            self.send_request(open);
        }
    }

    /// Fails requests that have waited for a save in vain.
    pub(super) fn drop_requests(&self, requests: Vec<OpenRequest>) {
        for open in requests {
            let error = RequestError::unanswered(open.is_restored(), "the room's state could not be saved".to_owned());
            self.work.push(Box::pin(async move { Done::Answered(Box::new(open), Err(error)) }));
        }
    }

    /// Sends a request in a task of its own, which outlives a room that is disposed of.
    fn send_request(&self, open: OpenRequest) {
        let (services, core) = (Arc::clone(&self.services), Arc::clone(self.handle.core_arc()));
        let (request, timeout, was_sent) = (open.request.clone(), open.timeout, open.is_restored());
        let task = tokio::spawn(async move {
            let outcome = tokio::select! {
                outcome = services.dispatcher.ask(request, Some(core.room_id.clone()), timeout, was_sent) => outcome,
                () = has_left(&core) => return None,
            };
            if let (Err(error), Some(_)) = (&outcome, core.ended.get()) {
                log_limited!(warn, room = %core.room_id, %error, "a request of a room that has ended has failed");
            }
            Some(outcome)
        });
        self.work.push(Box::pin(async move {
            let stopped = || Err(RequestError::TimedOut("the server is stopping".to_owned()));
            Done::Answered(Box::new(open), task.await.ok().flatten().unwrap_or_else(stopped))
        }));
    }
}

/// Returns once the room has ended here, unless it has ended for good: else its next start sends its requests again.
async fn has_left(core: &RoomCore) {
    core.gone.cancelled().await;
    if matches!(core.ended.get(), Some(Ended::Disposed(_))) {
        std::future::pending::<()>().await;
    }
}
