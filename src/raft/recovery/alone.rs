//! Makes one node the whole of its cluster, after a majority of the others was lost for good.
//!
//! The node keeps all that is in its log, also the end of which nobody knows any more whether a majority had it: a call
//! whose outcome was unknown may so take effect, and nothing that this node has is lost. The result is a Raft snapshot
//! with a membership of this node alone. It replaces the log, because no log entry can skip the lock tokens, epochs and room
//! numbers that the lost nodes may have issued.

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
    quic::ClusterId,
    raft::{
        storage::{
            Storage,
            binding::{Binding, RecordFile},
            error::StorageError,
            state::view::StateView,
        },
        types::{EntryPayload, LogId, Member, NodeNumber, SnapshotMeta, StoredMembership},
    },
    registry::Registry,
    util::{gather::Gather, threads},
};

/// What remains of a cluster in the data folder of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryPlan {
    /// What the node has.
    #[serde(flatten)]
    pub contents: Contents,
    /// The term of the last entry of its log. Of several nodes, the one with the highest has the newest log. Leaders can
    /// share a term: `roomraft recover --check` also prints the entry's leader, which is compared next.
    pub last_term: u64,
    /// The index of the last entry of its log: the higher one is newer if term and leader are equal. What the others had
    /// beyond it is lost.
    pub last_index: u64,
    /// The members that are given up, as `SERVER at ADDRESS`.
    pub given_up: Vec<String>,
}

/// A plan with the rest of its last log id. Logs are ordered by term, then leader, then index.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RecoveryReport {
    #[serde(flatten)]
    pub(crate) plan: RecoveryPlan,
    pub(crate) last_leader: u64,
}

/// The end of a node's log, and what follows from it.
struct End {
    last: LogId,
    members: BTreeMap<NodeNumber, Member>,
    registry: Registry,
}

/// Says what [`recover`] would keep and give up. The folder is opened as at each start of its node, and not changed
/// otherwise.
///
/// # Errors
/// [`RecoveryError`], as [`recover`].
pub async fn recovery_plan(data_dir: &Path) -> Result<RecoveryPlan, RecoveryError> {
    Ok(RecoveryReport::check(data_dir).await?.plan)
}

/// Makes the node of this data folder the only member of a new cluster that has all that the node has. Its process must not
/// run. The other nodes of the former cluster are refused from then on: they can join with empty data folders.
///
/// # Errors
/// [`RecoveryError::Refused`] if the node is no member of a cluster, or is its only one already;
/// [`RecoveryError::Storage`] if the folder is in use, damaged or cannot be written: then call it again.
pub async fn recover(data_dir: &Path) -> Result<RecoveryPlan, RecoveryError> {
    Ok(RecoveryReport::recover(data_dir).await?.plan)
}

impl RecoveryReport {
    /// See [`recovery_plan`].
    pub(crate) async fn check(data_dir: &Path) -> Result<Self, RecoveryError> {
        let storage = Storage::open(data_dir, EventHub::default()).await?;
        let end = end(&storage).await;
        storage.close().await?;
        end.map(|(node, end)| report(node, &end))
    }

    /// See [`recover`].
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
    // First the new number: with it the node can never again act together with nodes of the former cluster.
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

/// Takes effect when the snapshot is on disk: after a crash, the next start installs it and purges the log.
async fn replace_log(storage: &Storage, log_id: LogId, last_membership: StoredMembership) -> io::Result<()> {
    let mut view = StateView::new(storage.registry());
    view.registry.skip_lost_commands(Clock::system().wall_ms());
    let meta = SnapshotMeta { last_log_id: Some(log_id), last_membership };
    let (snapshots, covered) = (storage.snapshots().clone(), meta.clone());
    let file = threads::blocking(move || snapshots.write(&covered, |writer| view.write(writer))).await??;
    storage.state_machine().install_snapshot(&meta, file).await?;
    storage.log().purge(log_id).await
}

/// Reads the log to its end.
async fn end(storage: &Storage) -> Result<(NodeNumber, End), RecoveryError> {
    let node = storage.identity().node_id;
    let refuse = |why: &str| Err(RecoveryError::Refused(format!("{}: {why}", storage.data_dir().display())));
    let record = RecordFile::open(storage.data_dir(), node);
    let record = record.map_err(|error| StorageError::io("read", storage.data_dir(), &error))?;
    if !matches!(record.binding(), Binding::Member { .. }) {
        return refuse("its node is no member of a cluster: there is nothing to recover");
    }
    let read = |error| StorageError::io("read", storage.data_dir(), &error);
    let (mut registry, applied) = (storage.registry().view(), storage.registry().applied());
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
    Ok((node, End { last, members, registry }))
}

fn report(node: NodeNumber, end: &End) -> RecoveryReport {
    let others = end.members.iter().filter(|(member, _)| **member != node);
    let plan = RecoveryPlan {
        contents: Contents::of(&end.registry),
        last_term: end.last.leader_id.term,
        last_index: end.last.index,
        given_up: others.map(|(_, member)| member.to_string()).collect(),
    };
    RecoveryReport { plan, last_leader: end.last.leader_id.node_id }
}

#[cfg(test)]
mod tests {
    use openraft::{storage::IOFlushed, type_config::TypeConfigExt, vote::leader_id_adv::LeaderId};

    use super::*;
    use crate::raft::{
        storage::snapshots::{SnapshotFolder, SnapshotItem},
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

    /// A node that was killed right after the leader's snapshot had come, so that its log ends long before that.
    async fn killed(folder: &Path, entries: u64) -> NodeNumber {
        let storage = Storage::open(folder, EventHub::default()).await.expect("opened");
        let node = storage.identity().node_id;
        if entries > 0 {
            append(&storage, entries).await;
        }
        storage.close().await.expect("closed");
        std::fs::remove_file(folder.join("sled.clean")).expect("removed");
        let record = RecordFile::open(folder, node).expect("opened");
        record.update(|_| Some(Binding::Member { cluster_id: ClusterId::random() })).expect("written");
        let both = BTreeSet::from([node, 9]);
        let nodes = both.iter().map(|node| (*node, Member::default())).collect::<BTreeMap<_, _>>();
        let membership = Membership::new(vec![both], nodes).expect("a membership");
        let last_membership = StoredMembership::new(Some(log_id(1)), membership);
        let snapshots = SnapshotFolder::open(folder.join("snapshots")).expect("opened");
        let meta = SnapshotMeta { last_log_id: Some(log_id(500)), last_membership };
        let registry = Registry::default();
        let written = snapshots.write(&meta, |writer| {
            registry.records().try_for_each(|record| writer.push(&SnapshotItem::Record(record)))
        });
        written.expect("written");
        node
    }

    #[tokio::test]
    async fn a_node_whose_snapshot_is_ahead_of_its_log_can_be_a_cluster_of_its_own() {
        for entries in [0, 4] {
            let folder = tempfile::tempdir().expect("a folder");
            let node = killed(folder.path(), entries).await;
            let report = RecoveryReport::recover(folder.path()).await.expect("recovered");
            assert_eq!((report.plan.last_term, report.last_leader, report.plan.last_index), (1, 9, 500));
            let storage = Storage::open(folder.path(), EventHub::default()).await.expect("it starts again");
            let last = storage.log().get_log_state().await.expect("read").last_log_id;
            assert_eq!(last, Some(log_id(501)), "after {entries} entries");
            let (applied, membership) = storage.state_machine().applied_state().await.expect("read");
            assert_eq!((applied, membership.voter_ids().collect()), (last, vec![node]));
            storage.close().await.expect("closed");
        }
    }
}
