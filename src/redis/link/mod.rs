//! Sends requests to Redis, each with a deadline, on connections that reconnect by themselves.
//!
//! If no response comes, the request is sent again until the deadline. Queries and scripts may be
//! repeated: scripts recognise a repetition by the ids in their arguments. Events are never sent twice.

pub(super) mod access;
mod announced;
mod cluster;
mod connection;
mod connection_thread;
pub(super) mod failure;
mod greeting;
mod mode;
mod node;
pub(super) mod permissions;
mod replicas;
mod route;
mod router;
mod scan;
mod sentinel;
pub(super) mod settings;

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use redis::{Cmd, RedisResult, Value};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout_at},
};

use self::{
    access::{Access, no_response},
    connection::{Reach, Request, SharedConnection, script_call},
    connection_thread::ConnectionThread,
    failure::{Failure, FailureKind},
    mode::reject_sentinel,
    sentinel::Sentinels,
};
use super::{
    options::RedisOptions,
    scripts::{self, Script},
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    util::{backoff::Backoff, log_limit::log_limited},
};

/// Backoff between attempts.
const RETRY: Backoff = Backoff { first: Duration::from_millis(10), max: Duration::from_millis(250) };
/// If nothing was published for this long, the connection is tested with a ping before the next event.
const TRUSTED: Duration = Duration::from_secs(1);
/// Interval for checking whether the slot of a waiting request is stalled.
const STALL_CHECK: Duration = Duration::from_millis(10);

/// The connections on which an adapter sends requests to Redis. Cheap to clone.
#[derive(Clone)]
pub(super) struct Link {
    inner: Arc<Inner>,
}

struct Inner {
    call_max: Duration,
    access: Arc<Access>,
    calls: SharedConnection,
    /// The connection for publishing events. On a cluster it uses a single node, to keep the events in order.
    publishing: SharedConnection,
    /// When an event was last published successfully.
    published: Mutex<Option<Instant>>,
    thread: ConnectionThread,
}

/// Whether to retry a request whose outcome is unknown.
#[derive(Clone, Copy)]
enum Repeat<'a> {
    Always,
    Never,
    /// Asked before every retry, with whether the outcome is unknown.
    If(&'a (dyn Fn(bool) -> bool + Sync)),
}

impl Link {
    /// Connects to Redis; fails if it does not answer a ping.
    pub(super) async fn open(options: &RedisOptions) -> AdapterResult<Self> {
        let access = Arc::new(Access::new(options)?);
        let thread = ConnectionThread::start()?;
        let calls = SharedConnection::new(Arc::clone(&access), Reach::All, thread.handle());
        if let Some(sentinels) = Sentinels::new(options, &access) {
            sentinels.start(calls.clone(), &thread.handle()).await.map_err(|failure| failure.into_error(false))?;
        }
        let inner = Inner {
            call_max: options.call_max,
            calls,
            publishing: SharedConnection::new(Arc::clone(&access), Reach::OneNode, thread.handle()),
            access,
            published: Mutex::default(),
            thread,
        };
        let link = Self { inner: Arc::new(inner) };
        let pong = link.query(&redis::cmd("PING")).await;
        if matches!(pong, Err(AdapterError::Startup(_))) {
            reject_sentinel(&link.inner.access).await.map_err(|failure| failure.into_error(false))?;
        }
        pong.map(|_| link)
    }

    /// Returns a receiver that is notified each time the request connection is opened, possibly to another server.
    pub(super) fn reconnections(&self) -> watch::Receiver<()> {
        self.inner.calls.reconnections()
    }

    pub(super) fn access(&self) -> Arc<Access> {
        Arc::clone(&self.inner.access)
    }

    /// Runs a script on the node that has the keys beginning with `base`.
    pub(super) async fn script(&self, script: &Script, base: &str, args: &[Vec<u8>]) -> AdapterResult<Value> {
        self.call(&self.inner.calls, Repeat::Always, Request::Script { script, base, args }).await
    }

    /// Whether the slot of `key` is known to take no scripts. Never without a cluster.
    pub(super) fn is_stalled(&self, key: &str) -> bool {
        self.inner.calls.router().is_some_and(|router| router.is_stalled(key))
    }

    /// Whether the master of `key` is known to take only reads. Never without a cluster.
    pub(super) fn is_paused(&self, key: &str) -> bool {
        self.inner.calls.router().is_some_and(|router| router.is_paused(key))
    }

    pub(super) fn has_paused_master(&self) -> bool {
        self.inner.calls.router().is_some_and(|router| router.has_paused_master())
    }

    /// Waits for `work`, but fails with `Unavailable` once the slot of `key` is stalled.
    pub(super) async fn unless_stalled<T>(
        &self,
        key: &str,
        mut work: impl Future<Output = AdapterResult<T>> + Unpin,
    ) -> AdapterResult<T> {
        let Some(router) = self.inner.calls.router() else { return work.await };
        // Start the work even if the slot is stalled, because only a request finds out that it is back.
        loop {
            if let Ok(outcome) = timeout_at(Instant::now() + STALL_CHECK, &mut work).await {
                return outcome;
            }
            if router.is_stalled(key) {
                return Err(AdapterError::Unavailable(format!("the Redis slot of {key} is moving or down")));
            }
        }
    }

