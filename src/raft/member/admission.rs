//! Checks at each start that the data directory is neither outdated nor a copy, and stops the node if it is.
//!
//! | evidence | found by |
//! |---|---|
//! | another process answers with this node id | a probe of the node's listed address, and the members asked here: `duplicates` |
//! | the registry has this start number, although this process has proposed nothing | the same members |
//! | the log lacks an acknowledged entry | `service`, in each of openraft's heartbeats |
//! | a command is rejected as superseded | `adapter` |
//!
//! If a check times out, the node is admitted.

use std::{collections::BTreeSet, io, path::Path, sync::Arc, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use openraft::async_runtime::WatchReceiver;
use tokio::{sync::watch, time::sleep};
use tracing::{error, warn};

use super::parts::RaftNodeError;
use crate::{
    raft::{
        membership::bootstrap::decide::Own,
        peers::{
            links::Links,
            messages::{Introduction, KnownProcesses, PeerRequest, PeerResponse, Standing},
        },
        storage::{
            RaftHandle, Storage,
            binding::RecordFile,
            error::StorageError,
            lock,
            rejection::{Cause, Rejection},
        },
        types::{NodeNumber, StoredMembership, is_quorum},
    },
    util::threads,
};

/// How long the startup check waits for a quorum after first contact with the cluster. A quorum may never respond,
/// because the stored membership may be obsolete.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a cluster's only voter waits for an answer from a learner.
const LEARNER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for each further response once a quorum has responded.
const REST_TIMEOUT: Duration = Duration::from_millis(50);
/// Timeout for probing this node's former address, to see whether a duplicate process still runs there.
const FORMER_ADDRESS_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Checks whether an earlier run rejected the data directory. Fails if the directory was a copy. If it was outdated,
/// moves its files aside and returns the rejection.
pub(super) async fn prepare(data_dir: &Path) -> Result<Option<Rejection>, RaftNodeError> {
    let path = data_dir.to_owned();
    let prepared = threads::blocking(move || prepare_blocking(&path)).await;
    prepared.map_err(|error| StorageError::io("open", data_dir, &error.into()))?
}

fn prepare_blocking(data_dir: &Path) -> Result<Option<Rejection>, RaftNodeError> {
    let Some(rejection) = Rejection::load(data_dir)? else { return Ok(None) };
    let _lock = lock(data_dir)?;
    if rejection.applies_to(data_dir)? {
        if rejection.cause.is_copy() {
            return Err(RaftNodeError::Copied(rejection.message(data_dir)));
        }
        let moved = rejection.set_aside(data_dir);
        let moved_to = moved.map_err(|error| StorageError::io("set aside the outdated files of", data_dir, &error))?;
        warn!(
            moved_to = %moved_to.display(),
            "set the outdated files aside: this node joins as a new member, which needs a majority of the voters without it. \
             If there will be none, run `roomraft recover` on the node with the newest log"
        );
    }
    Ok((!rejection.cause.is_copy()).then_some(rejection))
}

/// Verifies the data directory at startup. Opens the Raft gate on success, and reports a fatal error otherwise.
pub(super) struct Admission {
    pub(super) own: Own,
    pub(super) process: u64,
    pub(super) raft: RaftHandle,
    pub(super) links: Links,
    pub(super) record: Arc<RecordFile>,
    pub(super) storage: Arc<Storage>,
}

impl Admission {
    pub(super) async fn run(self, fatal: watch::Sender<Option<String>>) {
        let gate = self.links.gate();
        let timed_out = async {
            gate.contacted().await;
            sleep(QUORUM_TIMEOUT).await;
        };
        tokio::select! {
            biased;
            _ = gate.opens() => {}
            cause = self.check() => match cause {
                Some(cause) => gate.reject(cause),
                None => gate.open(),
            },
            () = timed_out => gate.open(),
        }
        let cause = gate.rejected().await;
        let message = self.save(cause.clone()).await.unwrap_or_else(|error| {
            let path = self.storage.data_dir().display();
            format!("{path} cannot be used ({cause}) or written ({error}): start this node with an empty --data-dir")
        });
        error!("{message}");
        fatal.send_replace(Some(message));
    }

    async fn check(&self) -> Option<Cause> {
        // Read the membership from Raft's state, because openraft may not have published its metrics yet.
        let membership =
            self.raft.with_raft_state(|state| Arc::clone(state.membership_state.effective())).await.ok()?;
        if let Some(first) = self.original(&membership).await {
            return Some(Cause::Copy { first, second: self.own.member.addr.clone() });
        }
        self.ask_members(&membership).await
    }

    /// If this node's address has changed, probes the old one from the stored membership. Returns that address if a
    /// process with the same node id and cluster responds. The probe works with any roomraft version and needs no other
    /// members.
    async fn original(&self, membership: &StoredMembership) -> Option<String> {
        let Own { node, member, .. } = &self.own;
        let listed = &membership.get_node(node)?.addr;
        if listed.is_empty() || *listed == member.addr {
            return None;
        }
        let answer = self.links.ask(listed, Some(*node), PeerRequest::Status, FORMER_ADDRESS_TIMEOUT).await;
        let Ok(PeerResponse::Status(other)) = answer else { return None };
        let is_same_cluster = other.standing == Standing::from(&self.record.binding());
        (is_same_cluster && other.member.addr != member.addr).then(|| listed.clone())
    }

    async fn ask_members(&self, membership: &StoredMembership) -> Option<Cause> {
        let voters = membership.get_joint_config();
        let mut answered = BTreeSet::from([self.own.node]);
        let is_alone = is_quorum(&answered, voters);
        let asked = self.others(membership).filter(|(node, _)| is_alone || voters.iter().any(|set| set.contains(node)));
        let mut answers: FuturesUnordered<_> = asked.map(|(node, listed)| self.ask(node, listed)).collect();
        let mut patience = LEARNER_TIMEOUT;
        loop {
            let (node, known) = tokio::select! {
                biased;
                answer = answers.next() => answer?,
                () = sleep(patience), if is_quorum(&answered, voters) => return None,
            };
            if let Some(cause) = judge(known, self.storage.identity().incarnation, &self.own.member.addr) {
                return Some(cause);
            }
            self.links.gate().note_contact();
            answered.insert(node);
            patience = REST_TIMEOUT;
        }
    }

    /// Sends this process's id and address to one member, and retries until the member responds.
    async fn ask(&self, node: NodeNumber, listed: String) -> (NodeNumber, KnownProcesses) {
        let introduction = Introduction { process: self.process, address: self.own.member.addr.clone() };
        loop {
            let request = PeerRequest::Introduce(introduction.clone());
            match self.links.ask(&self.links.address_of(node, &listed), Some(node), request, QUORUM_TIMEOUT).await {
                Ok(PeerResponse::Introduced(known)) => return (node, known),
                _ => sleep(RETRY_PAUSE).await,
            }
        }
    }

    /// Records for the next start why the data directory was rejected. Returns the error message.
    async fn save(&self, cause: Cause) -> io::Result<String> {
        if cause == Cause::Displaced {
            // This data directory is up to date, but a duplicate process has used further incarnations (start counts).
            // Skip those numbers. Otherwise the next start would reuse one, and would reject the directory as outdated.
            let storage = Arc::clone(&self.storage);
            threads::blocking(move || storage.skip_used_incarnations()).await?.map_err(io::Error::other)?;
            return Ok(format!("{cause}: stop that process, and start this node again"));
        }
        let cluster_id =
            self.record.binding().cluster_id().ok_or_else(|| io::Error::other("it has left its cluster"))?;
        let membership = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        let peers = self.others(&membership).map(|(node, listed)| self.links.address_of(node, &listed)).collect();
        let rejection = Rejection { node: self.own.node, cluster_id, peers, cause };
        let data_dir = self.storage.data_dir().to_owned();
        threads::blocking(move || rejection.save(&data_dir).map(|()| rejection.message(&data_dir))).await?
    }

    fn others(&self, membership: &StoredMembership) -> impl Iterator<Item = (NodeNumber, String)> {
        membership
            .nodes()
            .filter(|(node, _)| **node != self.own.node)
            .map(|(node, member)| (*node, member.addr.clone()))
    }
}

/// Returns the reason to reject this process, if any. Valid only before the Raft gate opens, while this process has
/// proposed nothing.
fn judge(known: KnownProcesses, incarnation: u64, address: &str) -> Option<Cause> {
    if let Some(first) = known.running_at {
        return Some(Cause::Copy { first, second: address.to_owned() });
    }
    (known.incarnation >= incarnation).then_some(Cause::RepeatedStart { own: incarnation, known: known.incarnation })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_a_duplicate_process_or_a_reused_incarnation_number() {
        let judged = |running_at: Option<&str>, incarnation| {
            judge(KnownProcesses { running_at: running_at.map(str::to_owned), incarnation }, 3, "b:1")
        };
        assert_eq!(judged(None, 2), None);
        assert_eq!(judged(None, 3), Some(Cause::RepeatedStart { own: 3, known: 3 }));
        assert_eq!(judged(Some("a:1"), 3), Some(Cause::Copy { first: "a:1".to_owned(), second: "b:1".to_owned() }));
    }
}
