//! Sends the whole state to a member that cannot catch up from the log, and receives it there.

use std::{error::Error, io, time::Duration};

use quinn::RecvStream;
use tokio::time::{sleep, timeout};

use super::{
    links::Links,
    messages::{Answer, PeerRequest, StreamKind, StreamRefusal},
    wire::{SnapshotFrame, WireVote},
};
use crate::{
    quic::{FRAME_BYTES_MAX, read_frame, read_message, write_frame},
    raft::{
        storage::{
            snapshots::{format::invalid, incoming::IncomingSnapshot, outgoing::OutgoingSnapshot},
            state::{shared_registry::SharedRegistry, view::StateView},
        },
        types::{NodeNumber, SnapshotMeta, Vote},
    },
    util::{log_limit::log_limited, threads},
};

/// A failed transfer is repeated after a millisecond for each this many bytes, since every attempt reads them all.
const BYTES_PER_PAUSE_MS: u64 = 20_000;
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The timeout for the installation applies once more for each this many rooms.
const ROOMS_PER_TIMEOUT: usize = 100_000;

type Sent = Result<Vote, Box<dyn Error + Send + Sync>>;

/// Sends full snapshots to one member.
pub(super) struct SnapshotSender<'a> {
    pub(super) links: &'a Links,
    pub(super) registry: &'a SharedRegistry,
    pub(super) target: NodeNumber,
    pub(super) address: String,
    /// The timeout for each step. The transfer as a whole has none.
    pub(super) step_max: Duration,
}

impl SnapshotSender<'_> {
    /// Returns the member's vote once it has installed the state.
    pub(super) async fn send(&self, vote: Vote, state: StateView) -> Sent {
        // Preparing a snapshot encodes all records, which a dead member must not cause again and again.
        self.links.ask(&self.address, Some(self.target), PeerRequest::Status, self.step_max).await?;
        let sending = self.links.begin_snapshot();
        let meta = state.meta();
        let steps = u32::try_from(1 + state.registry.room_count() / ROOMS_PER_TIMEOUT).unwrap_or(u32::MAX);
        let snapshot = OutgoingSnapshot::new(self.registry, state).await?;
        let length = snapshot.length();
        let sent = self.stream(SnapshotFrame::new(vote, &meta, length), snapshot, self.step_max * steps).await;
        drop(sending);
        if let Err(error) = &sent {
            log_limited!(warn, peer = %self.address, %error, "a Raft snapshot could not be sent: it is sent again");
            sleep(Duration::from_millis(length / BYTES_PER_PAUSE_MS).min(PAUSE_MAX)).await;
        }
        sent
    }

    async fn stream(&self, head: SnapshotFrame, mut snapshot: OutgoingSnapshot, install_max: Duration) -> Sent {
        let late = |_| format!("{} took no more of a Raft snapshot for {:?}", self.address, self.step_max);
        let kind = StreamKind::Snapshot(Box::new(head));
        let (mut send, mut receive) = self.links.open(&self.address, self.target, kind, self.step_max).await?;
        // Votes and heartbeats share the connection. If the stream is broken, the next write or read fails.
        let _ = send.set_priority(-1);
        while let Some(chunk) = snapshot.next_chunk().await? {
            snapshot.await_reader(timeout(self.step_max, write_frame(&mut send, chunk))).await?.map_err(late)??;
        }
        let _ = send.finish();
        let late = |_| format!("{} did not install a Raft snapshot within {install_max:?}", self.address);
        let answer = timeout(install_max, read_message::<Answer<WireVote>>(&mut receive)).await.map_err(late)??;
        Ok(answer.ok_or("the receiver of a Raft snapshot did not answer")??.into())
    }
}

/// Receives and validates a full snapshot. openraft would treat an invalid one as a local storage failure.
pub(in crate::raft) async fn receive_snapshot(
    registry: &SharedRegistry,
    stream: &mut RecvStream,
    length: u64,
    vote: Vote,
    meta: &SnapshotMeta,
) -> Answer<StateView> {
    tracing::info!(bytes = length, "receiving the cluster's data from the leader");
    let received = async {
        if meta.last_log_id.is_some_and(|last| last.leader_id > vote.leader_id) {
            return Err(invalid("it has entries from after the leader's term"));
        }
        let mut incoming = IncomingSnapshot::new(registry, length).await?;
        let mut received = 0;
        while received < length {
            let Ok(Some(chunk)) = read_frame(stream, FRAME_BYTES_MAX).await else {
                threads::drop_elsewhere(incoming).await;
                return Err(io::Error::other("the sender stopped before the end of a Raft snapshot"));
            };
            received += chunk.len() as u64;
            incoming = incoming.write_chunk(chunk.into()).await?;
        }
        let state = incoming.finish().await?;
        if state.meta() == *meta { Ok(state) } else { Err(invalid("it is not the one that was announced")) }
    };
    received.await.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => StreamRefusal::Damaged(error.to_string()),
        _ => StreamRefusal::NotReady(error.to_string()),
    })
}
