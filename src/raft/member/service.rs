//! Serves the streams that other nodes open to this one.
//!
//! A stream that is for another node, or from another cluster, is refused with the reason. Requests of consensus go to
//! openraft, application requests go to a [`PeerHandler`].

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use async_trait::async_trait;
use futures_util::{Stream, StreamExt, stream};
use metrics::counter;
use openraft::{
    Instant as _, TokioInstant,
    async_runtime::WatchReceiver,
    raft::{AppendEntriesRequest, AppendError},
};
use parking_lot::Mutex;
use quinn::{RecvStream, SendStream};
use tracing::{debug, warn};

use super::{duplicates::Duplicates, voter::Voter};
use crate::{
    clock::millis,
    quic::{Hello, StreamHandler, read_end, read_message, write_message},
    raft::{
        membership::{
            Membership,
            bootstrap::{
                decide::{Own, answer_pledge},
                discovery::Discovery,
            },
            leadership::Leadership,
        },
        peers::{
            links::Links,
            messages::{
                Answer, ApplicationRefusal, ApplicationRequest, ApplicationResponse, JoinAnswer, JoinRequest,
                KnownProcesses, PeerRequest, PeerResponse, PledgeAnswer, PledgeRequest, Presence, Standing, StreamHead,
                StreamKind, StreamRefusal,
            },
            snapshot_transfer::receive_snapshot,
            wire::{AppendAnswer, AppendFrame, SnapshotFrame, WireVote},
        },
        storage::{
            RaftHandle, binding::RecordFile, rejection::Cause, snapshots::Snapshot,
            state::shared_registry::SharedRegistry,
        },
        types::{NodeNumber, TypeConfig},
    },
    util::{boxed::boxed, threads},
};

/// Serves application requests: those that are not part of consensus.
#[async_trait]
pub trait PeerHandler: Send + Sync + 'static {
    /// Answers one request of another member. Runs in a task of its own on the Raft runtime: it must not block.
    async fn handle(&self, from: NodeNumber, request: ApplicationRequest) -> ApplicationResponse;
}

/// Serves the streams of other nodes.
pub(in crate::raft) struct Service {
    pub(in crate::raft) discovery: Arc<Discovery>,
    pub(in crate::raft) raft: RaftHandle,
    pub(in crate::raft) record: Arc<RecordFile>,
    pub(in crate::raft) links: Links,
    pub(in crate::raft) membership: Membership,
    pub(in crate::raft) leadership: Leadership,
    pub(in crate::raft) voter: Voter,
    pub(super) process: u64,
    pub(super) duplicates: Duplicates,
    pub(super) registry: SharedRegistry,
    pub(in crate::raft) answered: Arc<Mutex<BTreeMap<NodeNumber, u64>>>,
    pub(in crate::raft) handler: Arc<OnceLock<Arc<dyn PeerHandler>>>,
}

impl StreamHandler for Service {
    boxed!(
        Service,
        async fn handle(&self, from: Hello, send: SendStream, receive: RecvStream) {
            let server = from.server_id.clone();
            if let Err(reason) = self.serve(from, send, receive).await {
                counter!("roomraft_peer_streams_failed_total").increment(1);
                debug!(%server, reason, "a stream of another node ended early");
            }
        }
    );
}

type Served = Result<(), String>;

#[expect(clippy::needless_pass_by_value, reason = "it is what map_err takes")]
fn text(error: impl ToString) -> String {
    error.to_string()
}

impl Service {
    async fn serve(&self, from: Hello, mut send: SendStream, mut receive: RecvStream) -> Served {
        let head: Option<StreamHead> = match read_message(&mut receive).await {
            Ok(head) => head,
            Err(error) => {
                let refusal: Answer<()> = Err(StreamRefusal::Malformed);
                write_message(&mut send, &refusal).await.map_err(text)?;
                return Err(text(error));
            }
        };
        let Some(head) = head else { return Ok(()) };
        if let Err(refusal) = self.admit(&head).await {
            let reason = text(&refusal);
            write_message(&mut send, &Err::<(), _>(refusal)).await.map_err(text)?;
            return Err(reason);
        }
        match head.kind {
            StreamKind::Append => self.append(send, receive).await,
            StreamKind::Snapshot(frame) => self.install(*frame, send, receive).await,
            StreamKind::Request(request) => {
                let answer = self.answer(from, request).await;
                read_end(&mut receive);
                write_message(&mut send, &answer).await.map_err(text)
            }
        }
    }

    /// Validates a stream's header, and waits until this node may serve the stream.
    async fn admit(&self, head: &StreamHead) -> Result<(), StreamRefusal> {
        self.check(head)?;
        if matches!(&head.kind, StreamKind::Request(request) if request.bypasses_gate()) {
            return Ok(());
        }
        self.links.gate().note_contact();
        let opens = self.links.gate().opens().await;
        opens
            .then_some(())
            .ok_or_else(|| StreamRefusal::NotReady("its data directory is outdated or a copy".to_owned()))
    }

