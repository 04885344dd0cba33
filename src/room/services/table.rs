//! The services that a server runs.

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::{Mutex, RwLock};
use tokio::{
    sync::{Notify, Semaphore},
    time::{Instant, timeout},
};

use super::{Handler, ServiceError};
use crate::{
    model::RoomId,
    protocol::RequestError,
    registry::{CallContent, ServiceCall},
    room::requests::Outcome,
    util::{log_limit::log_limited, threads},
};

/// How many calls of one service run at once on a server.
pub(super) const RUNNING_MAX: usize = 32;
const ATTEMPT_MAX: Duration = Duration::from_secs(30);
const BLOCKED_AFTER: Duration = ATTEMPT_MAX.saturating_add(Duration::from_secs(2));

/// Services by their names. Clones share one table, which rooms find among their shared values.
#[derive(Debug, Clone, Default)]
pub(crate) struct ServiceTable(Arc<RwLock<BTreeMap<RoomId, Arc<Service>>>>);

#[derive(Debug)]
pub(crate) struct Service {
    pub(super) name: RoomId,
    pub(crate) handler: Handler,
    /// Whether the backlog was full at the last look.
    pub(super) is_full: AtomicBool,
    /// Notified when this server has added a call.
    pub(super) added: Notify,
    pub(super) succeeded: Notify,
    /// When a call last timed out, or failed again.
    pub(super) failed_at: Mutex<Option<Instant>>,
    running: Semaphore,
}

impl ServiceTable {
    /// Adds a service, replacing any with the same name.
    pub(crate) fn insert(&self, name: RoomId, handler: Handler) {
        let service = Service {
            name: name.clone(),
            handler,
            is_full: AtomicBool::new(false),
            added: Notify::new(),
            succeeded: Notify::new(),
            failed_at: Mutex::default(),
            running: Semaphore::new(RUNNING_MAX),
        };
        self.0.write().insert(name, Arc::new(service));
    }

    pub(crate) fn service(&self, name: &RoomId) -> Option<Arc<Service>> {
        self.0.read().get(name).cloned()
    }

    pub(super) fn all(&self) -> Vec<Arc<Service>> {
        self.0.read().values().cloned().collect()
    }
}

impl Service {
    /// Fails if the service's backlog is full.
    pub(in crate::room) fn new_call(
        &self,
        sender: &RoomId,
        created_ms: u64,
        content: CallContent,
    ) -> Result<ServiceCall, RequestError> {
        if self.is_full.load(Ordering::Relaxed) {
            return Err(RequestError::NotHandled("the service's backlog is full".to_owned()));
        }
        let id = format!("{:032x}", rand::random::<u128>()).into();
        Ok(ServiceCall { id, service: self.name.clone(), sender: sender.clone(), created_ms, content })
    }

    /// Calls the handler once. A panic or a timeout is an error like any other, since a later release may fix it.
    pub(super) async fn attempt(&self, call: &ServiceCall, attempt: u32) -> Result<Outcome, ServiceError> {
        let _permit = self.running.acquire().await;
        let result = self.call_handler(call, attempt).await;
        let (service, room, id) = (&self.name, &call.sender, &call.id);
        let outcome = match &result {
            Ok(_) => {
                self.succeeded.notify_waiters();
                "done"
            }
            Err(ServiceError { text: error, is_permanent: true }) => {
                log_limited!(error, %service, %room, %id, error, "a request to a service has failed for good");
                "failed"
            }
            Err(ServiceError { text: error, .. }) => {
                log_limited!(warn, %service, %room, %id, attempt, error, "a service has failed: it is called again");
                if attempt > 1 {
                    self.note_failure();
                }
                "retried"
            }
        };
        self.count(outcome);
        result
    }

    /// Waits for a handler that blocks its thread, so that the call keeps its claim and takes no second thread.
    async fn call_handler(&self, call: &ServiceCall, attempt: u32) -> Result<Outcome, ServiceError> {
        let (service, id) = (&self.name, &call.id);
        let called = Box::pin(timeout(ATTEMPT_MAX, self.handler.call(call, attempt)));
        // Rust prints the thread's name after a panic or a stack overflow.
        let mut called = pin!(threads::isolated(format!("service {service}, request {id}"), called));
        let output = loop {
            if let Ok(output) = timeout(BLOCKED_AFTER, &mut called).await {
                break output?.ok_or("it has panicked")?;
            }
            self.note_failure();
            log_limited!(error, %service, %id, "a service blocks its thread, and cannot be cancelled");
        };
        output
            .inspect_err(|_| self.note_failure())
            .map_err(|_| format!("it has not finished within {ATTEMPT_MAX:?}"))?
    }

    fn note_failure(&self) {
        *self.failed_at.lock() = Some(Instant::now());
    }

    /// Logs a refusal, because no closure may be left to report it.
    pub(in crate::room) fn note_refusal(&self, room: &RoomId, error: &RequestError) {
        self.count("refused");
        log_limited!(error, service = %self.name, %room, %error, "a request to a service is refused");
    }

    pub(super) fn count(&self, outcome: &'static str) {
        metrics::counter!("roomraft_service_calls_total", "service" => self.name.to_string(), "outcome" => outcome)
            .increment(1);
    }
}
