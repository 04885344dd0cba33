//! Logs each lost connection of a player, so that an operator can look up its cause.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::room::{DisconnectCause, Player};

/// Clients can cause these lines in bulk. Those above `LINES_MAX` in a `PERIOD` are logged at DEBUG.
const LINES_MAX: u64 = 600;
const PERIOD: Duration = Duration::from_mins(1);

/// The start of the current period, and the number of its lines.
#[derive(Debug, Default)]
pub(crate) struct DisconnectLog(Mutex<Option<(Instant, u64)>>);

impl DisconnectLog {
    pub(crate) fn write(&self, player: &Player, cause: DisconnectCause) {
        let room = player.room_id();
        let player = player.id();
        if self.count_line() <= LINES_MAX {
            tracing::info!(target: "roomraft::players", %room, %player, %cause, "a player is disconnected");
        } else {
            tracing::debug!(target: "roomraft::players", %room, %player, %cause, "a player is disconnected");
        }
    }

    fn count_line(&self) -> u64 {
        let mut period = self.0.lock();
        period.take_if(|(start, _)| start.elapsed() >= PERIOD);
        let (_, lines) = period.get_or_insert_with(|| (Instant::now(), 0));
        *lines += 1;
        *lines
    }
}
