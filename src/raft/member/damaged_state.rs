//! Lets a member whose checkpoint is damaged join as a new one, and so take its state from the others.
//!
//! Its files are only set aside once the others have a leader without it. The same mistake may have damaged several
//! nodes, and then its log may have the only copy of some writes.

use std::{fs::File, net::SocketAddr, path::Path, sync::Arc, time::Duration};

use tokio::time::{sleep, timeout};
use tracing::error;

use super::{bound::Bound, parts::RaftNodeError};
use crate::{
    model::NodeId,
    quic::ClusterId,
    raft::{
        config::RaftConfig,
        membership::bootstrap::discovery::Discovery,
        peers::{
            links::Links,
            messages::{PeerRequest, PeerResponse, Standing},
        },
        storage::{
            error::StorageError,
            identity::Identity,
            rejection::{Cause, Rejection},
            snapshots::{CHECKPOINT, format::read_meta},
        },
        types::SnapshotMeta,
    },
    util::{task::join_all, threads},
};

/// How long the others have to answer. They may be starting too.
const WAIT_MAX: Duration = Duration::from_secs(10);
const ANSWER_MAX: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Records that the directory is outdated. Fails with `damage` unless the others can do without it.
pub(super) async fn give_up_directory(config: &RaftConfig, damage: StorageError) -> Result<(), RaftNodeError> {
    let (Some(Identity { node_id: node, .. }), meta) = blocking(config, what_is_left).await? else {
        return Err(damage.into());
    };
    // Members tell only a stranger whether they have a leader.
    let stranger = NodeId(Identity::fresh().node_id);
    // On another port, since a closed socket may keep its own for a moment.
    let advertise = config.advertise.clone().or_else(|| Some(config.listen.to_string()));
    let asking = RaftConfig { listen: SocketAddr::new(config.listen.ip(), 0), advertise, ..config.clone() };
    let Bound { record, endpoint, own, address } = Bound::new(&asking, node, stranger, None)?;
    let others = meta.last_membership.nodes().filter(|(member, _)| **member != node);
    let peers: Vec<_> = others.map(|(_, member)| member.addr.clone()).collect();
    let links = Links::new(endpoint.clone(), Arc::clone(&record));
    let discovery = Discovery::new(config, own, address);
    let mut answered = None;
    if let Some(cluster_id) = record.binding().firm_cluster_id() {
        let search = find_member(&links, &discovery, &peers, cluster_id);
        answered = timeout(WAIT_MAX, search).await.ok().flatten().map(|address| (cluster_id, address));
    }
    links.close();
    endpoint.close().await;
    let (Some((cluster_id, member)), StorageError::Damaged { path, detail }) = (answered, &damage) else {
        return Err(damage.into());
    };
    error!(file = %path.display(), detail, "the checkpoint is damaged, so this node takes the others' state: check its disk");
    // 0.2.0 must be able to read the cause after a rollback.
    let cause = Cause::LostEntries { acknowledged: meta.last_log_id.map_or(0, |log_id| log_id.index) };
    let rejection = Rejection { node, cluster_id, peers: [member].into_iter().chain(peers).collect(), cause };
    let save = move |dir: &Path| rejection.save(dir).map_err(|error| StorageError::io("write", dir, &error));
    Ok(blocking(config, save).await?)
}

fn what_is_left(data_dir: &Path) -> Result<(Option<Identity>, SnapshotMeta), StorageError> {
    let meta = File::open(data_dir.join(CHECKPOINT)).and_then(|mut file| read_meta(&mut file));
    Ok((Identity::load(data_dir)?, meta.ok().flatten().unwrap_or_default()))
}

/// Returns the address of a member that has a leader, or `None` at once if the node knows of nobody.
async fn find_member(links: &Links, discovery: &Discovery, former: &[String], cluster_id: ClusterId) -> Option<String> {
    let ask = async |address: String| match links.ask(&address, None, PeerRequest::Status, ANSWER_MAX).await {
        Ok(PeerResponse::Status(other)) if other.disowns && other.standing == Standing::Member(cluster_id) => {
            Some(address)
        }
        _ => None,
    };
    loop {
        let addresses = [&discovery.addresses().await[..], former].concat();
        addresses.first()?;
        if let Some(address) = join_all(addresses.into_iter().map(ask)).await.into_iter().flatten().next() {
            return Some(address);
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn blocking<T: Send + 'static>(
    config: &RaftConfig,
    work: impl FnOnce(&Path) -> Result<T, StorageError> + Send + 'static,
) -> Result<T, StorageError> {
    let data_dir = config.data_dir.clone();
    let done = threads::blocking(move || work(&data_dir)).await;
    done.map_err(|error| StorageError::io("open", &config.data_dir, &error.into()))?
}
