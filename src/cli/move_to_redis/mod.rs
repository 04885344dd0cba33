//! `roomraft move-to-redis`: copies the rooms of a drained Raft cluster to Redis.
//!
//! The rooms are read from a backup, so the command never becomes a member of the cluster and cannot change it.

mod report;

use std::{collections::BTreeSet, fmt::Display, fs::File, path::PathBuf, time::Duration};

use clap::Args;
use futures_util::{StreamExt, stream};
use tokio::sync::mpsc;

use self::report::Report;
use super::{
    Failure,
    backup::{Source, is_stream},
    output,
    query::ChangeRequest,
};
use crate::{
    adapter::{
        AdapterError, Consistency, DistributedAdapter, Inventory, MemoryAdapter, ROOMS_IN_FLIGHT, RawSnapshot, Transfer,
    },
    clock::Clock,
    manager::operators::BAN_PREFIX,
    model::{NodeId, RoomRegistration},
    node::config::RedisArguments,
    raft::{send_backup_snapshots, verify_open_backup},
    redis::{RedisAdapter, RedisOptions, registry_exists},
    registry::Registry,
    util::{crash_point, gather::Gather},
};

/// The server id under which this command registers in Redis. All runs use the same server and node ids, so a new run
/// fences an earlier one without waiting for the old lease to expire.
const CARRIER_SERVER: &str = "roomraft-move-to-redis";
const CARRIER_NODE: NodeId = NodeId(1);

/// Copy the rooms of a drained Raft cluster to Redis; safe to repeat
///
/// Run `roomraft drain` on every server first. Rooms keep their ids, state and metadata, and players join them again by
/// id. The Raft cluster is not changed, and no saved room in Redis is overwritten.
#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// Only show what would be copied and any conflicts
    #[arg(long)]
    dry_run: bool,
    /// Read a backup of the drained cluster instead of asking the node at --ops
    #[arg(long, value_name = "FILE")]
    input: Option<PathBuf>,
    #[command(flatten)]
    request: ChangeRequest,
    #[command(flatten)]
    redis: RedisArguments,
}

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let _crash_points = crash_point::arm();
    let (options, warnings) = arguments.redis.options().map_err(|error| Failure::Configuration(error.to_string()))?;
    output::warnings(&warnings);
    let options = RedisOptions { node_id: CARRIER_NODE, ..options };
    let backup = open_backup(arguments)?;
    let verified = verify_open_backup(&backup).map_err(unreadable)?;
    output::warnings(verified.warning().as_slice());
    let source = Inventory::of_registry(&verified.registry);
    if !arguments.dry_run {
        require_drained(&source)?;
    }
    let report = super::runtime()?.block_on(copy(backup, &verified.registry, &source, &options, arguments.dry_run))?;
    report.print(arguments.request.query.json);
    // In this order, a dry run that ends with "not drained" has found nothing else.
    report.conclude()?;
    require_drained(&source)
}

fn open_backup(arguments: &Arguments) -> Result<File, Failure> {
    let source = match &arguments.input {
        None => Source::download(&arguments.request, false)?,
        Some(path) if is_stream(path) => Source::open(path)?,
        Some(path) => {
            return File::open(path)
                .map_err(|error| Failure::Fault(format!("--input: cannot open {} ({error})", path.display())));
        }
    };
    // Use an unnamed file, so that no player data stays on disk if the command is killed.
    source.spool(tempfile::tempfile)
}

fn require_drained(source: &Inventory) -> Result<(), Failure> {
    let Some(names) = source.undrained_servers() else { return Ok(()) };
    Err(Failure::Fault(format!(
        "the Raft cluster is not drained, so rooms could run on both backends: first run `roomraft drain` on {names}"
    )))
}

