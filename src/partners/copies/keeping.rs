//! The standby's side: stores copies of other servers' rooms, and serves them to the next owners.

use std::time::Duration;

use metrics::gauge;
use quinn::{RecvStream, SendStream};
use tokio::time::{Instant, sleep};

use super::{Copies, frame::Wanted};
use crate::{
    host::Standby,
    model::NodeId,
    partners::{Partners, roster::ASKED_FOR, stream},
    quic::{QuicError, write_frame},
};

/// Interval for updating metrics and expiring copies.
const PERIOD: Duration = Duration::from_secs(1);

impl Copies {
    /// Receives room copies from their owner's stream, and stores them.
    pub(in crate::partners) async fn keep(
        &self,
        send: &mut SendStream,
        receive: &mut RecvStream,
    ) -> Result<(), QuicError> {
        let source = self.store.lock().new_source();
        let ended = async {
            while let Some(updates) = stream::read(receive).await? {
                let receipt = self.store.lock().apply(source, updates, Instant::now());
                stream::write(send, &receipt).await?;
            }
            Ok(())
        }
        .await;
        self.store.lock().release_all(source, Instant::now());
        ended
    }

    /// Serves a fetch from the new owner `taker`, which may retry if the connection is lost.
    pub(in crate::partners) async fn hand_out(
        &self,
        taker: NodeId,
        send: &mut SendStream,
        receive: &mut RecvStream,
    ) -> Result<(), QuicError> {
        let wanted: Wanted = stream::expect(receive).await?;
        let reserved = self.store.lock().reserve(&wanted, taker, Instant::now());
        let (offers, contents): (Vec<_>, Vec<_>) = reserved.into_iter().unzip();
        stream::write(send, &offers).await?;
        for content in contents {
            write_frame(send, content).await?;
        }
        stream::read::<()>(receive).await?;
        self.store.lock().delete_reserved(&wanted, taker);
        Ok(())
    }
}

impl Partners {
    pub(super) async fn maintain_copies(self) {
        let Copies { outbox, outbox_changed, store, .. } = &*self.inner.copies;
        let mut outage_at = Instant::now();
        loop {
            sleep(PERIOD).await;
            let now = Instant::now();
            // Nobody can take a room over in an outage, so that time does not count.
            if self.inner.manager.lacks_lease() {
                outage_at = now;
                self.inner.roster.lock().keep_asking(now);
            }
            // Keep copies for one extra lease: a dead owner's rooms may stay unclaimed until its lease expires.
            let kept_for = self.inner.manager.adapter().lease().length + ASKED_FOR;
            if now - outage_at >= kept_for {
                store.lock().expire(kept_for, now);
            }
            #[expect(clippy::cast_precision_loss, reason = "it is far below 2^53")]
            gauge!("roomraft_standby_bytes").set(store.lock().bytes() as f64);
            let lag = outbox.lock().take_lag(now);
            gauge!("roomraft_standby_lag_seconds").set(if self.inner.copies.exists() { lag } else { Duration::ZERO });
            outbox.lock().retry_refused(now);
            outbox_changed.notify_one();
        }
    }
}
