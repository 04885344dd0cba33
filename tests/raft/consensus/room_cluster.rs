//! A cluster with saved rooms.

use std::path::Path;

use roomraft::{
    internals::{Batch, Proposal, RaftNode},
    model::Metadata,
    raft::RaftConfig,
    registry::{CommandId, Format, Operation, ProposerId},
};

use super::cluster::{Place, places, snapshot_and_purge, start_all, stop_all, until, write_batch};
use crate::{
    files::without_last_checkpoint,
    rooms::{Rooms, batch},
};

pub(crate) const ROOMS: usize = 8;

pub(crate) struct RoomCluster {
    pub(crate) nodes: Vec<RaftNode>,
    pub(crate) places: Vec<Place>,
    rooms: Rooms,
}

impl RoomCluster {
    /// Starts `count` nodes on which the rooms are in the packs, and no longer in the log.
    pub(crate) async fn new(count: usize, format: Format, configure: impl Fn(&mut RaftConfig)) -> Self {
        let mut places = places(count);
        for place in &mut places {
            place.config.bootstrap_expect = Some(count);
            configure(&mut place.config);
        }
        let (rooms, operations) = Rooms::new(format, ROOMS, Metadata::default());
        let mut this = Self { nodes: start_all(&places).await, places, rooms };
        write_batch(&this.nodes.iter().collect::<Vec<_>>(), applied_once(&operations)).await;
        let index = this.apply(|rooms| rooms.save_all(1_000)).await;
        for node in &this.nodes {
            snapshot_and_purge(node, index).await;
        }
        this
    }

    /// Waits until all nodes have applied the operations that `build` returns. Returns their log index.
    pub(crate) async fn apply(&mut self, build: impl FnOnce(&mut Rooms) -> Vec<Operation>) -> u64 {
        let index = write_batch(&self.nodes.iter().collect::<Vec<_>>(), batch(&build(&mut self.rooms))).await;
        for node in &self.nodes {
            until("the operations are applied", node, |status| status.last_applied >= index).await;
        }
        index
    }

    /// Stops a node, calls `meanwhile` with its data directory, and starts it again.
    pub(crate) async fn restart(&mut self, at: usize, meanwhile: impl FnOnce(&Path)) {
        self.nodes.remove(at).stop().await;
        meanwhile(self.data_dir(at));
        self.nodes.insert(at, self.places[at].joined().await);
    }

    /// Starts a node again from what a crash would leave.
    pub(crate) async fn crash(&mut self, at: usize) {
        let node = self.nodes.remove(at);
        without_last_checkpoint(self.data_dir(at), node.stop()).await;
        self.nodes.insert(at, self.places[at].joined().await);
    }

    pub(crate) fn data_dir(&self, at: usize) -> &Path {
        &self.places[at].config.data_dir
    }

    pub(crate) fn problems(&self, at: usize) -> String {
        self.nodes[at].registry().storage_problems().join("; ")
    }

    /// Asserts that a node reads every room as last saved, and then reports no problem.
    pub(crate) async fn assert_saved(&self, at: usize) {
        self.rooms.assert_loaded(async |room_id| self.nodes[at].registry().load_snapshot(room_id).await).await;
        assert_eq!(self.problems(at), "");
    }

    pub(crate) async fn stop(self) {
        stop_all(self.nodes).await;
    }
}

/// Gives the operations ids, so that a write that is repeated after a timeout changes nothing.
fn applied_once(operations: &[Operation]) -> Batch {
    let id = |serial| CommandId { proposer: ProposerId { node: 7, incarnation: 1 }, serial, settled_below: 0 };
    let proposal = |(serial, operation)| Proposal::new(operation).expect("plain data").by(id(serial));
    Batch::new(&(1..).zip(operations).map(proposal).collect::<Vec<_>>()).expect("plain data").at(1_000)
}
