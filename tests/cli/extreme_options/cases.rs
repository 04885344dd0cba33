//! Generates a case for each extreme value of each option.

use std::{fmt::Debug, time::Duration};

use roomraft::{
    adapter::{MemoryOptions, SnapshotTerms},
    client::ClientConfig,
    gateway::GatewayConfig,
    prelude::*,
    raft::{RaftTiming, SnapshotLimits},
};

/// Every option of a server and its client, on any backend.
#[derive(Clone)]
pub(super) struct Setup {
    pub(super) manager: ManagerOptions,
    pub(super) gateway: GatewayConfig,
    pub(super) room: RoomConfig,
    pub(super) saving: SaveConfig,
    pub(super) client: ClientConfig,
    pub(super) memory: MemoryOptions,
    pub(super) raft: RaftOptions,
    pub(super) redis: RedisOptions,
    pub(super) tick_rate: u32,
    pub(super) rooms_per_address: usize,
    pub(super) store_quota: u64,
    pub(super) queue: Queue,
}

pub(super) struct Case {
    pub(super) name: String,
    /// A large value must leave the game playable. A small one may make that impossible, as a limit of one byte does.
    pub(super) is_large: bool,
    pub(super) setup: Setup,
}

trait Extremes: Debug + Copy + 'static {
    const SMALL: &[Self];
    const LARGE: &[Self];
}

impl Extremes for Duration {
    const SMALL: &[Self] = &[Self::ZERO, Self::from_nanos(1)];
    const LARGE: &[Self] = &[Self::from_millis(u64::MAX), Self::MAX];
}

macro_rules! numbers {
    ($($number:ty)*) => {$(
        impl Extremes for $number {
            const SMALL: &[Self] = &[0, 1];
            const LARGE: &[Self] = &[Self::MAX];
        }
    )*};
}
numbers!(u32 u64 usize);

fn vary<T: Extremes>(base: &Setup, option: &str, set: impl Fn(&mut Setup, T)) -> Vec<Case> {
    let values = T::SMALL.iter().map(|value| (value, false)).chain(T::LARGE.iter().map(|value| (value, true)));
    let case = |(value, is_large): (&T, bool)| {
        let mut setup = base.clone();
        set(&mut setup, *value);
        Case { name: format!("{option} = {value:?}"), is_large, setup }
    };
    values.map(case).collect()
}

/// Varies the fields before the semicolon. The others must be named too, so that a new field does not compile.
macro_rules! fields {
    ($base:ident, $($part:ident).+: $options:ident { $($field:ident)*; $($other:ident)* }) => {{
        let $options { $($field: _,)* $($other: _,)* } = $base.$($part).+;
        let with = |setup: &mut Setup, change: &dyn Fn(&mut $options)| change(&mut setup.$($part).+);
        let name = |field| format!("{}.{field}", stringify!($options));
        [$(vary($base, &name(stringify!($field)), |setup, value| with(setup, &|options| options.$field = value))),*]
            .into_iter()
            .flatten()
    }};
}

/// Varies the argument of each method of a builder.
macro_rules! methods {
    ($base:ident, $part:ident: $($method:ident)*) => {
        [$(vary($base, concat!(stringify!($part), ".", stringify!($method)), |setup, value| {
            setup.$part = Clone::clone(&setup.$part).$method(value);
        })),*]
        .into_iter()
        .flatten()
    };
}

pub(super) fn of_any_backend(base: &Setup) -> Vec<Case> {
    let manager = fields!(base, manager: ManagerOptions {
        heartbeat_interval flush_interval snapshot_interval migration_timeout capacity release seat_hold;
        server_id server_address server_port enable_failover metadata place router clock
    });
    manager.chain(methods!(base, saving: copy_rate snapshot_interval sleep_after)).chain(expiry(base)).collect()
}

fn expiry(base: &Setup) -> Vec<Case> {
    vary(base, "expire_after", |setup, time| setup.saving = setup.saving.sleep_after(Duration::ZERO).expire_after(time))
}

pub(super) fn of_gateway_and_client(base: &Setup) -> Vec<Case> {
    let gateway = fields!(base, gateway: GatewayConfig {
        message_bytes_max player_data_bytes_max send_queue send_queue_bytes packets_per_second packets_burst
        malformed_max ping_interval connections_max connections_per_address handshake_timeout;
        listen tls trusted_proxies origins duplicate_join_policy redirect
    });
    let room = fields!(base, room: RoomConfig {
        max_players tick_rate reconnect_grace spectators patch_rate flush_interval state_version;
        auto_dispose creators_choose_seats metadata readable_by
    });
    let client = fields!(base, client: ClientConfig {
        connect_timeout call_timeout join_deadline reconnect_deadline hops_max backoff_min backoff_max silence_max
        event_capacity message_bytes_max;
        measure_limit
    });
    (gateway.chain(room).chain(client))
        .chain(methods!(base, queue: capacity team_difference_max seat_hold fill_timeout))
        .chain(vary(base, "players", |setup, count| setup.queue = setup.queue.clone().teams(count, count)))
        .chain(vary(base, "readable_by", |setup, version| setup.room.readable_by = Some(version)))
        .chain(vary(base, "measure_limit", |setup, limit| setup.client.measure_limit = Some(limit)))
        .chain(vary(base, "tick_rate", |setup, rate| setup.tick_rate = rate))
        .chain(vary(base, "rooms_per_address", |setup, limit| setup.rooms_per_address = limit))
        .collect()
}

pub(super) fn of_memory(base: &Setup) -> Vec<Case> {
    fields!(base, memory: MemoryOptions { server_ttl ttl_check_interval; enable_ttl_check snapshots snapshot_transform clock })
        .chain(fields!(base, memory.snapshots: SnapshotTerms { bytes_max ttl; }))
        .collect()
}

pub(super) fn of_raft(base: &Setup) -> Vec<Case> {
    let node = fields!(base, raft.node: RaftConfig {
        lease voters_max voter_silence_max member_silence_max;
        server_id listen advertise peers bootstrap_expect data_dir security timing snapshots machine
    });
    node.chain(fields!(base, raft: RaftOptions { snapshot_ttl call_max; node snapshot_transform clock }))
        .chain(fields!(base, raft.node.timing: RaftTiming { heartbeat election_min election_max install_snapshot request; }))
        .chain(fields!(base, raft.node.snapshots: SnapshotLimits { log_bytes entries_kept room_bytes_max; }))
        .chain(vary(base, "bootstrap_expect", |setup, count| setup.raft.node.bootstrap_expect = Some(count)))
        .chain(vary(base, "store_quota", |setup, bytes| setup.store_quota = bytes))
        .collect()
}

pub(super) fn of_redis(base: &Setup) -> Vec<Case> {
    let redis = fields!(base, redis: RedisOptions {
        server_ttl room_ttl shards call_max;
        urls user password tls prefix snapshots snapshot_transform channel node_id clock
    });
    redis.chain(fields!(base, redis.snapshots: SnapshotTerms { bytes_max ttl; })).collect()
}
