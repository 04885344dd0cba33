//! Runs one attempt of a claimed call, and records its outcome.

use std::{sync::Arc, time::Duration};

use tokio::time::{sleep, timeout};

use super::{Caller, Service, retry_pause};
use crate::{
    adapter::{AdapterResult, retry},
    calls::peers::PeerMessage,
    clock::millis,
    registry::{CALL_CLAIM_MS, CallChange, StoredCall},
    util::{log_limit::log_limited, test_mode},
};

const RENEWAL: Duration = Duration::from_millis(CALL_CLAIM_MS / 3);
/// How long a failed attempt keeps its place, unless another one succeeds. This limits the load of an outage.
const COOL_DOWN: Duration = Duration::from_secs(1);

/// A call that this server has claimed.
pub(super) struct Claim {
    pub(super) caller: Arc<Caller>,
    pub(super) service: Arc<Service>,
    pub(super) stored: StoredCall,
}

impl Claim {
    /// Returns whether the call has succeeded.
    pub(super) async fn run(self) -> bool {
        let renewal = CallChange::Renew(claim_ms(self.stored.unfinished));
        if let lost_attempts @ 1.. = self.stored.unfinished.saturating_sub(1) {
            let service = &self.service.name;
            let room = &self.stored.call.sender;
            let id = &self.stored.call.id;
            log_limited!(warn, %service, %room, %id, lost_attempts, "a service is called again: its server has ended or stalled");
            self.record(&renewal).await;
        }
        let result = tokio::select! {
            biased;
            result = self.caller.until_given_up(self.caller.attempt(&self.service, &self.stored)) => result,
            () = self.keep_renewing(&renewal) => return false,
        };
        let (outcome, change) = match result {
            Ok(outcome) => (Some(outcome), CallChange::Remove),
            Err(error) if error.is_permanent => (error.outcome(), CallChange::Fail(error.text)),
            Err(error) => (None, CallChange::Postpone(self.pause_ms(), error.text)),
        };
        if let Some(outcome) = outcome
            && let Some(server_id) = self.stored.reply_to.clone()
        {
            self.caller
                .peers
                .reply(server_id, PeerMessage::ServiceAnswer { id: self.stored.call.id.to_string(), outcome });
        }
        self.record(&change).await;
        if matches!(change, CallChange::Postpone(..)) {
            self.caller.given_up.run_until_cancelled(timeout(COOL_DOWN, self.service.succeeded.notified())).await;
        }
        change == CallChange::Remove
    }

    /// The random part separates the calls that have failed together.
    fn pause_ms(&self) -> u64 {
        let longest =
            if self.caller.given_up.is_cancelled() { Duration::ZERO } else { retry_pause(self.stored.attempts) };
        millis(longest.mul_f64(f64::midpoint(1.0, test_mode::share_of_wait())))
    }

    async fn keep_renewing(&self, renewal: &CallChange) {
        loop {
            sleep(RENEWAL).await;
            // After a failure, another server may call the service too.
            let _ = self.update(renewal.clone()).await;
        }
    }

    async fn record(&self, change: &CallChange) {
        let _ = retry(|| self.update(change.clone())).await;
    }

    async fn update(&self, change: CallChange) -> AdapterResult<()> {
        self.caller.adapter.update_calls(&self.service.name, vec![self.stored.update(change)]).await
    }
}

/// How long an attempt's claim outlasts its server. It grows, because the call may be what crashes the servers or blocks
/// their threads. The random part separates such a call from those that ran beside it.
fn claim_ms(unfinished: u32) -> u64 {
    let least = millis(match unfinished {
        ..=1 => return CALL_CLAIM_MS,
        2 => Duration::from_secs(10),
        3 => Duration::from_mins(5),
        _ => Duration::from_hours(1),
    });
    rand::random_range(least..2 * least)
}
