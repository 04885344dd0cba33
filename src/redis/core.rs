//! Calls the Lua scripts in Redis and supplies data that they need from other slots.
//!
//! A shard's script can only access its own hash slot. It may need data from other slots: a server's record, or the
//! server's room count in other shards. The script then changes nothing and reports what is missing. The adapter
//! fetches that data and calls the script again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::AtomicBool,
};

use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{
    batches::Batches,
    data_dir::DataDir,
    data_loss::DataLoss,
    events::{channels::Channels, inbox::Inbox},
    fleet::{census::Census, directory::Directory, server_cache::ServerCache},
    growth::counts::ShardCounts,
    keys::{ShardName, servers_base, shard_base, shard_count_key},
    link::Link,
    options::RedisOptions,
    scripts::{
        self, Script,
        answer::{Answer, Outcome, outcome},
        arguments::{Arguments, arguments, number, time},
        encoded_call::EncodedCall,
    },
    unlisted::Unlisted,
    vacancies::Vacancies,
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    clock::millis,
    health::{Health, ProblemGuard},
    model::{Epoch, RoomId, RoomType, ServerId},
    registry::Rejection,
};

/// Sends a Redis adapter's requests. Subscriptions are handled by [`Bus`](super::events::Bus).
pub(super) struct Core {
    pub(super) options: RedisOptions,
    pub(super) link: Mutex<Option<Link>>,
    batches: Batches,
    pub(super) channels: Channels,
    pub(super) inbox: Inbox,
    pub(super) census: Mutex<Census>,
    pub(super) shard_counts: ShardCounts,
    pub(super) cache: ServerCache,
    pub(super) directory: Directory,
    pub(super) data_loss: DataLoss,
    pub(super) vacancies: Vacancies,
    pub(super) unlisted: Unlisted,
    pub(super) data_dir: Option<DataDir>,
    pub(super) health: Health,
    /// Listed while the last attempt to connect has failed.
    pub(super) waiting: Mutex<Option<ProblemGuard>>,
    /// Cancelled once a server has declared that rooms sleep.
    pub(super) rooms_sleep: CancellationToken,
    pub(super) accepts_no_aof: AtomicBool,
    /// The servers that were registered through this adapter.
    pub(super) own_servers: Mutex<BTreeMap<ServerId, Epoch>>,
    /// The types of named rooms that this adapter's servers can run.
    pub(super) named_types: Mutex<BTreeSet<RoomType>>,
    /// Shards that reported a sleeping room with a due timer.
    pub(super) due_shards: Mutex<BTreeSet<ShardName>>,
    pub(super) sleeping_shards: Mutex<SleepingShards>,
    /// The service that is told of each room's end.
    pub(super) end_service: Mutex<Option<RoomId>>,
}

/// What an adapter knows about the shards whose rooms sleep.
#[derive(Debug, Default)]
pub(super) struct SleepingShards {
    /// The shards that have asked for rules in their reply to a maintenance tick.
    pub(super) asking: BTreeSet<ShardName>,
    /// The shards to which this adapter has declared a rule.
    pub(super) declared: BTreeSet<ShardName>,
}

impl std::fmt::Debug for Core {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Core").field("options", &self.options).finish_non_exhaustive()
    }
}

impl Core {
    pub(super) fn new(options: RedisOptions, data_dir: Option<DataDir>) -> Self {
        Self {
            data_dir,
            health: Health::default(),
            waiting: Mutex::default(),
            channels: Channels::new(&options),
            inbox: Inbox::of_database(options.database()),
            shard_counts: ShardCounts::new(options.shards),
            options: RedisOptions { clock: options.clock.checked(), ..options }.capped(),
            batches: Batches::default(),
            census: Mutex::default(),
            directory: Directory::default(),
            data_loss: DataLoss::default(),
            vacancies: Vacancies::default(),
            unlisted: Unlisted::default(),
            rooms_sleep: CancellationToken::new(),
            accepts_no_aof: AtomicBool::new(false),
            link: Mutex::new(None),
            cache: ServerCache::default(),
            own_servers: Mutex::new(BTreeMap::new()),
            named_types: Mutex::default(),
            due_shards: Mutex::default(),
            sleeping_shards: Mutex::default(),
            end_service: Mutex::default(),
        }
    }

