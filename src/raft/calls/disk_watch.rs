//! Fails a node whose disk hangs while the cluster can do without it.
//!
//! Heartbeats write nothing, so such a node would keep its lease, and get rooms that it never hears of. If the other
//! disks hang too, the end of this node would cure nothing, so it waits.

use std::{sync::Arc, time::Duration};

use tokio::{sync::watch, time::timeout};
use tracing::{error, info};

use super::proposer::Proposer;
use crate::{
    adapter::{AdapterError, AdapterResult},
    raft::member::RaftNode,
    registry::Operation,
    util::task::spawn,
};

/// A flush is timed in checks and not by the clock, so that a pause of the process does not count.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// A flush counts as hung after this many checks.
const HUNG_CHECKS: u32 = 20;
/// The number of checks between two writes that test the other disks.
const PROBE_CHECKS: u32 = 10;

/// Watches the flushes of the log.
#[derive(Debug)]
pub(super) struct DiskWatch {
    node: RaftNode,
    proposer: Proposer,
    /// Set from the verdict until the flush ends.
    is_hung: watch::Sender<bool>,
}

impl DiskWatch {
    pub(super) fn new(node: RaftNode, proposer: Proposer) -> Self {
        Self { node, proposer, is_hung: watch::Sender::new(false) }
    }

    /// Never returns. Must run on the Raft runtime.
    pub(super) async fn run(self: Arc<Self>) {
        let mut flush = None;
        let mut checks = 0_u32;
        loop {
            self.node.timing().next_check(CHECK_EVERY).await;
            let earlier = std::mem::replace(&mut flush, self.node.running_flush());
            if flush.is_none() || flush != earlier {
                checks = 0;
                if self.is_hung.send_replace(false) {
                    info!("the disk of the data directory works again");
                }
            } else if !*self.is_hung.borrow() {
                checks += 1;
                // The flush may end while the others answer.
                if checks >= HUNG_CHECKS && self.node.others_can_commit().await && self.node.running_flush() == flush {
                    self.fail();
                } else if checks.is_multiple_of(PROBE_CHECKS) {
                    self.probe();
                }
            }
        }
    }

    /// Waits while the disk counts as hung.
    ///
    /// # Errors
    /// `Unavailable` if it still does after `limit`.
    pub(super) async fn recovered(&self, limit: Duration) -> AdapterResult<()> {
        let mut is_hung = self.is_hung.subscribe();
        let waited = timeout(limit, is_hung.wait_for(|is_hung| !is_hung)).await;
        waited.map(drop).map_err(|_| AdapterError::Unavailable(self.problem()))
    }

    /// Makes the other nodes flush. In an idle cluster, their disks would seem fast although they hang too.
    fn probe(&self) {
        let proposer = self.proposer.clone();
        spawn(async move { proposer.propose(Operation::Tick, CHECK_EVERY * PROBE_CHECKS).await });
    }

    fn fail(&self) {
        let problem = self.problem();
        error!("{problem}");
        self.is_hung.send_replace(true);
        self.node.fail(problem);
    }

    fn problem(&self) -> String {
        let path = self.node.registry().dir.path.display();
        let seconds = (CHECK_EVERY * HUNG_CHECKS).as_secs();
        format!("the disk of {path} has hung for {seconds} s while others work: repair it, and start this node again")
    }
}
