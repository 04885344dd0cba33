//! Sends the copies of all rooms to one standby: the best partner that is connected.

use std::{sync::Arc, time::Duration};

use metrics::counter;
use quinn::{RecvStream, SendStream};
use tokio::time::{Instant, sleep};

use super::{Copies, batch::Encoded, frame::Receipt};
use crate::{
    partners::{Kind, Partner, stream},
    quic::QuicError,
    util::log_limit::log_limited,
};

/// Delay before sending a batch, so that copies made at about the same time share one write.
const GATHER: Duration = Duration::from_millis(2);
/// Polling interval for a better standby while the preferred partner is disconnected.
const CONNECTION_CHECK: Duration = Duration::from_millis(50);

impl Copies {
    pub(super) async fn keep_sending(self: Arc<Self>) {
        loop {
            let Some(standby) = self.best_other_than(None).await else { continue };
            let failed = tokio::select! {
                sent = self.send_to(&standby) => sent.err(),
                _ = self.best_other_than(Some(&standby)) => None,
            };
            self.outbox.lock().restart(Instant::now());
            if let Some(error) = failed {
                tracing::debug!(server = %standby.server().server_id, %error, "the stream to the standby was lost");
                sleep(CONNECTION_CHECK).await;
            }
        }
    }

    pub(in crate::partners) fn was_refused_within(&self, period: Duration) -> bool {
        self.refused_at.lock().is_some_and(|time| time.elapsed() < period)
    }

    /// Waits until the best connected partner differs from `present`, and returns it.
    async fn best_other_than(&self, present: Option<&Partner>) -> Option<Partner> {
        let mut partners = self.partners.clone();
        loop {
            let chosen = partners.borrow_and_update().clone();
            let best = chosen.iter().find(|partner| partner.round_trip().is_some());
            if best != present {
                return best.cloned();
            }
            tokio::select! {
                Ok(()) = partners.changed() => {}
                () = sleep(CONNECTION_CHECK), if best != chosen.first() => {}
                else => std::future::pending().await,
            }
        }
    }

    async fn send_to(&self, standby: &Partner) -> Result<(), QuicError> {
        let (mut send, mut receive) = standby.open(Kind::Copies).await?;
        // Give priority to relayed players' traffic on the same connection. Ignore an error: if the stream is already
        // lost, the first write fails too.
        let _ = send.set_priority(-1);
        tokio::try_join!(self.write_updates(&mut send), self.read_receipts(standby, &mut receive)).map(drop)
    }

    async fn write_updates(&self, send: &mut SendStream) -> Result<(), QuicError> {
        loop {
            let batch = self.outbox.lock().next_batch(Instant::now());
            if let Some(batch) = batch {
                let Encoded { updates, compared } = batch.encode();
                self.outbox.lock().note(compared);
                // While this waits for a slow standby, newer copies replace those in the outbox.
                stream::write(send, &updates).await?;
            } else {
                self.outbox_changed.notified().await;
                sleep(GATHER).await;
            }
        }
    }

    async fn read_receipts(&self, standby: &Partner, receive: &mut RecvStream) -> Result<(), QuicError> {
        loop {
            let refused: Receipt = stream::expect(receive).await?;
            let is_any_refused = !refused.is_empty();
            let refused = self.outbox.lock().confirm(refused, Instant::now());
            if is_any_refused {
                self.outbox_changed.notify_one();
            }
            if let Some(room) = refused.first() {
                *self.refused_at.lock() = Some(Instant::now());
                counter!("roomraft_standby_refusals_total").increment(refused.len() as u64);
                let server = &standby.server().server_id;
                log_limited!(warn, %room, %server, "the standby has refused a room's copy: its memory for copies is full, or the room has a new owner");
            }
        }
    }
}