    pub(super) fn link(&self) -> AdapterResult<Link> {
        self.link.lock().clone().ok_or(AdapterError::Disconnected)
    }

    /// The number of shards for each room type. It may grow at any time.
    pub(super) fn shard_count(&self) -> u32 {
        self.shard_counts.current()
    }

    /// Reads the stored count if a higher one is announced, since the announcement may come from another database.
    /// After a failure, the next heartbeat brings the count.
    pub(super) async fn verify_shard_count(&self, announced: u32) {
        if announced > self.shard_count()
            && let Ok(link) = self.link()
            && let Some(stored) = link.try_query(&redis::Cmd::get(shard_count_key(&self.options.prefix))).await
        {
            self.shard_counts.note(redis::from_redis_value(stored).unwrap_or_default());
        }
    }

    pub(super) fn census(&self) -> Census {
        *self.census.lock()
    }

    /// Reads the next element of a script's reply: the number of servers, and the shard counts. Caches them all.
    pub(super) fn note_census(&self, answer: &mut Answer) -> AdapterResult<()> {
        let mut reported = answer.list()?;
        self.census.lock().servers = reported.number()?;
        self.shard_counts.note(reported.number()?);
        self.shard_counts.note_settled(reported.number()?);
        Ok(())
    }

    pub(super) async fn call(
        &self,
        script: &Script,
        base: &str,
        call: &Arguments,
        extra: &[u8],
    ) -> AdapterResult<Outcome> {
        let mut common = arguments!({ "channel": self.channels.all.as_str(), "db": self.inbox.database.as_str() });
        if let Some(now_ms) = self.options.clock.manual_ms() {
            common.insert("now".to_owned(), now_ms.into());
        }
        let encoded = EncodedCall::new(call.iter().chain(&common), extra)
            .map_err(|error| AdapterError::Damaged(format!("the arguments of a script: {error}")))?;
        let link = self.link()?;
        let reply = match call.get("op").and_then(Value::as_str).map(|name| script.operation(name)) {
            Some(operation) if call.contains_key("shard") => self.batches.call(&link, &operation, base, encoded).await,
            operation => link.script(operation.as_deref().unwrap_or(script), base, &encoded.alone()).await,
        };
        outcome(reply.inspect_err(|_| self.census.lock().failures += 1)?)
    }

    /// Calls the script that manages the server records.
    pub(super) async fn servers_call(&self, call: &Arguments) -> AdapterResult<Answer> {
        let mut call = call.clone();
        call.insert("ttl_ms".to_owned(), time(millis(self.options.server_ttl)).into());
        self.call(&scripts::SERVERS, &servers_base(&self.options.prefix), &call, &[]).await?.done("the servers' script")
    }

    async fn shard_step(
        &self,
        script: &Script,
        shard: &ShardName,
        call: &mut Arguments,
        extra: &[u8],
    ) -> AdapterResult<Outcome> {
        call.insert("shard".to_owned(), shard.as_str().into());
        call.insert("room_ttl".to_owned(), number(time(millis(self.options.room_ttl))).into());
        if self.link()?.access().is_cluster() {
            call.insert("cluster".to_owned(), true.into());
        }
        let census = self.census();
        if census.is_large() {
            call.insert("large_fleet".to_owned(), true.into());
            call.insert("caller_node".to_owned(), number(self.options.node_id.0).into());
        }
        if self.sleeping_shards.lock().declared.contains(shard) {
            call.insert("caller_time".to_owned(), self.options.clock.wall_ms().into());
        }
        if let Some(service) = &*self.end_service.lock() {
            call.insert("end_service".to_owned(), service.as_str().into());
        }
        self.call(script, &shard_base(&self.options.prefix, shard), call, extra).await
    }

