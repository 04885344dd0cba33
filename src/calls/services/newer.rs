//! Has a server of a newer release run an attempt whose fields this release would drop.
//!
//! The asking server keeps the claim and its place, so the attempt counts once, and the other server gets no more
//! calls than there are places.

use std::{cmp::Reverse, sync::Arc, time::Duration};

use tokio::time::{Instant, timeout};

use super::{Caller, Service, ServiceError};
use crate::{
    adapter::Freshness,
    calls::{
        answer::Outcome,
        peers::{Attempted, PeerMessage, RemoteAttempt},
    },
    model::{ServerId, ServerRegistration, ServerStatus},
    registry::StoredCall,
    util::task::spawn,
};

/// After about 20 minutes of failures, the newer release may be what fails.
const ATTEMPTS_MAX: u32 = 30;
/// Covers the wait for a place there, and the attempt.
const ANSWER_MAX: Duration = Duration::from_secs(70);
const LIVENESS_POLL: Duration = Duration::from_secs(1);

impl Caller {
    /// Runs one attempt, here or on a server of a newer release.
    pub(super) async fn attempt(&self, service: &Service, stored: &StoredCall) -> Result<Outcome, ServiceError> {
        let StoredCall { call, attempts, .. } = stored;
        let may_be_newer = *attempts <= ATTEMPTS_MAX && !service.is_of_this_release(call);
        let newer = if may_be_newer { self.newer_servers(service).await } else { Vec::new() };
        if !newer.is_empty()
            && let Some(result) = service.attempt_or_leave(call, *attempts).await
        {
            return result;
        }
        for server in &newer {
            match self.ask_to_attempt(server, service, stored).await? {
                Attempted::Declined => {}
                Attempted::Done(outcome) => return Ok(outcome),
                Attempted::Failed { text, is_permanent } => return Err(ServiceError { text, is_permanent }),
            }
        }
        service.attempt(call, *attempts).await
    }

    /// The newest comes first.
    async fn newer_servers(&self, service: &Service) -> Vec<ServerId> {
        let mut servers = self.adapter.server_list(Freshness::Cached).await.unwrap_or_default().to_vec();
        let is_newer = |server: &ServerRegistration| server.metadata.release() > service.release;
        servers.retain(|server| server.status != ServerStatus::Offline && is_newer(server));
        servers.sort_by_cached_key(|server| (Reverse(server.metadata.release()), rand::random::<u32>()));
        servers.into_iter().map(|server| server.server_id).collect()
    }

    async fn ask_to_attempt(
        &self,
        server: &ServerId,
        service: &Service,
        stored: &StoredCall,
    ) -> Result<Attempted, ServiceError> {
        let (address, mut answers, _awaiting) = self.peers.return_address();
        let attempt = Box::new(RemoteAttempt { call: stored.call.clone(), attempt: stored.attempts, address });
        self.peers.send(Some(server), &PeerMessage::Attempt { to: server.clone(), attempt }).await?;
        let began = Instant::now();
        loop {
            if let Ok(Some(PeerMessage::Attempted { result, .. })) = timeout(LIVENESS_POLL, answers.recv()).await {
                return Ok(result);
            }
            if began.elapsed() > ANSWER_MAX || !self.newer_servers(service).await.contains(server) {
                return Err(format!("server {server}, of a newer release, has not answered").into());
            }
        }
    }

    pub(crate) fn attempt_for_older(self: &Arc<Self>, RemoteAttempt { call, attempt, address }: RemoteAttempt) {
        let caller = Arc::clone(self);
        spawn(self.tasks.track_future(async move {
            let result = match caller.table.service(&call.service).filter(|_| !caller.stopping.is_cancelled()) {
                None => Attempted::Declined,
                Some(service) => match caller.until_given_up(service.attempt(&call, attempt)).await {
                    Ok(outcome) => Attempted::Done(outcome),
                    Err(ServiceError { text, is_permanent }) => Attempted::Failed { text, is_permanent },
                },
            };
            let answer = PeerMessage::Attempted { ticket: address.ticket, result };
            // Without the answer, the call is repeated.
            let _ = caller.peers.send(Some(&address.server), &answer).await;
        }));
    }
}
