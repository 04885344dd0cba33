//! The services that a server runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::{Mutex, RwLock};
use rand::RngExt;
use tokio::{
    sync::{Notify, Semaphore},
    time::{Instant, timeout},
};

use super::{Handler, ServiceError, ServiceRequest, dropped_fields::DroppedFields};
use crate::{
    calls::answer::Outcome,
    model::RoomId,
    protocol::RequestError,
    registry::{CallContent, ServiceCall},
    util::{log_limit::log_limited, test_mode::NodeRng, threads},
};

/// How many calls of one service run at once on a server.
pub(super) const RUNNING_MAX: u32 = 32;
/// How many dropped fields of a service are logged.
const LOGGED_FIELDS_MAX: usize = 256;
/// How many calls of one service a server keeps in memory if the backend has no backlog.
pub(super) const UNSTORED_MAX: usize = 16_384;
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
    /// Limits the calls that wait in memory because the backend has no backlog.
    pub(super) unstored: Semaphore,
    running: Semaphore,
    /// The release of the game that has defined the service.
    pub(super) release: u64,
    logged_fields: Mutex<BTreeSet<(String, String)>>,
}

impl ServiceTable {
    /// Adds a service, replacing any with the same name.
    pub(crate) fn insert(&self, name: RoomId, handler: Handler, release: u64) {
        let service = Service {
            name: name.clone(),
            handler,
            is_full: AtomicBool::new(false),
            added: Notify::new(),
            succeeded: Notify::new(),
            failed_at: Mutex::default(),
            unstored: Semaphore::new(UNSTORED_MAX),
            running: Semaphore::new(RUNNING_MAX as usize),
            release,
            logged_fields: Mutex::default(),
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
    pub(crate) fn new_call(
        &self,
        sender: &RoomId,
        created_ms: u64,
        content: CallContent,
    ) -> Result<ServiceCall, RequestError> {
        if self.is_full.load(Ordering::Relaxed) {
            return Err(RequestError::NotHandled("the service's backlog is full".to_owned()));
        }
        let id = format!("{:024x}{}", NodeRng.random::<u128>() >> 32, self.release_hash()).into();
        Ok(ServiceCall { id, service: self.name.clone(), sender: sender.clone(), created_ms, content })
    }

    /// Fields that such a call has, and the service ignores, are unknown on purpose.
    pub(super) fn is_of_this_release(&self, call: &ServiceCall) -> bool {
        call.id.ends_with(&self.release_hash())
    }

    /// Ends the ids of the calls that this release makes.
    fn release_hash(&self) -> String {
        format!("{:08x}", crc32fast::hash(&self.release.to_le_bytes()))
    }

    /// Calls the handler once. A panic or a timeout is an error like any other, since a later release may fix it.
    pub(super) async fn attempt(&self, call: &ServiceCall, attempt: u32) -> Result<Outcome, ServiceError> {
        let dropped = Arc::default();
        let result = self.call_handler(ServiceRequest::new(call, attempt).reporting_to(Arc::clone(&dropped))).await;
        self.log_dropped(call, &dropped);
        self.log_attempt(call, attempt, &result);
        result
    }

    /// Returns `None` if the handler would drop fields, whatever it makes of the error of `read`.
    pub(super) async fn attempt_or_leave(
        &self,
        call: &ServiceCall,
        attempt: u32,
    ) -> Option<Result<Outcome, ServiceError>> {
        let dropped = Arc::new(DroppedFields { may_leave: true, ..DroppedFields::default() });
        let result = self.call_handler(ServiceRequest::new(call, attempt).reporting_to(Arc::clone(&dropped))).await;
        if dropped.is_left() {
            return None;
        }
        self.log_attempt(call, attempt, &result);
        Some(result)
    }

    fn log_dropped(&self, call: &ServiceCall, dropped: &DroppedFields) {
        let mut logged = self.logged_fields.lock();
        let request_type = call.request_type();
        for field in dropped.found.lock().iter() {
            if logged.len() < LOGGED_FIELDS_MAX && logged.insert((request_type.to_owned(), field.clone())) {
                tracing::warn!(service = %self.name, request_type, field, "a service drops a field of its requests");
            }
        }
    }

    fn log_attempt(&self, call: &ServiceCall, attempt: u32, result: &Result<Outcome, ServiceError>) {
        let service = &self.name;
        let room = &call.sender;
        let id = &call.id;
        let outcome = match result {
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
    }

    /// Waits for a handler that blocks its thread, so that the call keeps its claim and takes no second thread.
    async fn call_handler(&self, request: ServiceRequest) -> Result<Outcome, ServiceError> {
        let _permit = self.running.acquire().await;
        let service = &self.name;
        let id = request.id().to_owned();
        let called = Box::pin(timeout(ATTEMPT_MAX, self.handler.call(request)));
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
    pub(crate) fn note_refusal(&self, room: &RoomId, error: &RequestError) {
        self.count("refused");
        log_limited!(error, service = %self.name, %room, %error, "a request to a service is refused");
    }

    fn count(&self, outcome: &'static str) {
        metrics::counter!("roomraft_service_calls_total", "service" => self.name.to_string(), "outcome" => outcome)
            .increment(1);
    }
}