    /// Calls a script in one shard. The script must not need data from outside the shard.
    pub(super) async fn shard_plain(
        &self,
        script: &Script,
        shard: &ShardName,
        mut call: Arguments,
    ) -> AdapterResult<Answer> {
        self.shard_step(script, shard, &mut call, &[]).await?.done("a shard's script")
    }

    /// Whether any server has ever been registered for this shard.
    async fn is_served(&self, shard: &ShardName) -> AdapterResult<bool> {
        let mut ask = redis::cmd("SISMEMBER");
        ask.arg(format!("{}shards", servers_base(&self.options.prefix))).arg(shard.as_str());
        Ok(self.link()?.query(&ask).await? == redis::Value::Int(1))
    }

    /// Calls a shard's script, adding missing data to `call` and retrying as needed. Returns `None` if no room matches.
    pub(super) async fn shard_call_maybe(
        &self,
        script: &Script,
        shard: &ShardName,
        call: &mut Arguments,
        extra: &[u8],
    ) -> AdapterResult<Option<Answer>> {
        let mut fetched: Vec<String> = Vec::new();
        self.add_estimates(shard, call);
        loop {
            match self.shard_step(script, shard, call, extra).await? {
                Outcome::Done(answer) => return Ok(Some(answer)),
                Outcome::Nothing => return Ok(None),
                // Do not create a shard when a player requests a seat in a room type that no server runs. Players can
                // send any type name, and shards are never deleted. `hold_ms` identifies the call as a seat request.
                Outcome::Stale(_) if call.contains_key("hold_ms") && !self.is_served(shard).await? => return Ok(None),
                Outcome::Stale(server_id) => {
                    let again = fetched.contains(&server_id);
                    self.fetch_copy(shard, call, &server_id, again).await?;
                    fetched.push(server_id);
                }
                Outcome::Counts(server_id, here) => self.add_room_counts(shard, call, &server_id, Some(here)).await?,
            }
        }
    }

    /// Calls a script in one shard, supplying missing data as needed. Fails if the script returns no result.
    pub(super) async fn shard_call(
        &self,
        script: &Script,
        shard: &ShardName,
        mut call: Arguments,
        extra: &[u8],
    ) -> AdapterResult<Answer> {
        let answer = self.shard_call_maybe(script, shard, &mut call, extra).await?;
        answer.ok_or_else(|| AdapterError::Damaged("a shard's script gave no result".to_owned()))
    }

    /// Calls a script in the room's shard. Fails with `RoomUnknown` if the room does not exist.
    pub(super) async fn room_call(
        &self,
        script: &Script,
        room_id: &RoomId,
        call: Arguments,
        extra: &[u8],
    ) -> AdapterResult<Answer> {
        let call = &call;
        let attempt = |shard| async move { self.shard_call(script, &shard, call.clone(), extra).await.map(Some) };
        let answer = self.in_shard_of(room_id, self.likely_shard(room_id), attempt).await?;
        answer.ok_or_else(|| Rejection::RoomUnknown(room_id.clone()).into())
    }

    /// Copies a server's record into a shard whose copy is missing or outdated. Fails if retrying the script would not
    /// help.
    async fn fetch_copy(&self, shard: &ShardName, call: &Arguments, server_id: &str, again: bool) -> AdapterResult<()> {
        let server_id = ServerId::new(server_id)?;
        let unknown = || AdapterError::from(Rejection::ServerUnknown(server_id.clone()));
        let epoch = self.copy_into(shard, &server_id).await?.ok_or_else(unknown)?;
        let is_caller = call.get("caller").and_then(Value::as_str) == Some(server_id.as_str());
        let named = call.get("epoch").and_then(Value::as_str).and_then(|text| text.parse().ok());
        match named {
            Some(named) if is_caller && Epoch(named) != epoch => Err(AdapterError::Fenced { present: epoch }),
            _ if again => Err(unknown()),
            _ => Ok(()),
        }
    }
}

/// Records how long a change of the registry takes.
pub(super) async fn timed<T>(write: impl Future<Output = AdapterResult<T>>) -> AdapterResult<T> {
    let began = Instant::now();
    write.await.inspect(|_| metrics::histogram!("roomraft_commit_seconds").record(began.elapsed()))
}
