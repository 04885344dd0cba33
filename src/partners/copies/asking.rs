//! Asks one server for copies, for as long as it may be alive.
//!
//! During a takeover both servers are busy, and their connection ends if one of them is silent for a second. So a
//! server is waited for while it is connected, and is dialled again while it is registered.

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

/// Time between two attempts. They are counted instead of the time, so that a stall of this server uses up only one.
const ATTEMPT: Duration = Duration::from_millis(100);
/// How many attempts in a row may bring nothing: about the 5 s after which a server whose threads are stuck loses its lease.
const ATTEMPTS_MAX: u32 = 50;
/// The same for a server that was out of reach for that long already.
const LAST_ATTEMPTS_MAX: u32 = 10;
/// How many failed dials show that. Each takes 2 s if nobody answers.
const FAILED_DIALS: u32 = 3;

/// A copy that has arrived.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) offer: Offer,
    pub(super) offered_at: Instant,
    pub(super) content: Bytes,
}

impl Partners {
    /// The copies that a server has of these rooms; fewer if it is gone.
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
        let mut in_vain = 0;
        loop {
            let (next_attempt, before) = (Instant::now() + ATTEMPT, found.len());
            // A dial goes on after this timeout.
            let asked = match timeout_at(next_attempt, holder.open(Kind::Fetch)).await {
                Ok(Ok((send, receive))) => ask(send, receive, wanted, found).await,
                Ok(Err(error)) => Err(error),
                Err(_) => Err(late(holder)),
            };
            let Err(error) = asked else { return Ok(()) };
            in_vain = if found.len() > before { 0 } else { in_vain + 1 };
            if in_vain == attempts_max || !self.inner.roster.lock().is_online(holder.attribute()) {
                return Err(error);
            }
            sleep_until(next_attempt).await;
        }
    }
}

/// Asks for the copies that are not `found` yet. Ends when all have arrived, or with the connection.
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
    // If this fails the connection is lost, and the copies expire there.
    let _ = send.finish();
    Ok(())
}

fn late(holder: &Partner) -> QuicError {
    QuicError::Deadline { address: holder.attribute().address.clone() }
}
