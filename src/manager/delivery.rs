//! The service that delivers [durable requests](crate::room::requests::durable) to rooms.
//!
//! The call's id is an idempotency key. Its plan is the time at which the target was created, because a later room of
//! the same name would not know that the request was handled. Its result outlasts the target's memory of the request.

use std::time::Duration;

use serde::Deserialize;
use tokio::time::{Instant, timeout, timeout_at};

use super::{
    DistributedRoomManager,
    call_key::{Begun, CallKey},
    hosting::start::Milestone,
};
use crate::{
    adapter::Consistency,
    calls::{
        durable::{AGE_MAX, Envelope, Response, TO_ROOMS, TOO_OLD, client_of},
        receipts::Receipt,
        request::Request,
        waker::{Cause, check_target, lacks_room},
    },
    clock::millis,
    model::{RoomId, RoomPhase, RoomRegistration},
    room::{InvalidRoomType, JoinError, RequestError, ServiceError, ServiceRequest},
    util::crash_point::crash_point,
};

/// Shorter than the time for which a target remembers a request after its receipt. So a server that was paused cannot
/// repeat a request which another one has finished meanwhile.
const ATTEMPT_MAX: Duration = Duration::from_secs(10);
/// How long an attempt may try to start a parked target. All targets share the service's places.
const PARKED_WAIT: Duration = Duration::from_millis(250);

/// What is stored under the key: the target's response, or why the request has failed.
type Verdict = Result<Response, String>;

struct Delivery {
    manager: DistributedRoomManager,
    call: ServiceRequest,
    target: RoomId,
    request: Request,
    deadline: Instant,
}

impl DistributedRoomManager {
    pub(crate) fn deliver_durable_requests(&self) -> Result<(), InvalidRoomType> {
        let manager = self.downgrade();
        self.define_built_in_service(TO_ROOMS, move |call: ServiceRequest| async move {
            let Envelope { to, data } = Envelope::deserialize(call.data()).map_err(ServiceError::permanent)?;
            let target = RoomId::addressed(&to).map_err(ServiceError::permanent)?;
            check_target(&target).map_err(ServiceError::permanent)?;
            let request = Request::new(target.as_str(), call.request_type(), &data).map_err(ServiceError::permanent)?;
            let deadline = Instant::now() + ATTEMPT_MAX;
            let delivery = Delivery { manager: manager.upgrade()?, call, target, request, deadline };
            delivery.attempt().await?.map_err(ServiceError::permanent)
        })
    }
}

impl Delivery {
    /// After an error, the call is attempted again.
    async fn attempt(&self) -> Result<Verdict, ServiceError> {
        let Self { manager, call, target, .. } = self;
        manager.parts.local.require_serving().await?;
        let key = self.key("request");
        let record = self.record().await?;
        // A room without a snapshot ends with its server, and has then handled nothing.
        let saved = record.as_ref().filter(|record| record.snapshot_version.is_some());
        let created_at = match manager.begin_call(&key, saved.map(|record| record.created_at)).await? {
            Begun::Planned(created_at) => created_at,
            Begun::Finished(verdict) => return Ok(verdict),
        };
        if manager.options().clock.wall_ms() >= call.created_ms().saturating_add(millis(AGE_MAX)) {
            return Ok(manager.finish_call(&key, Err(format!("{TOO_OLD}: room {target} has not answered"))).await?);
        }
        // If all servers stop, no answer can come. Otherwise another one repeats the request.
        let stopping = &manager.parts.local.env.calls.caller.stopping;
        let delivered = stopping.run_until_cancelled(self.deliver(record, created_at)).await;
        let verdict =
            delivered.ok_or("this server is stopping")??.map_err(|failure| format!("room {target}: {failure}"));
        crash_point("delivery::answered").await;
        let verdict = manager.finish_call(&key, verdict).await?;
        let receipt = Receipt::of_keyed(client_of(call.id()).to_owned());
        manager.parts.local.env.calls.dispatcher.send_receipts(vec![(target.clone(), receipt)]);
        Ok(verdict)
    }

    async fn deliver(
        &self,
        record: Option<RoomRegistration>,
        created_at: Option<u64>,
    ) -> Result<Verdict, ServiceError> {
        let Self { manager, target, .. } = self;
        if record.as_ref().is_some_and(|record| record.phase() == RoomPhase::Parked) {
            // Without failover, only a message or a join starts it.
            _ = timeout(
                PARKED_WAIT,
                manager.parts.local.env.calls.waker.start(target, Cause::RequestToExisting, false),
            )
            .await;
            return Err(format!("room {target} is parked").into());
        }
        let (present, meant) = if let Some(meant) = created_at {
            (record.map(|record| record.created_at), meant)
        } else {
            let created = timeout_at(self.deadline, self.create()).await;
            let present = match created.map_err(|_| format!("room {target} has not started yet"))?? {
                Ok(present) => present,
                Err(failure) => return Ok(Err(failure)),
            };
            (Some(present), manager.finish_call(&self.key("target"), present).await?)
        };
        if present == Some(meant) { self.ask(meant).await } else { Ok(Err("it has ended".to_owned())) }
    }

    /// Creates the target if it is a missing named or single room, and waits for its first snapshot. Returns the time
    /// of its creation, or why there is no such room.
    async fn create(&self) -> Result<Result<u64, String>, ServiceError> {
        let parts = &self.manager.parts;
        match parts.local.env.calls.waker.start(&self.target, Cause::Request, false).await {
            // The list of servers may not show the type yet.
            Err(error) if lacks_room(&error) && parts.local.types.type_by_name(&self.target).is_none() => {
                return Ok(Err("it has ended, or no server can create it".to_owned()));
            }
            started => started?,
        }
        let record = self.record().await?.ok_or_else(|| format!("room {} has just ended", self.target))?;
        if record.snapshot_version.is_none() {
            match parts.hosting.wait_for_start(&record, Milestone::Saved).await {
                Err(JoinError::Refused { reason, .. }) => return Ok(Err(reason)),
                started => started?,
            }
        }
        Ok(Ok(record.created_at))
    }

    async fn ask(&self, created_at: u64) -> Result<Verdict, ServiceError> {
        let request = self.request.clone().keyed(client_of(self.call.id()).to_owned(), Some(created_at));
        let wait = self.deadline.saturating_duration_since(Instant::now());
        let dispatcher = &self.manager.parts.local.env.calls.dispatcher;
        let asked = dispatcher.ask(request, Some(self.call.sender().clone()), wait, false).await;
        match asked.outcome {
            Ok(answer) => Ok(Ok(Response::Answer(answer))),
            Err(RequestError::Refused(reason)) => Ok(Ok(Response::Refusal(reason))),
            Err(RequestError::TimedOut(failure)) if asked.is_answered => Ok(Err(failure)),
            Err(error @ RequestError::BadAnswer(_)) => Ok(Err(error.to_string())),
            Err(_) if asked.found_no_room => Ok(Err("it has ended".to_owned())),
            Err(RequestError::TimedOut(cause) | RequestError::NotHandled(cause)) => Err(cause.into()),
        }
    }

    /// No key of a web backend has a line break.
    fn key(&self, purpose: &str) -> CallKey {
        CallKey::new(format!("{purpose}\n{}", self.call.id()).as_bytes(), None)
    }

    async fn record(&self) -> Result<Option<RoomRegistration>, ServiceError> {
        Ok(self.manager.adapter().room(&self.target, Consistency::Linearizable).await?)
    }
}