    /// Refuses a stream that is for another node, or from another cluster.
    fn check(&self, head: &StreamHead) -> Result<(), StreamRefusal> {
        let node = *self.raft.node_id();
        if let Some(wanted) = head.target.filter(|wanted| *wanted != node) {
            return Err(StreamRefusal::OtherNode { node, wanted });
        }
        if matches!(head.kind, StreamKind::Request(PeerRequest::Status | PeerRequest::Pledge(_))) {
            return Ok(());
        }
        let ours = self.record.binding().cluster_id();
        let theirs = head.cluster_id;
        if ours.is_none() || ours != theirs {
            return Err(StreamRefusal::OtherCluster { ours, theirs });
        }
        Ok(())
    }

    async fn append(&self, mut send: SendStream, receive: RecvStream) -> Served {
        let mut requests = Box::pin(requests(receive));
        let Some(first) = requests.next().await else { return Ok(()) };
        if !first.entries.is_empty() || first.prev_log_id.is_some() {
            return self.replicate(send, stream::iter([first]).chain(requests)).await;
        }
        write_message(&mut send, &self.ack_heartbeat(first).await).await.map_err(text)?;
        // Ignore errors from responding to later frames: the leader may drop a heartbeat stream after its first answer.
        if let Some(second) = requests.next().await {
            self.check_acknowledged(&second).await?;
            let _ = self.replicate(send, stream::iter([second]).chain(requests)).await;
        }
        Ok(())
    }

    /// Rejects the data directory if the log has lost an acknowledged entry. `heartbeat` is the second frame of a
    /// heartbeat stream, in which the leader sends the last log id that this node has acknowledged.
    async fn check_acknowledged(&self, heartbeat: &AppendEntriesRequest<TypeConfig>) -> Served {
        let Some(acknowledged) = heartbeat.prev_log_id.filter(|_| heartbeat.entries.is_empty()) else { return Ok(()) };
        if self.voter.state().await.map_err(text)?.has_lost(acknowledged, heartbeat.vote) {
            self.links.gate().reject(Cause::LostEntries { acknowledged: acknowledged.index });
        }
        Ok(())
    }

    /// Replies to an empty append request as soon as openraft has seen it. openraft's own reply may wait for the
    /// disk.
    async fn ack_heartbeat(&self, request: AppendEntriesRequest<TypeConfig>) -> Answer<AppendAnswer> {
        let leader = request.vote;
        let arrived = TokioInstant::now();
        let heard = self.raft.with_raft_state(move |state| {
            *state.vote_ref() == leader && state.vote_last_modified().is_some_and(|heard| heard >= arrived)
        });
        tokio::select! {
            // Poll in order: the append request must reach openraft before the state query.
            biased;
            answered = self.raft.append_entries(request) => match answered {
                Ok(Err(AppendError::HigherVote(vote))) => Ok(AppendAnswer::HigherVote(vote.into())),
                Ok(_) => Ok(AppendAnswer::Matching(None)),
                Err(error) => Err(StreamRefusal::NotReady(text(error))),
            },
            Ok(true) = heard => Ok(AppendAnswer::Matching(None)),
        }
    }

    async fn replicate(
        &self,
        mut send: SendStream,
        requests: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static,
    ) -> Served {
        let mut answers = std::pin::pin!(self.raft.stream_append(requests));
        while let Some(answer) = answers.next().await {
            let answer: Answer<AppendAnswer> =
                answer.map(AppendAnswer::from).map_err(|fatal| StreamRefusal::NotReady(text(fatal)));
            write_message(&mut send, &answer).await.map_err(text)?;
        }
        // Ignore the error: the leader may have disconnected.
        let _ = send.finish();
        Ok(())
    }

    /// Receives and installs a Raft snapshot. A corrupt snapshot is rejected before any state changes, and the leader
    /// resends it.
    async fn install(&self, frame: SnapshotFrame, mut send: SendStream, mut receive: RecvStream) -> Served {
        let length = frame.length;
        let (vote, meta) = frame.into_parts().ok_or("a Raft snapshot with an invalid membership")?;
        let answer: Answer<WireVote> = match receive_snapshot(&self.registry, &mut receive, length, vote, &meta).await {
            Ok(state) => {
                let installed = self.raft.install_full_snapshot(vote, Snapshot { meta, snapshot: state.clone() }).await;
                // openraft declines an outdated snapshot, and this is then the last reference.
                threads::drop_elsewhere(state).await;
                installed.map(|response| response.vote.into()).map_err(|fatal| StreamRefusal::NotReady(text(fatal)))
            }
            Err(refusal) => Err(refusal),
        };
        if let Err(refusal) = &answer {
            warn!(%refusal, "a Raft snapshot from the leader was not installed");
        }
        write_message(&mut send, &answer).await.map_err(text)
    }