    /// Like [`script`](Self::script), but asks before each retry. `may_retry` is told whether the script may have run.
    pub(super) async fn script_while(
        &self,
        script: &Script,
        base: &str,
        args: &[Vec<u8>],
        may_retry: &(dyn Fn(bool) -> bool + Sync),
    ) -> AdapterResult<Value> {
        self.call(&self.inner.calls, Repeat::If(may_retry), Request::Script { script, base, args }).await
    }

    /// Runs a script that writes and returns a number, and waits until the replicas of its master have all writes so far.
    /// Does nothing without a cluster.
    pub(super) async fn replicated(
        &self,
        script: &Script,
        base: &str,
        args: &[Vec<u8>],
        patience: Duration,
    ) -> RedisResult<Option<u64>> {
        let Some(router) = self.inner.calls.router() else { return Ok(None) };
        let call = script_call("EVAL", &script.code, base, args);
        let patience = patience.min(self.inner.access.attempt * 4 / 5);
        replicas::write_and_wait(&router, base, &call, patience).await.map(Some)
    }

    /// The runtime of the connections, which no hook can block.
    pub(super) fn runtime(&self) -> tokio::runtime::Handle {
        self.inner.thread.handle()
    }

    /// Runs an idempotent command, with retries.
    pub(super) async fn query(&self, command: &Cmd) -> AdapterResult<Value> {
        self.call(&self.inner.calls, Repeat::Always, Request::Command(command)).await
    }

    /// Tries a command once. Keeps the connection on failure, since one dead replica can fail a cluster-wide command.
    pub(super) async fn try_query(&self, command: &Cmd) -> Option<Value> {
        let open = self.inner.calls.connection().await.ok()?;
        self.inner.access.in_time(open.connection.send(Request::Command(command))).await.ok()
    }

    /// Publishes `payload` at most once on each channel. Messages stay in order if each call is awaited before the
    /// next.
    pub(super) async fn publish(&self, channels: &[&str], payload: &str) -> AdapterResult<()> {
        let is_cluster = self.inner.access.is_cluster();
        let shared = if is_cluster { &self.inner.publishing } else { &self.inner.calls };
        let trusted = self.inner.published.lock().is_some_and(|last| last.elapsed() < TRUSTED);
        if !trusted {
            self.call(shared, Repeat::Always, Request::Command(&redis::cmd("PING"))).await?;
        }
        let outcome = if is_cluster {
            // Every cluster node, even a replica, forwards published messages to all others.
            let mut commands = redis::pipe();
            for channel in channels {
                commands.publish(channel, payload);
            }
            self.call(shared, Repeat::Never, Request::Pipeline(&commands)).await
        } else {
            let args: Vec<_> = [payload].iter().chain(channels).map(|text| text.as_bytes().to_vec()).collect();
            // Some hosted services reject scripts without keys.
            let request =
                Request::Script { script: &scripts::PUBLISH, base: &self.inner.access.dummy_key, args: &args };
            self.call(shared, Repeat::Never, request).await
        };
        *self.inner.published.lock() = outcome.is_ok().then(Instant::now);
        outcome.map(|_| ())
    }

    async fn call(&self, shared: &SharedConnection, repeat: Repeat<'_>, request: Request<'_>) -> AdapterResult<Value> {
        let deadline = Instant::now() + self.inner.call_max;
        let mut failures = 0;
        let mut unknown = false;
        let mut previous = None;
        loop {
            let failure = match self.attempt(shared, request, deadline).await {
                Ok(value) => return Ok(value),
                // The deadline cut this attempt short, so report the previous, more informative error.
                Err(failure) if failure.kind == FailureKind::Temporary && Instant::now() >= deadline => {
                    previous.unwrap_or(failure)
                }
                Err(failure) => failure,
            };
            self.inner.access.note_trouble();
            unknown |= failure.kind == FailureKind::Lost;
            let hopeless = matches!(failure.kind, FailureKind::Denied(_) | FailureKind::Refused | FailureKind::Broken);
            let forbidden = unknown && matches!(repeat, Repeat::Never);
            if failure.kind == FailureKind::Refused {
                // Log here: lease renewal still works while Redis is full, so the problem could go unnoticed.
                log_limited!(warn, problem = failure.problem(), "Redis has refused a write");
            }
            let pause = RETRY.pause(failures);
            if hopeless || forbidden || Instant::now() + pause >= deadline {
                return Err(failure.into_error(unknown));
            }
            sleep(pause).await;
            if matches!(repeat, Repeat::If(may_retry) if !may_retry(unknown)) {
                return Err(failure.into_error(unknown));
            }
            previous = Some(failure);
            failures += 1;
        }
    }

    async fn attempt(
        &self,
        shared: &SharedConnection,
        request: Request<'_>,
        deadline: Instant,
    ) -> Result<Value, Failure> {
        let present =
            timeout_at(deadline, shared.connection()).await.unwrap_or_else(|_| Err(Failure::no_connection()))?;
        let end = deadline.min(Instant::now() + self.inner.call_max / 2);
        let answer = timeout_at(end, present.connection.clone().send(request)).await;
        answer.unwrap_or_else(|_| Err(no_response())).map_err(|error| {
            let failure = Failure::of(&error);
            if matches!(failure.kind, FailureKind::Lost | FailureKind::Temporary | FailureKind::Denied(_)) {
                shared.discard(&present);
            }
            failure
        })
    }
}