async fn copy(
    backup: File,
    registry: &Registry,
    source: &Inventory,
    options: &RedisOptions,
    dry_run: bool,
) -> Result<Report, Failure> {
    let target = connect(options, dry_run).await.map_err(redis_failure)?;
    warn_of_unserved_types(&*target, &source.rooms, options).await.map_err(redis_failure)?;
    let (sender, mut snapshots) = mpsc::channel(ROOMS_IN_FLIGHT);
    let reader = tokio::task::spawn_blocking(move || send_backup_snapshots(&backup, &sender));
    let saved = stream::poll_fn(move |context| snapshots.poll_recv(context)).map(|(room_id, bytes)| {
        let saved = RawSnapshot::decode(&room_id, &bytes)
            .map(|(snapshot, _)| (snapshot, registry.room_details(&room_id).cloned()));
        (room_id, saved)
    });
    let carrier_id = (!dry_run).then_some(CARRIER_SERVER);
    let transfer = Transfer { source, target: &*target, carrier_id, bytes_max: options.snapshots.bytes_max };
    let mut report = Report::new(source.rooms.len(), dry_run);
    let copied = transfer.run(saved.boxed(), &mut |room_id, fate| report.add(room_id, fate)).await;
    let copied = if copied.is_ok() && !dry_run { copy_bans(registry, &*target).await } else { copied };
    // It has the copied keys deleted when their time is over.
    let disconnected = target.disconnect().await;
    copied.and(disconnected).map_err(|error| interrupted(&error))?;
    reader.await.map_err(unreadable)?.map_err(unreadable)?;
    Ok(report)
}

/// A ban that Redis has already stays as it is.
async fn copy_bans(registry: &Registry, target: &dyn DistributedAdapter) -> Result<(), AdapterError> {
    let now_ms = Clock::default().wall_ms();
    for (key, ban) in registry.locks_under(BAN_PREFIX).filter(|(_, ban)| ban.deadline_ms > now_ms) {
        target.acquire_lock(key, Duration::from_millis(ban.deadline_ms - now_ms)).await?;
    }
    Ok(())
}

async fn connect(options: &RedisOptions, dry_run: bool) -> Result<Box<dyn DistributedAdapter>, AdapterError> {
    // If Redis has no registry yet, a dry run uses an in-memory adapter instead. Connecting the Redis adapter would
    // create the registry and set the shard count.
    let target: Box<dyn DistributedAdapter> = if dry_run && !registry_exists(options).await? {
        Box::new(MemoryAdapter::default())
    } else {
        Box::new(RedisAdapter::new(options.clone()))
    };
    target.connect().await?;
    Ok(target)
}

/// Warns about room types that no server on Redis serves. A mistyped prefix or database would otherwise go unnoticed.
async fn warn_of_unserved_types(
    target: &dyn DistributedAdapter,
    rooms: &[RoomRegistration],
    options: &RedisOptions,
) -> Result<(), AdapterError> {
    let servers = target.servers(Consistency::Linearizable).await?;
    let unserved =
        rooms.iter().filter(|room| !servers.iter().any(|server| server.room_types.contains_key(&room.room_type)));
    let types: BTreeSet<_> = unserved.map(|room| room.room_type.defined()).gather();
    let prefix = &options.prefix;
    for room_type in types {
        output::error(&format!(
            "warning: no server on this Redis with the prefix {prefix:?} serves the room type {room_type} yet: its rooms are \
             kept parked"
        ));
    }
    Ok(())
}

fn unreadable(error: impl Display) -> Failure {
    Failure::Fault(format!("cannot read the backup: {error}"))
}

fn redis_failure(error: impl Display) -> Failure {
    Failure::Fault(format!("Redis: {error}"))
}

fn interrupted(error: &AdapterError) -> Failure {
    Failure::Fault(match error {
        AdapterError::Fenced { .. } => {
            "another run has taken over, or this one stalled: run it again to check".to_owned()
        }
        error => format!("Redis: {error}. Rooms that were copied stay there: run it again to continue"),
    })
}