    async fn answer(&self, from: Hello, request: PeerRequest) -> Answer<PeerResponse> {
        let not_ready = |error: &dyn std::error::Error| StreamRefusal::NotReady(error.to_string());
        Ok(match request {
            PeerRequest::Vote(frame) => {
                let is_transfer = frame.leadership_transfer;
                let voted = self.voter.vote(frame.into(), is_transfer).await;
                PeerResponse::Vote(voted.map_err(|error| not_ready(&error))?.into())
            }
            PeerRequest::PreVote(frame) => {
                let voted = self.voter.pre_vote(frame.into()).await;
                PeerResponse::Vote(voted.map_err(|error| not_ready(&error))?.into())
            }
            PeerRequest::TransferLeader(frame) => {
                let taken = self.raft.handle_transfer_leader(frame.into()).await;
                PeerResponse::TransferLeader(taken.map_err(|error| not_ready(&error))?.into())
            }
            PeerRequest::Status => PeerResponse::Status(self.presence(&from)),
            PeerRequest::MajorityRoundTrip => PeerResponse::MajorityRoundTrip(self.leadership.offer().map(millis)),
            PeerRequest::MemberReport if self.raft.is_leader() => {
                PeerResponse::MemberReport(self.answered.lock().clone().into_iter().collect())
            }
            PeerRequest::MemberReport => return Err(StreamRefusal::NotReady("it does not lead".to_owned())),
            PeerRequest::Pledge(request) => PeerResponse::Pledge(self.pledge(request).await?),
            PeerRequest::Join(request) => PeerResponse::Membership(self.join(&from, request).await),
            PeerRequest::Introduce(introduction) => PeerResponse::Introduced(KnownProcesses {
                running_at: self.duplicates.other_process(&from, &introduction).await,
                incarnation: self.registry.read(|registry| registry.incarnation_of(from.node_id.0)),
            }),
            PeerRequest::Process => PeerResponse::Process(self.process),
            PeerRequest::RoomSnapshot(index) => PeerResponse::RoomSnapshot(self.registry.copy_of(index).await),
            PeerRequest::Leave(node) => PeerResponse::Membership(self.membership.leave(node).await),
            PeerRequest::RemoveDead(node) => PeerResponse::Membership(self.membership.remove_dead(node).await),
            PeerRequest::Application(request) => PeerResponse::Application(match self.handler.get() {
                Some(handler) => handler.handle(from.node_id.0, request).await,
                None => ApplicationResponse::Refused(ApplicationRefusal::NotReady("it is starting".to_owned())),
            }),
        })
    }

    async fn join(&self, from: &Hello, request: JoinRequest) -> JoinAnswer {
        match self.duplicates.check_join(from, &request).await {
            Ok(()) => self.membership.join(request).await,
            Err(reason) => JoinAnswer::Refused(reason),
        }
    }

    fn presence(&self, asker: &Hello) -> Presence {
        let Own { node, member, expect } = self.discovery.own();
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let applied = metrics.last_applied.map_or(0, |id| id.index);
        // Followers say so too, because a removed node does not know a leader that has joined after it.
        let has_leader = metrics.state.is_leader()
            || metrics.current_leader.is_some_and(|leader| self.answered.lock().contains_key(&leader));
        let disowns = has_leader && metrics.membership_config.get_node(&asker.node_id.0).is_none();
        Presence { node, member, expect, standing: Standing::from(&self.record.binding()), applied, disowns }
    }

    /// Answers a peer's request for a pledge (a promise to join its new cluster). Saves a granted pledge to disk first.
    async fn pledge(&self, request: PledgeRequest) -> Answer<PledgeAnswer> {
        let record = Arc::clone(&self.record);
        let own = self.discovery.own();
        let answered = threads::blocking(move || {
            let mut answer = None;
            let written = record.update(|binding| {
                let (next, said) = answer_pledge(&own, binding, &request);
                answer = Some(said);
                next
            });
            written.map(|_| answer)
        });
        match answered.await {
            Ok(Ok(Some(answer))) => Ok(answer),
            Ok(Ok(None)) => Err(StreamRefusal::NotReady("it cannot decide".to_owned())),
            Ok(Err(error)) => Err(StreamRefusal::NotReady(text(error))),
            Err(error) => Err(StreamRefusal::NotReady(text(error))),
        }
    }
}

/// Yields the leader's append requests until the stream ends or a request cannot be decoded.
fn requests(receive: RecvStream) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static {
    stream::unfold(receive, |mut receive| async move {
        let frame: Option<AppendFrame> = match read_message(&mut receive).await {
            Ok(frame) => frame,
            Err(error) => {
                debug!(%error, "a leader's stream broke off");
                None
            }
        };
        frame?.into_request().map(|request| (request, receive))
    })
}
