//! Helpers that append and apply entries directly on a node's storage, without a network.

use std::{ops::Range, path::Path};

use bytes::Bytes;
use futures_util::stream;
use openraft::{
    RaftLogReader, StorageHelper,
    storage::{IOFlushed, RaftLogStorage, RaftStateMachine},
    type_config::TypeConfigExt,
    vote::leader_id_adv::LeaderId,
};
use roomraft::{
    adapter::EventHub,
    internals::{
        Batch, Entry, EntryPayload, IncomingSnapshot, LogId, OutgoingSnapshot, Proposal, Storage, StorageError,
        TypeConfig, Vote,
    },
    model::{
        Epoch, Metadata, NewRoom, NewServer, NodeId, RoomEpoch, RoomId, RoomState, RoomType, RoomTypeSpec, ServerEpoch,
        ServerId,
    },
    registry::{Command, CommandId, Format, Operation, ProposerId, Record},
};

const LEADER: LeaderId<u64, u64> = LeaderId { term: 1, node_id: 7 };
/// The entry that raises the data format.
pub(crate) const RAISED_AT: u64 = 100;
/// The entries that register rarely saved rooms. Those keep old packs in use.
const QUIET_ROOMS: Range<u64> = 3..9;

pub(crate) fn log_id(index: u64) -> LogId {
    LogId { leader_id: LEADER, index }
}

/// Builds the command for log entry `index`. Entry 1 registers a server, entry 2 registers a room, and later entries
/// save snapshots or acquire locks.
fn command(index: u64) -> Command {
    let server_id = ServerId::new("alpha").expect("an id");
    let room_id = RoomId::new("arena-own").expect("an id");
    let operation = match index {
        1 => Operation::RegisterServer(NewServer {
            server_id,
            address: "127.0.0.1".to_owned(),
            port: 4000,
            capacity: 10,
            metadata: Metadata::from_iter([("region", "eu")]),
            room_types: [].into(),
            node_id: NodeId(7),
        }),
        2 => register(room_id),
        RAISED_AT => Operation::RaiseFormat(Format::NEWEST),
        _ if index.is_multiple_of(3) => Operation::SaveSnapshot {
            room: RoomEpoch { room_id, epoch: Epoch(2) },
            version: index,
            bytes: room_bytes(index),
            ttl_ms: 0,
        },
        _ => Operation::AcquireLock { key: format!("lock-{}", index % 5), ttl_ms: 60_000 },
    };
    let proposer = ProposerId { node: 7, incarnation: 1 };
    let id = Some(CommandId { proposer, serial: index, settled_below: index.saturating_sub(4) });
    Command { time_ms: 1_000 + index, id, operation }
}

fn second_operation(index: u64) -> Operation {
    if QUIET_ROOMS.contains(&index) {
        return register(quiet_room(index).room_id);
    }
    if !index.is_multiple_of(4) {
        return Operation::AcquireLock { key: format!("second-{}", index % 3), ttl_ms: 2 };
    }
    // Each room is saved half as often as the one before it.
    let room = quiet_room((QUIET_ROOMS.start + u64::from((index / 4).trailing_zeros())).min(QUIET_ROOMS.end - 1));
    Operation::SaveSnapshot { room, version: index, bytes: room_bytes(index), ttl_ms: 0 }
}

/// Returns the room that the second command of entry `index` registers.
fn quiet_room(index: u64) -> RoomEpoch {
    RoomEpoch { room_id: RoomId::new(format!("arena-{index}")).expect("an id"), epoch: Epoch(2 * index - 2) }
}

fn register(room_id: RoomId) -> Operation {
    let server = ServerEpoch { server_id: ServerId::new("alpha").expect("an id"), epoch: Epoch(1) };
    let spec = RoomTypeSpec { max_players: 8, ..RoomTypeSpec::default() };
    let room = NewRoom::new(RoomType::new("arena").expect("a type"), spec);
    Operation::RegisterRoom { server, room: NewRoom { room_id: Some(room_id), state: RoomState::Live, ..room } }
}

fn batch(index: u64) -> Batch {
    let Command { time_ms, id, operation } = command(index);
    let proposal = Proposal::new(&operation).expect("plain data").by(id.expect("an author"));
    // The server and the room are registered in separate entries, so their epochs are predictable. Later entries hold
    // two commands each.
    let proposals = [proposal, Proposal::new(&second_operation(index)).expect("plain data")];
    Batch::new(&proposals[..if index < 3 { 1 } else { 2 }]).expect("plain data").at(time_ms)
}

/// Returns the content of the room snapshot saved by entry `index`. The snapshot's version is also `index`.
pub(crate) fn room_bytes(index: u64) -> Bytes {
    Bytes::from(format!("state-{index}-").repeat(50))
}

