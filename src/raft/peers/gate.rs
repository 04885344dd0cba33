//! The gate controls whether this process may vote, replicate and propose.
//!
//! After a restart, incoming and outgoing Raft requests wait until `member::admission` opens the gate. The gate closes
//! permanently when the data directory proves to be outdated or a copy.

use tokio::sync::SetOnce;

use crate::{
    raft::storage::{binding::Binding, rejection::Cause},
    registry::{Rejection, Reply},
};

/// The Raft gate: tracks whether this process may vote, replicate and propose. Each field is set at most once.
#[derive(Debug, Default)]
pub(in crate::raft) struct Gate {
    contacted: SetOnce<()>,
    checked: SetOnce<()>,
    accepted: SetOnce<()>,
    rejected: SetOnce<Cause>,
}

impl Gate {
    /// Creates the gate, already open if the node is not a member yet.
    pub(super) fn new(binding: &Binding) -> Self {
        let gate = Self::default();
        if !matches!(binding, Binding::Member { .. }) {
            gate.open();
        }
        gate
    }

    /// Records that another node of the cluster is running.
    pub(in crate::raft) fn note_contact(&self) {
        let _ = self.contacted.set(());
    }

    pub(in crate::raft) async fn contacted(&self) {
        self.contacted.wait().await;
    }

    /// Opens the gate, unless the data directory has already been rejected.
    pub(in crate::raft) fn open(&self) {
        let _ = self.checked.set(());
    }

    /// Waits until the data directory has been verified or rejected, and returns whether the gate is open.
    pub(in crate::raft) async fn opens(&self) -> bool {
        self.checked.wait().await;
        !self.rejected.initialized()
    }

    /// Closes the gate if `reply` is a `Superseded` rejection, which proves that another process uses this node id.
    pub(in crate::raft) fn check_reply(&self, reply: &Reply) -> Result<(), Cause> {
        if !matches!(reply, Reply::Rejected(Rejection::Superseded)) {
            let _ = self.accepted.set(());
            return Ok(());
        }
        let cause = if self.accepted.initialized() { Cause::Displaced } else { Cause::Superseded };
        self.reject(cause.clone());
        Err(cause)
    }

    pub(in crate::raft) fn reject(&self, cause: Cause) {
        let _ = self.rejected.set(cause);
        let _ = self.checked.set(());
    }

    pub(in crate::raft) async fn rejected(&self) -> Cause {
        self.rejected.wait().await.clone()
    }

    pub(in crate::raft) fn rejection(&self) -> Option<Cause> {
        self.rejected.get().cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn superseded_command_closes_the_gate_and_is_reported_as_the_cause() {
        let superseded = Reply::Rejected(Rejection::Superseded);
        assert_eq!(Gate::default().check_reply(&superseded), Err(Cause::Superseded));
        let gate = Gate::new(&Binding::Fresh);
        assert_eq!((gate.check_reply(&Reply::Done), gate.opens().await), (Ok(()), true));
        assert_eq!((gate.check_reply(&superseded), gate.opens().await), (Err(Cause::Displaced), false));
    }
}
