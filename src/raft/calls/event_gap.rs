//! Remembers that a node has missed events, until a marker is on its way there.

use std::{sync::Arc, time::Duration};

use tokio::{
    sync::Notify,
    time::{Instant, sleep_until},
};

use super::event_codec::{Encoded, GAP_MARKER};

/// The least time between two markers to one node.
const MARKER_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Gap {
    /// Holds a permit after a loss.
    pub(super) lost: Arc<Notify>,
    paused_until: Option<Instant>,
}

impl Gap {
    pub(super) fn new(lost: Arc<Notify>) -> Self {
        Self { lost, paused_until: None }
    }

    /// Waits until a marker is due. Cancel-safe.
    pub(super) async fn marker(&mut self) -> Encoded {
        if let Some(end) = self.paused_until {
            sleep_until(end).await;
            self.paused_until = None;
        }
        self.lost.notified().await;
        self.paused_until = Some(Instant::now() + MARKER_PAUSE);
        Encoded { bytes: GAP_MARKER.to_vec(), reports_loss: true }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn losses_get_one_marker_a_second_until_they_end() {
        let mut gap = Gap::new(Arc::default());
        let began = Instant::now();
        for second in 0..3 {
            gap.lost.notify_one();
            gap.lost.notify_one();
            gap.marker().await;
            assert_eq!(began.elapsed().as_secs(), second);
        }
        assert!(timeout(Duration::from_hours(1), gap.marker()).await.is_err());
    }
}
