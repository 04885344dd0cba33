//! The unfinished calls of a [`TestRoom`](crate::game::TestRoom)'s services. They outlive its restarts and its end.

use std::{fmt, sync::Arc, time::Duration};

use futures_util::{FutureExt, future::BoxFuture};

use crate::{
    calls::{answer::Outcome, services::retry_pause},
    registry::ServiceCall,
    room::{RoomContext, ServiceError, ServiceRequest},
};

#[derive(Default)]
pub(super) struct TestBacklog(Vec<TestCall>);

struct TestCall {
    call: ServiceCall,
    attempts: u32,
    due: Duration,
    running: Option<BoxFuture<'static, Result<Outcome, ServiceError>>>,
}

impl TestBacklog {
    pub(super) fn add(&mut self, call: &ServiceCall) {
        if self.0.iter().all(|known| known.call.id != call.id) {
            self.0.push(TestCall { call: call.clone(), attempts: 0, due: Duration::ZERO, running: None });
        }
    }

    /// The time until the next failed call is tried again.
    pub(super) fn next_retry_in(&self, now: Duration) -> Option<Duration> {
        self.0.iter().filter_map(|call| call.due.checked_sub(now)).filter(|wait| !wait.is_zero()).min()
    }

    /// Polls the due calls, and removes those that finish. Returns their ids and outcomes.
    pub(super) fn poll(&mut self, ctx: &RoomContext) -> Vec<(Arc<str>, Outcome)> {
        let mut finished = Vec::new();
        self.0.retain_mut(|call| {
            let Some(outcome) = call.poll(ctx) else { return true };
            finished.push((Arc::clone(&call.call.id), outcome));
            false
        });
        finished
    }
}

impl TestCall {
    fn poll(&mut self, ctx: &RoomContext) -> Option<Outcome> {
        let now = ctx.clock().boot();
        if self.running.is_none() && self.due <= now {
            let service = ctx.service(&self.call.service)?;
            self.attempts += 1;
            self.running = Some(service.handler.call(ServiceRequest::new(&self.call, self.attempts)));
        }
        let result = self.running.as_mut()?.now_or_never()?;
        self.running = None;
        self.due = now + retry_pause(self.attempts);
        result.map_or_else(|error| error.outcome(), Some)
    }
}

impl fmt::Debug for TestBacklog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|call| &call.call)).finish()
    }
}
