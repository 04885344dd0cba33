//! Recovers one node as a single-node cluster after a majority is permanently lost.
//!
//! The node keeps its whole log, including entries that may not have been committed. A call with an unknown outcome may
//! therefore take effect.
//!
//! Recovery replaces the log with a Raft snapshot in which this node is the only member. The lost nodes may have issued
//! further lock tokens, epochs and room numbers, so recovery advances these counters. Only a snapshot can do that;
//! there is no command for it.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
};

use futures_util::stream;
use openraft::{
    Membership, RaftLogReader,
    storage::{RaftLogStorage, RaftStateMachine},
};
use serde::Serialize;

use super::{Contents, RecoveryError};
use crate::{
    adapter::EventHub,
    clock::Clock,
    model::RoomId,
    quic::ClusterId,
    raft::{
        storage::{
            Storage,
            binding::{Binding, RecordFile},
            error::StorageError,
        },
        types::{EntryPayload, LogId, Member, NodeNumber, SnapshotMeta, StoredMembership},
    },
    registry::Registry,
    util::{gather::Gather, threads},
};

/// The cluster state that can be recovered from one node's data directory.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RecoveryReport {
    #[serde(flatten)]
    pub(crate) contents: Contents,
    /// The term of the last log entry. Logs are compared by term, then leader, then index.
    pub(crate) last_term: u64,
    pub(crate) last_index: u64,
    /// The members that recovery removes, as `SERVER at ADDRESS`.
    pub(crate) given_up: Vec<String>,
    pub(crate) last_leader: u64,
    /// The rooms whose saved state cannot be read on this node.
    pub(crate) damaged_rooms: Vec<RoomId>,
}

/// A node's state after replaying its whole log.
struct End {
    last: LogId,
    members: BTreeMap<NodeNumber, Member>,
    registry: Registry,
    damaged_rooms: Vec<RoomId>,
}

impl RecoveryReport {
    /// Reports what a recovery would keep and remove. Opens the directory as a normal start does, and
    /// makes no other changes.
    pub(crate) async fn check(data_dir: &Path) -> Result<Self, RecoveryError> {
        let storage = Storage::open(data_dir, EventHub::default()).await?;
        let end = end(&storage).await;
        storage.close().await?;
        end.map(|(node, end)| report(node, &end))
    }

    /// Turns the stopped node into a new single-node cluster, with all its data. That cluster rejects the other nodes
    /// of the old one, unless they join with empty data directories. After a storage error, the call can be retried.
    pub(crate) async fn recover(data_dir: &Path) -> Result<Self, RecoveryError> {
        let storage = Storage::open(data_dir, EventHub::default()).await?;
        let recovered = take_over(&storage, data_dir).await;
        storage.close().await?;
        recovered
    }
}

async fn take_over(storage: &Storage, data_dir: &Path) -> Result<RecoveryReport, RecoveryError> {
    let (node, end) = end(storage).await?;
    let write = |error| StorageError::io("write", data_dir, &error);
    // Write the new cluster id first, so that the node can never rejoin the old cluster.
    let folder = data_dir.to_owned();
    let bound = threads::blocking(move || {
        let record = RecordFile::open(&folder, node)?;
        record.update(|_| Some(Binding::Member { cluster_id: ClusterId::random() }))
    });
    bound.await.map_err(io::Error::other).and_then(|bound| bound).map_err(write)?;
    let own = end.members.get(&node).cloned().unwrap_or_default();
    let membership = Membership::new(vec![BTreeSet::from([node])], BTreeMap::from([(node, own)]));
    let membership = membership.map_err(|error| RecoveryError::Refused(error.to_string()))?;
    let log_id = LogId { leader_id: end.last.leader_id, index: end.last.index + 1 };
    apply_whole_log(storage).await.map_err(write)?;
    replace_log(storage, log_id, StoredMembership::new(Some(log_id), membership)).await.map_err(write)?;
    Ok(report(node, &end))
}

async fn apply_whole_log(storage: &Storage) -> io::Result<()> {
    loop {
        let next = storage.registry().last_applied().map_or(0, |last| last.index + 1);
        let entries = storage.log().limited_get_log_entries(next, u64::MAX).await?;
        if entries.is_empty() {
            return Ok(());
        }
        storage.state_machine().apply(stream::iter(entries.into_iter().map(|entry| Ok((entry, None))))).await?;
    }
}

/// Replaces the log with a Raft snapshot. If the process crashes once the snapshot is on disk, the next start installs
/// the snapshot and purges the log.
async fn replace_log(storage: &Storage, log_id: LogId, last_membership: StoredMembership) -> io::Result<()> {
    let mut view = storage.registry().state();
    view.registry.skip_lost_commands(Clock::system().wall_ms());
    let meta = SnapshotMeta { last_log_id: Some(log_id), last_membership };
    view.applied = meta.clone().into();
    storage.state_machine().install_snapshot(&meta, view).await?;
    storage.log().purge(log_id).await
}

