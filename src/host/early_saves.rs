//! Paces the snapshots that stand in for copies while a server has no standby. Time is passed in.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::util::rate::Budget;

const PERIOD: Duration = Duration::from_secs(1);
/// Limits a room's snapshots to 1 % of a core.
const PAUSE_FACTOR: u32 = 100;
const ROOM_KIB_PER_SECOND: u32 = 128;
const SERVER_KIB_PER_SECOND: u32 = 4 * 1024;
/// What a snapshot counts for at least, which limits a server to 1,024 a second.
const KIB_MIN: u32 = 4;

#[derive(Debug, Default)]
pub(crate) struct EarlySaves(Mutex<Budget>);

impl EarlySaves {
    /// Returns when to save a room that has just changed, by the size and the CPU time of its last snapshot; `None` if
    /// that is not `within` this time.
    pub(crate) fn plan(&self, bytes: usize, cost: Duration, within: Duration, now: Instant) -> Option<Instant> {
        let time_of_size = Duration::from_secs(bytes.div_ceil(1024) as u64).max(PERIOD * KIB_MIN);
        let mut server = self.0.lock();
        let wait = PERIOD
            .max(cost * PAUSE_FACTOR)
            .max(time_of_size / ROOM_KIB_PER_SECOND)
            .max(server.debt(now, Duration::ZERO));
        (wait < within).then(|| {
            server.spend(now, time_of_size / SERVER_KIB_PER_SECOND);
            now + wait
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL: Duration = Duration::from_secs(30);

    #[test]
    fn large_or_costly_state_is_saved_less_often() {
        let now = Instant::now();
        let wait =
            |bytes, cost_ms| Some(EarlySaves::default().plan(bytes, Duration::from_millis(cost_ms), USUAL, now)? - now);
        let waits = [wait(100, 0), wait(1 << 20, 0), wait(100, 50), wait(16 << 20, 0)];
        assert_eq!(waits.map(|wait| wait.map(|wait| wait.as_secs())), [Some(1), Some(8), Some(5), None]);
    }

    #[test]
    fn many_rooms_share_the_limit_of_their_server() {
        let (saves, now) = (EarlySaves::default(), Instant::now());
        let waits: Vec<_> = (0..5_000).filter_map(|_| saves.plan(100, Duration::ZERO, USUAL, now)).collect();
        assert_eq!([waits[1_000], waits[4_999]].map(|time| (time - now).as_secs()), [1, 4]);
    }
}
