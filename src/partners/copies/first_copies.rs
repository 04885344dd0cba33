//! Asks for the copies of rooms that changed while this server had no partner.

use std::{sync::atomic::Ordering, time::Duration};

use tokio::time::sleep;

use super::moments::ROOMS_PER_MOMENT;
use crate::{partners::Partners, room::Effect};

/// The pause after each group of rooms: the default interval between copies.
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// The pauses are shortened so that all rooms are asked within this time.
const SPREAD_MAX: Duration = Duration::from_secs(2);

impl Partners {
    pub(super) async fn request_first_copies(self) {
        let mut chosen = self.chosen();
        while chosen.wait_for(|partners| !partners.is_empty()).await.is_ok() {
            self.ask_waiting_rooms().await;
            // The sender lives as long as `self`.
            let _ = chosen.changed().await;
        }
    }

    async fn ask_waiting_rooms(&self) {
        let mut rooms = self.inner.manager.rooms();
        rooms.retain(|room| room.core().awaits_standby.load(Ordering::Relaxed));
        let groups = rooms.chunks(ROOMS_PER_MOMENT);
        let count = u32::try_from(groups.len()).unwrap_or(u32::MAX);
        for group in groups {
            for room in group {
                room.core().ask(Effect::Copy);
            }
            sleep(PAUSE_MAX.min(SPREAD_MAX / count)).await;
        }
    }
}
