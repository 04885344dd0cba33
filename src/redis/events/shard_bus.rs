//! An adapter's subscriptions to sharded [channels](super::channels) on a Redis Cluster, with one
//! connection per master.
//!
//! Scripts fall back to an unsharded channel if the sharded one has no subscriber, so no events are lost while a
//! subscription is missing, for example after a failover.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures_util::future::{select_all, try_join_all};
use redis::{ConnectionInfo, Msg, PushInfo, PushKind, RedisResult, aio::MultiplexedConnection};
use tokio::{
    sync::{mpsc, oneshot},
    time::{sleep, timeout},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use super::inbox::Source;
use crate::{
    redis::{core::Core, keys::ShardName, link::access::Access},
    util::task::{join_all, spawn},
};

type Request = (Vec<ShardName>, oneshot::Sender<()>);

/// Owns the sharded subscriptions. Unsubscribes on drop.
#[derive(Debug)]
pub(in crate::redis) struct ShardBus {
    requests: mpsc::UnboundedSender<Request>,
    access: Arc<Access>,
    _task: AbortOnDropHandle<()>,
}

impl ShardBus {
    pub(in crate::redis) fn start(core: Arc<Core>, access: Arc<Access>) -> Self {
        let (requests, received) = mpsc::unbounded_channel();
        let wanted = BTreeSet::new();
        let masters = BTreeMap::new();
        let listener = Listener { core, access: Arc::clone(&access), wanted, masters, turn: 0 };
        Self { requests, access, _task: AbortOnDropHandle::new(spawn(listener.run(received))) }
    }

    /// Adds subscriptions for `shards`. Waits for the first attempt, since a message on a sharded channel could
    /// otherwise overtake an earlier one on an unsharded channel.
    pub(in crate::redis) async fn add(&self, shards: Vec<ShardName>) {
        let (done, attempted) = oneshot::channel();
        if self.requests.send((shards, done)).is_ok() {
            // After a timeout, the attempt continues in the background.
            let _ = timeout(self.access.attempt, attempted).await;
        }
    }
}

struct Master {
    connection: MultiplexedConnection,
    channels: Vec<String>,
    /// Cancelled when the connection or one of its subscriptions has ended.
    lost: CancellationToken,
}

impl Master {
    /// Fails with `MOVED` unless this Redis node is the master of the channel's slot. `SSUBSCRIBE` cannot check this,
    /// because it also succeeds on a replica. Scripts run on the master, and do not see a replica's subscribers.
    async fn probe(&self, channel: &str) -> RedisResult<()> {
        redis::cmd("EXISTS").arg(channel).exec_async(&mut self.connection.clone()).await
    }

    async fn check(&self) {
        if let Some(channel) = self.channels.first()
            && self.probe(channel).await.is_err()
        {
            self.lost.cancel();
        }
    }

    async fn subscribe(&mut self, channels: Vec<String>) -> RedisResult<()> {
        let subscriptions = channels.iter().map(|channel| {
            let mut connection = self.connection.clone();
            async move { redis::cmd("SSUBSCRIBE").arg(channel).exec_async(&mut connection).await }
        });
        try_join_all(subscriptions).await.inspect_err(|_| self.lost.cancel())?;
        self.channels.extend(channels);
        Ok(())
    }
}

struct Listener {
    core: Arc<Core>,
    access: Arc<Access>,
    wanted: BTreeSet<String>,
    /// Connections keyed by the master's address.
    masters: BTreeMap<String, Master>,
    /// Counts master lookups, to query nodes round-robin.
    turn: usize,
}

impl Listener {
    async fn run(mut self, mut requests: mpsc::UnboundedReceiver<Request>) {
        loop {
            let mut waiting = None;
            tokio::select! {
                Some((shards, done)) = requests.recv() => {
                    self.wanted.extend(shards.iter().map(|shard| self.core.channels.sharded(shard)));
                    waiting = Some(done);
                }
                () = self.any_lost() => {}
                () = sleep(self.core.census().ping_interval()) => {
                    join_all(self.masters.values().map(Master::check)).await;
                }
            }
            if self.masters.extract_if(.., |_, master| master.lost.is_cancelled()).count() > 0 {
                self.core.inbox.lag();
            }
            if let Err(error) = self.subscribe_missing().await {
                tracing::debug!(%error, "not subscribed to all sharded channels yet");
            }
            self.masters.retain(|_, master| !master.channels.is_empty());
            if let Some(done) = waiting {
                // The caller may have timed out.
                let _ = done.send(());
            }
        }
    }

    async fn any_lost(&self) {
        if self.masters.is_empty() {
            return std::future::pending().await;
        }
        select_all(self.masters.values().map(|master| Box::pin(master.lost.cancelled()))).await;
    }

    async fn subscribe_missing(&mut self) -> RedisResult<()> {
        let mut outcome = Ok(());
        for (node, channels) in self.locate_missing().await?.into_values() {
            let subscribed = async { self.master(node).await?.subscribe(channels).await };
            outcome = outcome.and(subscribed.await);
        }
        outcome
    }

    /// Returns the channels that lack a subscription, grouped by master.
    async fn locate_missing(&mut self) -> RedisResult<BTreeMap<String, (ConnectionInfo, Vec<String>)>> {
        let is_missing = |channel: &&String| self.masters.values().all(|master| !master.channels.contains(channel));
        let missing: Vec<String> = self.wanted.iter().filter(is_missing).cloned().collect();
        let mut located = BTreeMap::new();
        if missing.is_empty() {
            return Ok(located);
        }
        let asked = self.access.node(self.turn);
        self.turn += 1;
        let master = self.master(asked.clone()).await?;
        let answers = join_all(missing.iter().map(|channel| master.probe(channel))).await;
        for (channel, answer) in missing.into_iter().zip(answers) {
            let node = answer.map_or_else(|error| self.access.moved_to(&asked, &error), |()| Some(asked.clone()));
            if let Some(node) = node {
                located.entry(node.addr().to_string()).or_insert((node, Vec::new())).1.push(channel);
            }
        }
        Ok(located)
    }

    /// Returns the connection to `node`, opening it if necessary.
    async fn master(&mut self, node: ConnectionInfo) -> RedisResult<&mut Master> {
        let address = node.addr().to_string();
        let master = match self.masters.remove(&address) {
            Some(master) => master,
            None => self.connect(node).await?,
        };
        Ok(self.masters.entry(address).or_insert(master))
    }

    async fn connect(&self, node: ConnectionInfo) -> RedisResult<Master> {
        let lost = CancellationToken::new();
        let core = Arc::clone(&self.core);
        let ended = lost.clone();
        let receive = move |push: PushInfo| {
            // Redis unsubscribes a client when the slot moves to another node.
            if matches!(push.kind, PushKind::Disconnection | PushKind::SUnsubscribe) {
                ended.cancel();
            } else if let Some(message) = Msg::from_push_info(push) {
                core.inbox.receive(Source::Node, message.get_payload_bytes());
            }
            Ok::<(), std::convert::Infallible>(())
        };
        Ok(Master { connection: self.access.open_for_pushes(node, receive).await?, channels: Vec::new(), lost })
    }
}
