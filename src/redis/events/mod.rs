//! An adapter's subscription to the unsharded [channels](self::channels).
//!
//! Events are delivered at most once. If the subscription is lost, the bus resubscribes (on a cluster, at the next
//! node) and notifies subscribers that they may have missed events. Without a cluster, it also resubscribes when
//! requests switch to another server, as after a failover. The bus does not publish events.

pub(super) mod channels;
pub(super) mod inbox;
pub(super) mod shard_bus;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::StreamExt;
use parking_lot::Mutex;
use redis::{
    Msg, RedisError, RedisResult,
    aio::{PubSubSink, PubSubStream},
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::{Instant, sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use self::inbox::Source;
use super::{
    core::Core,
    link::{Link, access::Access, failure::Failure},
};
use crate::{
    adapter::AdapterResult,
    model::Revision,
    util::{backoff::Backoff, task::spawn},
};

/// How long to stay subscribed to the `all` channel after the last local subscriber leaves, so that a returning
/// subscriber can resume.
const ALL_LINGER: Duration = Duration::from_mins(1);
/// Backoff for resubscribing.
const RETRY: Backoff = Backoff { first: Duration::from_millis(50), max: Duration::from_secs(1) };
/// Limit on consecutive attempts to move the subscription to the master. Behind a proxy, the subscription may always
/// appear to be on the wrong server, and would otherwise reconnect forever.
const MOVES_MAX: usize = 30;

/// Prefix of a marker: a message that an adapter publishes to itself to detect when it has caught up.
const MARKER: &str = "here:";
/// Maximum time that a new subscriber waits for previously published events to arrive.
const CATCH_UP: Duration = Duration::from_secs(1);

/// An adapter's subscription to events in Redis. Unsubscribes on drop.
#[derive(Debug)]
pub(super) struct Bus {
    own_channel: String,
    waiting: MarkerWaiters,
    requests_for_all: mpsc::UnboundedSender<oneshot::Sender<()>>,
    _task: AbortOnDropHandle<()>,
}

/// Pending `catch_up` calls, keyed by the marker message that each is waiting for.
type MarkerWaiters = Arc<Mutex<BTreeMap<String, oneshot::Sender<()>>>>;

impl Bus {
    /// Subscribes; returns once the subscription is active.
    pub(super) async fn open(core: Arc<Core>) -> AdapterResult<Self> {
        let own_channel = core.channels.messages.clone();
        let waiting = MarkerWaiters::default();
        let (requests_for_all, requests) = mpsc::unbounded_channel();
        let deadline = Instant::now() + core.options.call_max;
        let mut listener = Listener {
            access: core.link()?.access(),
            reconnections: core.link()?.reconnections(),
            core,
            waiting: Arc::clone(&waiting),
            requests,
            turn: 0,
            needs_check: false,
            moves: 0,
            all_wanted_at: None,
        };
        let subscription = loop {
            match listener.subscribe().await {
                Ok(subscription) => break subscription,
                Err(error) => {
                    let failure = Failure::of_connecting(&error);
                    if failure.is_denied() || Instant::now() + RETRY.first >= deadline {
                        return Err(failure.into_error(false));
                    }
                }
            }
            sleep(RETRY.first).await;
        };
        let task = AbortOnDropHandle::new(spawn(listener.run(subscription)));
        Ok(Self { own_channel, waiting, requests_for_all, _task: task })
    }

    /// Subscribes to the `all` channel. If this call times out, the attempt continues, and local subscribers receive
    /// `Lagged` when it succeeds.
    pub(super) async fn receive_all(&self, link: &Link) {
        let (done, subscribed) = oneshot::channel();
        if self.requests_for_all.send(done).is_ok() {
            let _ = timeout(link.access().attempt, subscribed).await;
        }
    }

    /// Waits until all previously published events have arrived, so that a new subscriber does not receive them. After
    /// a timeout the subscriber may receive older events, which is harmless.
    pub(super) async fn catch_up(&self, link: &Link) {
        let name = format!("{MARKER}{:032x}", rand::random::<u128>());
        let (came, coming) = oneshot::channel();
        self.waiting.lock().insert(name.clone(), came);
        if link.publish(&[&self.own_channel], &name).await.is_ok() {
            // Ignore a timeout: the new subscriber may just receive some older events.
            let _ = timeout(CATCH_UP, coming).await;
        }
        self.waiting.lock().remove(&name);
    }
}

struct Listener {
    core: Arc<Core>,
    access: Arc<Access>,
    reconnections: watch::Receiver<()>,
    waiting: MarkerWaiters,
    requests: mpsc::UnboundedReceiver<oneshot::Sender<()>>,
    /// Counts subscription attempts, to pick nodes round-robin.
    turn: usize,
    /// Whether the subscription and the request connection may be on different servers.
    needs_check: bool,
    /// Consecutive checks that found the subscription on the wrong server.
    moves: usize,
    /// The last time at which a local subscriber needed the `all` channel.
    all_wanted_at: Option<Instant>,
}

struct Subscription {
    sink: PubSubSink,
    stream: PubSubStream,
    /// Whether the subscription includes the `all` channel.
    has_all: bool,
}

impl Listener {
    async fn subscribe(&mut self) -> RedisResult<Subscription> {
        let client = self.access.client(self.turn)?;
        self.turn += 1;
        let (mut sink, stream) = self.access.in_time(client.get_async_pubsub()).await?.split();
        let has_all = self.needs_all();
        let channels = &self.core.channels;
        let mut names = vec![&channels.fleet, &channels.messages, &channels.rooms];
        if has_all {
            names.push(&channels.all);
        }
        self.access.in_time(sink.subscribe(names)).await?;
        Ok(Subscription { sink, stream, has_all })
    }

    async fn run(mut self, mut subscription: Subscription) {
        loop {
            let Err(error) = self.step(&mut subscription).await else { continue };
            tracing::warn!(%error, "the subscription to Redis's events was lost; events may be missed");
            let mut failures = 0;
            subscription = loop {
                self.access.note_trouble();
                match self.subscribe().await {
                    Ok(subscription) => break subscription,
                    Err(error) => tracing::debug!(%error, "no subscription to Redis's events yet"),
                }
                sleep(RETRY.pause(failures)).await;
                failures += 1;
            };
            self.needs_check = !self.access.is_cluster() && self.moves < MOVES_MAX;
            if subscription.has_all {
                self.core.request_all_events().await;
            }
            self.core.inbox.lag();
            tracing::info!("subscribed to Redis's events again");
        }
    }

    /// Handles one message or request, or pings an idle subscription. Fails if the subscription is lost.
    async fn step(&mut self, subscription: &mut Subscription) -> RedisResult<()> {
        let mut request = None;
        tokio::select! {
            message = subscription.stream.next() => {
                let broken = || RedisError::from(std::io::Error::from(std::io::ErrorKind::BrokenPipe));
                self.receive(&message.ok_or_else(broken)?).await;
            }
            Some(done) = self.requests.recv() => {
                self.all_wanted_at = Some(Instant::now());
                request = Some(done);
            }
            Ok(()) = self.reconnections.changed(), if !self.access.is_cluster() => self.check_server().await?,
            () = sleep(self.core.census().ping_interval()) => {
                self.access.in_time(subscription.sink.ping::<redis::Value>()).await?;
                if self.needs_check {
                    self.check_server().await?;
                }
            }
        }
        self.adjust(subscription).await?;
        if let Some(done) = request {
            // The caller may have timed out.
            let _ = done.send(());
        }
        Ok(())
    }

    /// Fails if the subscription is not on the server that handles requests. A demoted master keeps its subscribers,
    /// but delivers no events unless it is replicating.
    async fn check_server(&mut self) -> RedisResult<()> {
        let Ok(link) = self.core.link() else { return Ok(()) };
        let receivers = link.try_query(&redis::Cmd::publish(&self.core.channels.messages, MARKER)).await;
        self.needs_check = receivers.is_none();
        if receivers == Some(redis::Value::Int(0)) {
            self.moves += 1;
            return Err(std::io::Error::other("another server has become the master").into());
        }
        self.moves = 0;
        Ok(())
    }

    fn needs_all(&mut self) -> bool {
        if self.core.inbox.all.hub.has_subscribers() {
            self.all_wanted_at = Some(Instant::now());
        }
        self.all_wanted_at.is_some_and(|time| time.elapsed() < ALL_LINGER)
    }

    /// Subscribes to or unsubscribes from the `all` channel, as needed.
    async fn adjust(&mut self, subscription: &mut Subscription) -> RedisResult<()> {
        let needs_all = self.needs_all();
        let channel = &self.core.channels.all;
        if needs_all && !subscription.has_all {
            self.access.in_time(subscription.sink.subscribe(channel)).await?;
            // Report all events up to now as missed. On Redis, a revision's index is its time in microseconds.
            self.core.inbox.all.lag(Revision { index: self.core.options.clock.wall_ms() * 1_000, ordinal: 0 });
        } else if !needs_all && subscription.has_all {
            self.access.in_time(subscription.sink.unsubscribe(channel)).await?;
        }
        subscription.has_all = needs_all;
        Ok(())
    }

    async fn receive(&self, message: &Msg) {
        let payload = message.get_payload_bytes();
        let channels = &self.core.channels;
        if payload.starts_with(MARKER.as_bytes()) {
            let waiting = std::str::from_utf8(payload).ok().and_then(|name| self.waiting.lock().remove(name));
            if let Some(waiting) = waiting {
                // The waiting call may have timed out.
                let _ = waiting.send(());
            }
        } else if let Some(count) = payload.strip_prefix(b"shards ") {
            // Later events wait, since they may concern a new shard.
            self.core.verify_shard_count(String::from_utf8_lossy(count).parse().unwrap_or_default()).await;
        } else {
            let source = match message.get_channel_name() {
                name if name == channels.all => Source::All,
                name if name == channels.fleet => Source::Fleet,
                _ => Source::Node,
            };
            self.core.inbox.receive(source, payload);
        }
    }
}
