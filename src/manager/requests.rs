//! Requests to rooms from code outside any room.

use std::time::Duration;

use serde::{Serialize, de::DeserializeOwned};

use super::{DistributedRoomManager, local_server::Phase};
use crate::{
    calls::{answer::Asked, request::Request},
    protocol::RequestError,
    room::requests::read_outcome,
};

impl DistributedRoomManager {
    /// Sends a [request](crate::guide::messages#between-rooms) to a room on any server and returns the answer. The room's
    /// `on_remote_request` handles the request once. `target` is a [`RoomId`](crate::model::RoomId) or the name of a
    /// single room. The request is retried until `timeout`, even while the room moves or fails over. The timeout is
    /// capped at one hour.
    ///
    /// # Errors
    /// [`RequestError`] says whether the room has handled the request. If the future is dropped, the outcome is
    /// unknown.
    pub async fn request<T: DeserializeOwned>(
        &self,
        target: impl AsRef<str>,
        request_type: &str,
        data: &(impl Serialize + ?Sized),
        timeout: Duration,
    ) -> Result<T, RequestError> {
        let request = Request::new(target.as_ref(), request_type, data)?;
        read_outcome(self.ask(request, timeout).await?.outcome)
    }

    /// Sends a request like [`request`](Self::request), but never creates a
    /// [named](crate::guide::lasting_rooms#named-rooms) or single room. Returns `None` if the room does not exist. A
    /// sleeping room exists, and is woken.
    ///
    /// # Errors
    /// As for `request`. If the room ends while the request is on its way, the error is [`RequestError::TimedOut`].
    pub async fn request_existing<T: DeserializeOwned>(
        &self,
        target: impl AsRef<str>,
        request_type: &str,
        data: &(impl Serialize + ?Sized),
        timeout: Duration,
    ) -> Result<Option<T>, RequestError> {
        let mut request = Request::new(target.as_ref(), request_type, data)?;
        request.is_for_existing = true;
        let asked = self.ask(request, timeout).await?;
        if asked.found_no_room { Ok(None) } else { read_outcome(asked.outcome).map(Some) }
    }

    async fn ask(&self, request: Request, timeout: Duration) -> Result<Asked, RequestError> {
        if matches!(self.parts.local.phase(), Phase::New | Phase::Stopped) {
            return Err(RequestError::NotHandled("this server is not running: call `start` first".to_owned()));
        }
        self.parts.local.env.calls.dispatcher.ask_for_program(request, timeout).await
    }
}
