//! Runs the same steps on the memory backend and on Redis, and compares the results.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::future::try_join_all;
use roomraft::{
    adapter::{Consistency, DistributedAdapter, EventFilter, EventItem, EventStream, MemoryAdapter, MemoryOptions},
    clock::Clock,
    internals::{IdSearch, RoomFilter, internal_registry},
    model::{
        DistributedEvent, EventKind, EventPayload, Metadata, RoomQuery, RoomRegistration, ServerRegistration,
        ServerStatus,
    },
    redis::{RedisAdapter, RedisOptions},
};

use super::{
    index::Index,
    lossy::LossyProxy,
    side::{Side, room_type, server_id},
    steps::{SERVERS, START_MS, Step, TYPES},
};

/// The length of a server's lease.
const TTL: Duration = Duration::from_secs(10);
/// The maximum time that the clock advances between two heartbeats, except in [`Both::leap`].
const RENEWAL_MS: u64 = 4000;
/// Time after the last heartbeat by which a server has expired and its rooms are parked. Once a wait has lasted this
/// long, the clock advances in larger steps of [`LEAP_MS`].
const SETTLED_MS: u64 = 44_000;
const LEAP_MS: u64 = 600_000;
/// The kind of the event that marks the end of a sequence.
const END: &str = "the end";

pub struct Both {
    clock: Clock,
    memory: MemoryAdapter,
    /// A Redis adapter whose heartbeats grant leases longer than [`LEAP_MS`].
    long_leases: RedisAdapter,
    sides: [Side; 2],
    events: [EventStream; 2],
    index: Index,
    /// An optional proxy that drops Redis replies. With a proxy, events are not compared, because retries may duplicate
    /// them.
    proxy: Option<LossyProxy>,
}

impl Both {
    /// Starts both backends. The Redis adapters connect through `proxy`, if it is set.
    pub async fn start(url: &str, proxy: Option<LossyProxy>) -> Self {
        let clock = Clock::manual(START_MS);
        let options = MemoryOptions {
            server_ttl: TTL,
            enable_ttl_check: false,
            snapshots: RedisOptions::new([url]).snapshots,
            clock: clock.clone(),
            ..MemoryOptions::default()
        };
        let memory = MemoryAdapter::new(options);
        let siblings = [memory.sibling(), memory.sibling()];
        let memories = siblings.into_iter().map(|handle| Arc::new(handle) as Arc<dyn DistributedAdapter>).collect();
        let prefix = format!("test-{:016x}:", rand::random::<u64>());
        let index = Index::new(url, prefix.clone());
        let long_leases = RedisAdapter::new(RedisOptions {
            prefix: prefix.clone(),
            clock: clock.clone(),
            server_ttl: Duration::from_millis(2 * LEAP_MS),
            ..RedisOptions::new([url])
        });
        let url = proxy.as_ref().map_or(url, |proxy| &proxy.url);
        let redis = || {
            let (prefix, clock) = (prefix.clone(), clock.clone());
            let options = RedisOptions { prefix, clock, server_ttl: TTL, ..RedisOptions::new([url]) };
            Arc::new(RedisAdapter::new(options)) as Arc<dyn DistributedAdapter>
        };
        let sides = [Side::new(memories), Side::new(vec![redis(), redis()])];
        memory.connect().await.unwrap();
        for handle in sides.iter().flat_map(|side| &side.handles) {
            handle.connect().await.unwrap();
        }
        let events = [
            sides[0].handles[0].subscribe(EventFilter::All, None).await.unwrap(),
            sides[1].handles[0].subscribe(EventFilter::All, None).await.unwrap(),
        ];
        Self { clock, memory, long_leases, sides, events, index, proxy }
    }

    pub async fn stop(&self) {
        for handle in self.sides.iter().flat_map(|side| &side.handles) {
            handle.disconnect().await.unwrap();
        }
        self.long_leases.disconnect().await.unwrap();
        self.memory.disconnect().await.unwrap();
    }

    /// Runs the steps on both backends. Returns the first difference as the error.
    pub async fn run(&mut self, steps: &[Step]) -> Result<(), String> {
        for (number, step) in steps.iter().enumerate() {
            let mut seen = Vec::new();
            // Rooms of different shards are ordered by time, so advance the clock at every step.
            let (ms, alive) = if let Step::Wait { ms, alive } = step { (*ms, *alive) } else { (1, 0) };
            self.wait(ms, alive).await?;
            if let Step::SpoilIndex { room_type, by_earlier_release } = *step {
                self.index.spoil(room_type, by_earlier_release);
            }
            for side in &mut self.sides {
                seen.push(side.run(step).await);
            }
            if seen[0] != seen[1] {
                return Err(format!(
                    "step {number}, {step:?}, gave\n{:?}\nin the registry and\n{:?}",
                    seen[0], seen[1]
                ));
            }
            let (expected, _) = state(&mut self.sides[0]).await;
            let (found, open_rooms) = state(&mut self.sides[1]).await;
            if expected != found {
                return Err(format!("after step {number}, {step:?}:\n{}", difference(&expected, &found)));
            }
            let checked = self.index.check(&open_rooms);
            checked.map_err(|problem| format!("after step {number}, {step:?}, the index has {problem}"))?;
        }
        if self.proxy.is_none() { self.compare_events().await } else { Ok(()) }
    }

