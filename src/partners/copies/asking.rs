//! Requests copies from one server, and retries while that server may be alive.
//!
//! During a takeover, either server may be busy for long enough to hit the connection's 1 s idle timeout. A request
//! therefore waits while the connection is open, and reconnects while the other server is registered.

use std::time::Duration;

use bytes::Bytes;
use quinn::{RecvStream, SendStream};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::frame::{Offer, Wanted};
use crate::{
    partners::{Kind, Partner, Partners, roster::ASKED_FOR, stream},
    quic::{QuicError, read_frame},
    registry::limits::SNAPSHOT_BYTES_MAX,
    util::log_limit::log_limited,
};

/// Interval between fetch attempts. The retry loop counts attempts instead of measuring elapsed time. Otherwise, a
/// pause of this process could use up the time for all retries.
const ATTEMPT: Duration = Duration::from_millis(100);
/// Limit on consecutive attempts without progress: about 5 s, after which a stalled server loses its lease.
const ATTEMPTS_MAX: u32 = 50;
/// Lower attempt limit for a server that has already been unreachable for about 5 s.
const LAST_ATTEMPTS_MAX: u32 = 10;
/// Number of failed dials after which `LAST_ATTEMPTS_MAX` applies. An unanswered dial takes 2 s.
const FAILED_DIALS: u32 = 3;

/// A copy of a room's state, fetched from a standby.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) offer: Offer,
    pub(super) offered_at: Instant,
    pub(super) content: Bytes,
}

impl Partners {
    /// Fetches the wanted copies from `holder`. The result is partial if that server fails.
    pub(super) async fn copies_of(&self, holder: &Partner, wanted: &Wanted) -> Vec<Found> {
        let mut found = Vec::new();
        let asked = timeout(ASKED_FOR, self.keep_asking(holder, wanted, &mut found)).await;
        if let Err(error) = asked.unwrap_or_else(|_| Err(late(holder))) {
            let server = &holder.server().server_id;
            log_limited!(warn, %server, %error, "a server that may have copies of rooms has not sent them");
        }
        found
    }

    async fn keep_asking(&self, holder: &Partner, wanted: &Wanted, found: &mut Vec<Found>) -> Result<(), QuicError> {
        let attempts_max = if holder.peer().failed_dials() < FAILED_DIALS { ATTEMPTS_MAX } else { LAST_ATTEMPTS_MAX };
        let mut failed_attempts = 0;
        loop {
            let next_attempt = Instant::now() + ATTEMPT;
            let before = found.len();
            // The dial continues in the background after this timeout.
            let asked = match timeout_at(next_attempt, holder.open(Kind::Fetch)).await {
                Ok(Ok((send, receive))) => ask(send, receive, wanted, found).await,
                Ok(Err(error)) => Err(error),
                Err(_) => Err(late(holder)),
            };
            let Err(error) = asked else { return Ok(()) };
            failed_attempts = if found.len() > before { 0 } else { failed_attempts + 1 };
            if failed_attempts == attempts_max || !self.inner.roster.lock().is_online(holder.attribute()) {
                return Err(error);
            }
            sleep_until(next_attempt).await;
        }
    }
}

/// Requests the copies that are not in `found` yet, and waits until they arrive or the connection is lost.
async fn ask(
    mut send: SendStream,
    mut receive: RecvStream,
    wanted: &Wanted,
    found: &mut Vec<Found>,
) -> Result<(), QuicError> {
    let is_missing = |position: &usize| found.iter().all(|copy| copy.offer.position != *position);
    let missing: Vec<usize> = (0..wanted.len()).filter(is_missing).collect();
    stream::write(&mut send, &missing.iter().map(|position| &wanted[*position]).collect::<Vec<_>>()).await?;
    let offers: Vec<Offer> = stream::expect(&mut receive).await?;
    let offered_at = Instant::now();
    for offer in offers {
        let content = read_frame(&mut receive, SNAPSHOT_BYTES_MAX).await?;
        let (Some(content), Some(&position)) = (content, missing.get(offer.position)) else {
            return Err(QuicError::Malformed("a copy was offered and not sent, or was not asked for".to_owned()));
        };
        found.push(Found { offer: Offer { position, ..offer }, offered_at, content: content.into() });
    }
    // If this fails the connection is lost, and the copies expire on the standby.
    let _ = send.finish();
    Ok(())
}

fn late(holder: &Partner) -> QuicError {
    QuicError::Deadline { address: holder.attribute().address.clone() }
}