/// Replays the whole log on a copy of the registry.
async fn end(storage: &Storage) -> Result<(NodeNumber, End), RecoveryError> {
    let node = storage.identity().node_id;
    let refuse = |why: &str| Err(RecoveryError::Refused(format!("{}: {why}", storage.data_dir().display())));
    let record = RecordFile::open(storage.data_dir(), node);
    let record = record.map_err(|error| StorageError::io("read", storage.data_dir(), &error))?;
    if !matches!(record.binding(), Binding::Member { .. }) {
        return refuse("its node is not a member of a cluster: there is nothing to recover");
    }
    let read = |error| StorageError::io("read", storage.data_dir(), &error);
    let mut registry = storage.registry().view();
    let applied = storage.registry().applied();
    let mut members: BTreeMap<_, _> = applied.membership.nodes().map(|(node, member)| (*node, member.clone())).gather();
    let mut last = applied.last_applied;
    let mut log = storage.log();
    loop {
        let next = last.map_or(0, |last| last.index + 1);
        let entries = log.limited_get_log_entries(next, u64::MAX).await.map_err(read)?;
        if entries.is_empty() {
            break;
        }
        for entry in entries {
            last = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Membership(membership) => {
                    members = membership.nodes().map(|(node, member)| (*node, member.clone())).gather();
                }
                EntryPayload::Normal(batch) => {
                    let commands = batch.commands().map_err(|error| read(io::Error::other(error)))?;
                    for command in &commands {
                        registry.apply(command);
                    }
                }
            }
        }
    }
    let Some(last) = last else { return refuse("its log is empty: there is nothing to recover") };
    if members.keys().all(|member| *member == node) {
        return refuse("its node is the only member of its cluster: just start it");
    }
    let damaged_rooms = damaged_rooms(storage, registry.clone()).await.map_err(read)?;
    Ok((node, End { last, members, registry, damaged_rooms }))
}

/// Reads every room of `registry` that is not in the log, since the other nodes' copies are about to be deleted.
async fn damaged_rooms(storage: &Storage, registry: Registry) -> io::Result<Vec<RoomId>> {
    let shared = storage.registry().clone();
    let damaged = threads::blocking(move || {
        let stored = shared.state().rooms;
        let rooms = registry.snapshots().filter_map(|(_, meta)| stored.get(meta.index));
        rooms.filter(|room| shared.packs.read(room).is_err()).map(|room| room.room_id.clone()).collect()
    });
    Ok(damaged.await?)
}

fn report(node: NodeNumber, end: &End) -> RecoveryReport {
    let others = end.members.iter().filter(|(member, _)| **member != node);
    RecoveryReport {
        contents: Contents::of(&end.registry),
        last_term: end.last.leader_id.term,
        last_index: end.last.index,
        given_up: others.map(|(_, member)| member.to_string()).collect(),
        last_leader: end.last.leader_id.node_id,
        damaged_rooms: end.damaged_rooms.clone(),
    }
}

#[cfg(test)]
mod tests {
    use openraft::{storage::IOFlushed, type_config::TypeConfigExt, vote::leader_id_adv::LeaderId};

    use super::*;
    use crate::raft::{
        storage::{snapshots::Snapshots, state::view::StateView},
        types::{Entry, TypeConfig},
    };

    fn log_id(index: u64) -> LogId {
        LogId { leader_id: LeaderId { term: 1, node_id: 9 }, index }
    }

    async fn append(storage: &Storage, entries: u64) {
        let (callback, durable) = TypeConfig::oneshot();
        let entries = (0..entries).map(|index| Entry { log_id: log_id(index), payload: EntryPayload::Blank });
        storage.log().append(entries, IOFlushed::signal(callback)).await.expect("appended");
        durable.await.expect("told").expect("durable");
    }

    /// Sets up a node that was killed just after receiving a snapshot, so that its log ends far behind the snapshot.
    async fn killed(folder: &Path, entries: u64) -> NodeNumber {
        let storage = Storage::open(folder, EventHub::default()).await.expect("opened");
        let node = storage.identity().node_id;
        if entries > 0 {
            append(&storage, entries).await;
        }
        storage.close().await.expect("closed");
        let record = RecordFile::open(folder, node).expect("opened");
        record.update(|_| Some(Binding::Member { cluster_id: ClusterId::random() })).expect("written");
        let both = BTreeSet::from([node, 9]);
        let nodes = both.iter().map(|node| (*node, Member::default())).collect::<BTreeMap<_, _>>();
        let membership = Membership::new(vec![both], nodes).expect("a membership");
        let last_membership = StoredMembership::new(Some(log_id(1)), membership);
        let snapshots = Snapshots::open(folder).expect("opened");
        let meta = SnapshotMeta { last_log_id: Some(log_id(500)), last_membership };
        snapshots.write(&StateView { applied: meta.into(), ..StateView::default() }).expect("written");
        node
    }

    #[tokio::test]
    async fn recovery_works_with_snapshot_ahead_of_log() {
        for entries in [0, 4] {
            let folder = tempfile::tempdir().expect("a folder");
            let node = killed(folder.path(), entries).await;
            let report = RecoveryReport::recover(folder.path()).await.expect("recovered");
            assert_eq!((report.last_term, report.last_leader, report.last_index), (1, 9, 500));
            let storage = Storage::open(folder.path(), EventHub::default()).await.expect("it starts again");
            let last = storage.log().get_log_state().await.expect("read").last_log_id;
            assert_eq!(last, Some(log_id(501)), "after {entries} entries");
            let (applied, membership) = storage.state_machine().applied_state().await.expect("read");
            assert_eq!((applied, membership.voter_ids().collect()), (last, vec![node]));
            storage.close().await.expect("closed");
        }
    }
}
