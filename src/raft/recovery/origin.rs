//! Tells which cluster a backup is from.
//!
//! A restore ignores the members that a backup lists. So the cluster's id is listed as one more member, and releases
//! that do not know of it can still read the backup.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Read},
};

use openraft::Membership;

use crate::{
    raft::{
        storage::snapshots::format::read_meta,
        types::{Member, NodeNumber, SnapshotMeta, StoredMembership},
    },
    util::gather::Gather,
};

/// The number of that member. Real nodes have random ones.
const ID_MEMBER: NodeNumber = 0;

/// The cluster that a backup is from.
#[derive(Debug)]
pub(crate) struct Origin {
    /// `None` in the backups of earlier releases.
    pub(crate) cluster_id: Option<String>,
    nodes: BTreeSet<NodeNumber>,
}

impl Origin {
    /// Reads only the start of a backup, so the rest may be damaged. `None` if it is no backup. Blocks on I/O.
    pub(crate) fn read(mut backup: impl Read) -> io::Result<Option<Self>> {
        Ok(read_meta(&mut backup)?.as_ref().map(Self::of))
    }

    /// Without both ids, a common member decides: a node with an empty disk gets a new number.
    pub(crate) fn is_same_cluster(&self, other: &Self) -> bool {
        match (&self.cluster_id, &other.cluster_id) {
            (Some(one), Some(other)) => one == other,
            _ => !self.nodes.is_disjoint(&other.nodes),
        }
    }

    pub(super) fn of(meta: &SnapshotMeta) -> Self {
        let mut members = members(&meta.last_membership);
        let cluster_id = members.remove(&ID_MEMBER).map(|member| member.server_id);
        Self { cluster_id, nodes: members.into_keys().gather() }
    }
}

/// Returns the membership to write to a backup of this cluster.
pub(super) fn with_cluster_id(stored: &StoredMembership, cluster_id: String) -> io::Result<StoredMembership> {
    let mut members = members(stored);
    members.insert(ID_MEMBER, Member { addr: String::new(), server_id: cluster_id });
    let membership = Membership::new(stored.membership().get_joint_config().clone(), members);
    Ok(StoredMembership::new(*stored.log_id(), membership.map_err(io::Error::other)?))
}

fn members(stored: &StoredMembership) -> BTreeMap<NodeNumber, Member> {
    stored.nodes().map(|(node, member)| (*node, member.clone())).gather()
}
