//! Answers the calls of other nodes.

use std::sync::Arc;

use tokio::time::timeout;

use super::{
    conditional, death_reports,
    event_codec::{decode_event, publish_decoded},
    leader::Leader,
    leases::{Leases, Renewal},
    route::COMMIT_MAX,
};
use crate::{
    adapter::EventHub,
    clock::{Clock, millis},
    raft::{
        heartbeats::Urgency,
        learners::{Learners, audience::Audience},
        member::service::PeerHandler,
        peers::messages::{ApplicationRefusal, ApplicationRequest, ApplicationResponse, ReadIndex},
        quota::meter::SpaceMeter,
        storage::{RaftHandle, state::shared_registry::SharedRegistry},
        types::NodeNumber,
    },
    util::boxed::boxed,
};

/// Handles requests of other nodes. Holding a `RaftNode` here would create a reference cycle.
#[derive(Debug)]
pub(super) struct RequestHandler {
    pub(super) raft: RaftHandle,
    pub(super) registry: SharedRegistry,
    pub(super) leader: Arc<Leader>,
    pub(super) learners: Learners,
    pub(super) leases: Arc<Leases>,
    pub(super) meter: Arc<SpaceMeter>,
    pub(super) hub: EventHub,
    pub(super) clock: Clock,
}

impl PeerHandler for RequestHandler {
    boxed!(
        RequestHandler,
        async fn handle(&self, from: NodeNumber, request: ApplicationRequest) -> ApplicationResponse {
            match request {
                ApplicationRequest::Forward(batch) => {
                    // The forwarding node stops waiting after this timeout too.
                    let proposed = timeout(COMMIT_MAX, self.leader.propose(batch)).await;
                    let silence = || Err(ApplicationRefusal::Unknown("no quorum answered".to_owned()));
                    proposed
                        .unwrap_or_else(|_| silence())
                        .map_or_else(ApplicationResponse::Refused, ApplicationResponse::Replies)
                }
                ApplicationRequest::ReadIndex => match self.leader.confirm(Urgency::Now).await {
                    Ok(log_id) => {
                        self.learners.send_now(&Audience::Nodes(vec![from]), log_id.index);
                        ApplicationResponse::ReadIndex(ReadIndex::new(log_id))
                    }
                    Err(refusal) => ApplicationResponse::Refused(refusal),
                },
                ApplicationRequest::Heartbeat(server) => match self.leases.heartbeat(&server).await {
                    Ok(Renewal::Granted(length)) => ApplicationResponse::Lease(millis(length)),
                    Ok(Renewal::Over(reply)) => ApplicationResponse::Replies(vec![reply]),
                    Err(refusal) => ApplicationResponse::Refused(refusal),
                },
                ApplicationRequest::LastHeartbeats => {
                    ApplicationResponse::LastHeartbeats(self.leases.last_heartbeats().into_iter().collect())
                }
                ApplicationRequest::ReportDeath(server) => ApplicationResponse::ReportReceipt(
                    death_reports::receive(&self.raft, &self.leases, &server, from).await,
                ),
                ApplicationRequest::Space => ApplicationResponse::Space(self.meter.report()),
                ApplicationRequest::LeastFree(bytes) => {
                    self.meter.set_least_free(bytes);
                    ApplicationResponse::Done
                }
                ApplicationRequest::WallClock => ApplicationResponse::WallClock(self.clock.reading()),
                ApplicationRequest::Publish(events) => {
                    publish_decoded(&self.hub, events.iter().map(|event| decode_event(event)).collect());
                    ApplicationResponse::Done
                }
                ApplicationRequest::PublishConditional(events) => {
                    ApplicationResponse::Accepted(conditional::receive(&events, &self.registry, &self.hub))
                }
            }
        }
    );
}