pub(crate) async fn open(folder: &Path) -> Result<Storage, StorageError> {
    test_support::ports::raise_open_file_limit();
    Storage::open(folder, EventHub::default()).await
}

/// Builds the log entry at `index`. Entry 0 carries no command, as in a real cluster.
pub(crate) fn entry(index: u64) -> Entry {
    let payload = if index == 0 { EntryPayload::Blank } else { EntryPayload::Normal(batch(index)) };
    Entry { log_id: log_id(index), payload }
}

/// Appends the entries `from..=to` and waits until they are durable.
pub(crate) async fn append(storage: &Storage, from: u64, to: u64) {
    append_entries(storage, (from..=to).map(entry).collect()).await;
}

pub(crate) async fn append_entries(storage: &Storage, entries: Vec<Entry>) {
    let (callback, durable) = TypeConfig::oneshot();
    let mut log = storage.log();
    log.append(entries, IOFlushed::signal(callback)).await.expect("appended");
    durable.await.expect("told").expect("durable");
}

/// Saves a vote, then appends, commits and applies the entries `from..=to`.
pub(crate) async fn run(storage: &Storage, from: u64, to: u64) {
    storage.log().save_vote(&Vote { leader_id: LEADER, committed: true }).await.expect("saved");
    append(storage, from, to).await;
    commit(storage, from, to).await;
}

/// Commits and applies the entries `from..=to` of the log.
pub(crate) async fn commit(storage: &Storage, from: u64, to: u64) {
    let entries = storage.log().try_get_log_entries(from..=to).await.expect("read");
    let items = entries.into_iter().map(|entry| Ok((entry, None)));
    storage.state_machine().apply(stream::iter(items)).await.expect("applied");
    storage.log().save_committed(Some(log_id(to))).await.expect("saved");
}

/// Runs openraft's startup, which restores the state machine and applies committed entries.
pub(crate) async fn start(storage: &Storage) {
    let (mut log, mut state_machine) = (storage.log(), storage.state_machine());
    StorageHelper::new(&mut log, &mut state_machine).with_id(7).get_initial_state().await.expect("restored");
}

/// Returns all records of the registry in serialized form.
pub(crate) fn image(storage: &Storage) -> Vec<Record> {
    storage.registry().view().records().collect()
}

/// Asserts that every room either has the bytes of its version or is reported as damaged. Returns the reports.
pub(crate) async fn check_rooms(storage: &Storage) -> Vec<String> {
    let (registry, own) = (storage.registry(), RoomId::new("arena-own").expect("an id"));
    for room_id in QUIET_ROOMS.map(|index| quiet_room(index).room_id).chain([own]) {
        let expected = registry.view().snapshot_meta(&room_id).map(|meta| room_bytes(meta.version));
        match registry.load_snapshot(&room_id).await {
            Ok(found) => assert_eq!(found.map(|(_, bytes)| bytes), expected, "{room_id}"),
            Err(error) => assert!(!registry.storage_problems().is_empty(), "unreported: {error}"),
        }
    }
    registry.storage_problems()
}

/// Writes a Raft snapshot of the current state to the node's own disk.
pub(crate) async fn save_snapshot(storage: &Storage) {
    storage.registry().save(storage.registry().state()).await.expect("written");
}

/// Begins a full snapshot of the current state, as for a peer or a backup.
pub(crate) async fn outgoing(storage: &Storage) -> OutgoingSnapshot {
    OutgoingSnapshot::new(storage.registry(), storage.registry().state()).await.expect("begun")
}

pub(crate) async fn read_all(mut snapshot: OutgoingSnapshot) -> Vec<u8> {
    let mut bytes = Vec::new();
    while let Some(chunk) = snapshot.next_chunk().await.expect("read") {
        bytes.extend(chunk);
    }
    assert_eq!(bytes.len() as u64, snapshot.length(), "the announced length");
    bytes
}

/// Receives `bytes` in chunks that end within items.
pub(crate) async fn incoming(storage: &Storage, bytes: &[u8]) -> IncomingSnapshot {
    let mut incoming = IncomingSnapshot::new(storage.registry(), bytes.len() as u64).await.expect("begun");
    for chunk in bytes.chunks(bytes.len().div_ceil(7)) {
        incoming = incoming.write_chunk(Bytes::copy_from_slice(chunk)).await.expect("taken");
    }
    incoming
}

/// Receives and installs a full snapshot.
pub(crate) async fn install(storage: &Storage, bytes: &[u8]) {
    let state = incoming(storage, bytes).await.finish().await.expect("whole");
    storage.state_machine().install_snapshot(&state.meta(), state).await.expect("installed");
}