    async fn wait(&mut self, ms: u64, alive: u8) -> Result<(), String> {
        let mut left = ms;
        while left > 0 {
            let elapsed = left.min(if ms - left < SETTLED_MS { RENEWAL_MS } else { LEAP_MS });
            left -= elapsed;
            if elapsed > RENEWAL_MS {
                self.leap(elapsed).await;
            } else {
                self.clock.advance(Duration::from_millis(elapsed));
            }
            self.memory.expire();
            // Listing the servers triggers the expiry of everything that is overdue in Redis.
            self.sides[1].handles[0].servers(Consistency::Linearizable).await.unwrap();
            for number in (0..SERVERS).filter(|number| alive & (1 << number) != 0) {
                let mut seen = Vec::new();
                for side in &mut self.sides {
                    seen.push(side.run(&Step::Heartbeat { server: number, stale: false }).await);
                }
                if seen[0] != seen[1] {
                    return Err(format!("a heartbeat of server {number}: {:?} {:?}", seen[0], seen[1]));
                }
            }
            // If no server sends heartbeats, skip the rest of the wait in one step.
            if alive.is_multiple_of(8) {
                self.clock.advance(Duration::from_millis(std::mem::take(&mut left)));
                self.memory.expire();
                self.sides[1].handles[0].servers(Consistency::Linearizable).await.unwrap();
            }
        }
        Ok(())
    }

    /// Advances the clock by more than a lease, without expiring any server.
    async fn leap(&self, ms: u64) {
        self.long_leases.connect().await.unwrap();
        // Ignore errors, because heartbeats of unregistered servers are expected to fail. The caller sends more
        // heartbeats afterwards and compares the results of both backends.
        for number in 0..SERVERS {
            let _ = self.long_leases.heartbeat(&self.sides[1].server(number, false)).await;
        }
        self.clock.advance(Duration::from_millis(ms));
        // In memory, a lease can be renewed until `expire` is called.
        for number in 0..SERVERS {
            let _ = self.memory.heartbeat(&self.sides[0].server(number, false)).await;
        }
    }

    async fn compare_events(&mut self) -> Result<(), String> {
        let mut histories = Vec::new();
        for (side, events) in self.sides.iter().zip(&mut self.events) {
            let end = DistributedEvent {
                kind: EventKind::Custom(END.to_owned()),
                server_id: None,
                room_id: None,
                payload: EventPayload::None,
                timestamp: 0,
                revision: None,
            };
            side.handles[0].publish(end).await.unwrap();
            histories.push(histories_of(side, events).await);
        }
        if histories[0] == histories[1] {
            return Ok(());
        }
        Err(format!("events in the registry:\n{:#?}\nand in Redis:\n{:#?}", histories[0], histories[1]))
    }
}

/// Formats the lines that differ between the registry's output and Redis's.
fn difference(registry: &str, redis: &str) -> String {
    let of = |name: &'static str, text: &str, other: &str| {
        let other: Vec<String> = other.lines().map(str::to_owned).collect();
        let lines = text.lines().filter(|line| !other.iter().any(|known| known == line)).map(str::to_owned);
        lines.map(|line| format!("{name}: {line}")).collect::<Vec<_>>()
    };
    [of("registry", registry, redis), of("redis", redis, registry)].concat().join("\n")
}

/// Returns a text dump of all readable state, and the list of open rooms. The reads run concurrently to save round
/// trips to Redis.
async fn state(side: &mut Side) -> (String, Vec<RoomRegistration>) {
    let (handle, fresh) = (Arc::clone(&side.handles[1]), Consistency::Linearizable);
    let server_ids: Vec<_> = (0..SERVERS).map(server_id).collect();
    let room_types: Vec<_> = (0..TYPES).map(room_type).collect();
    let public = RoomQuery { is_private: Some(false), ..RoomQuery::default() };
    let of_kind = RoomQuery { metadata: [("kind", 1)].into_iter().collect::<Metadata>(), ..RoomQuery::default() };
    let (servers, offered, owned, open, (rooms, snapshots), public, of_kind, asleep, totals) = tokio::try_join!(
        try_join_all(server_ids.iter().map(|id| handle.server(id))),
        try_join_all(server_ids.iter().map(|id| handle.offered_rooms(id, fresh))),
        try_join_all(server_ids.iter().map(|id| handle.rooms_by_server(id))),
        try_join_all(room_types.iter().map(|room_type| handle.find_available_room(room_type))),
        async {
            let rooms = handle.rooms(&RoomQuery::default(), fresh).await?;
            let snapshots = try_join_all(rooms.iter().map(|room| handle.load_snapshot(&room.room_id))).await?;
            Ok((rooms, snapshots))
        },
        handle.rooms(&public, fresh),
        handle.rooms(&of_kind, fresh),
        internal_registry(&*handle).unwrap().sleeping_room_count(),
        handle.totals(&server_ids[0]),
    )
    .unwrap();
    let online = || servers.iter().flatten().filter(|server| server.status == ServerStatus::Online);
    let is_open = |room: &&RoomRegistration| {
        room.has_space() && !room.is_locked && online().any(|server| Some(&server.server_id) == room.server_id.as_ref())
    };
    let open_rooms = rooms.iter().filter(is_open).cloned().collect();
    let mut lines = vec![format!("{} listed, {} of kind 1, {asleep} asleep, {totals:?}", public.len(), of_kind.len())];
    for (number, server) in servers.into_iter().enumerate() {
        let server = server.map(|server| ServerRegistration {
            last_heartbeat: 0,
            epoch: roomraft::model::Epoch((server.epoch == side.server(number, false).epoch).into()),
            node_id: roomraft::model::NodeId(0),
            ..server
        });
        lines.push(format!("{server:?}"));
        lines.extend(offered[number].iter().map(|room| format!("offered: {}", side.note(room))));
        lines.extend(owned[number].iter().map(|room| format!("owned: {}", side.note(room))));
    }
    for (room, snapshot) in rooms.iter().zip(snapshots) {
        lines.push(side.note(room));
        lines.push(side.probation(room).await);
        lines.push(format!("saved: {:?}", snapshot.map(|snapshot| snapshot.state)));
        let details =
            internal_registry(&*side.handles[1]).unwrap().room_details(&room.room_id, Consistency::Linearizable);
        lines.push(format!("unused: {:?}", details.await.unwrap().map(|details| details.is_unused)));
    }
    lines.extend(open.into_iter().map(|room| format!("open: {:?}", room.map(|room| side.note(&room)))));
    lines.extend(survey(side).await);
    lines.extend(lists(side).await);
    (lines.join("\n"), open_rooms)
}

/// Names the rooms of each list that has an index of its own.
async fn lists(side: &Side) -> Vec<String> {
    let space = RoomQuery { has_space: Some(true), ..RoomQuery::default() };
    let (all, any) = (RoomQuery::default, RoomFilter::default);
    let lists = [
        (RoomQuery { not_locked: Some(true), ..space.clone() }, any()),
        (RoomQuery { offset: Some(1), limit: Some(2), ..space.clone() }, any()),
        (space, any()),
        (all(), RoomFilter { has_failed: Some(true), ..any() }),
        (all(), RoomFilter { is_asleep: Some(false), ..any() }),
        (all(), RoomFilter { search: Some(IdSearch::new("CHOSEN", [].into())), ..any() }),
    ];
    let registry = internal_registry(&*side.handles[1]).unwrap();
    let found = try_join_all(lists.iter().map(|(query, filter)| registry.filtered_rooms(query, filter))).await.unwrap();
    let lines = found.iter().enumerate().map(|(number, rooms)| {
        let ids: Vec<_> = rooms.iter().map(|room| side.plain(room.room_id.as_str())).collect();
        format!("list {number}: {ids:?}")
    });
    lines.collect()
}

/// Describes the rooms without an owner. Leaves out the names of failed and sleeping rooms, whose order differs.
async fn survey(side: &Side) -> Vec<String> {
    let surveys = internal_registry(&*side.handles[1]).unwrap().survey().await.unwrap();
    let lines = surveys.into_iter().map(|survey| {
        let counts = [&survey.failed, &survey.asleep].map(|group| (group.count, group.named.len()));
        let failure = (survey.failed.count == 1).then_some(survey.failure);
        let waiting = [survey.orphaned, survey.parked, survey.due];
        side.plain(&format!("survey of {}: {counts:?} {failure:?} {waiting:?}", survey.room_type))
    });
    lines.collect()
}

/// Collects the events of each room and server, in order.
async fn histories_of(side: &Side, events: &mut EventStream) -> BTreeMap<String, Vec<String>> {
    let mut histories: BTreeMap<String, Vec<String>> = BTreeMap::new();
    loop {
        let next = tokio::time::timeout(Duration::from_secs(20), events.next()).await.unwrap();
        let Some(EventItem::Event(event)) = next else { panic!("the subscription gave {next:?}") };
        if event.kind.name() == END {
            return histories;
        }
        let about = event.room_id.as_ref().map_or_else(|| format!("{:?}", event.server_id), ToString::to_string);
        let told = format!("{} by {:?}: {:?}", event.kind.name(), event.server_id, event.payload);
        histories.entry(side.plain(&about)).or_default().push(side.plain(&told));
    }
}
