//! How long a drain waits for a stalled shard. Its rooms run meanwhile: a move or a last save would only freeze them.

use std::time::Duration;

use tokio::time::sleep;

use crate::{
    adapter::{Consistency, DistributedAdapter, retry},
    model::RoomId,
};

/// The more rooms would lose their last state, the longer a stop may take.
const WAIT_PER_ROOM: Duration = Duration::from_secs(1);
const WAIT_MIN: Duration = Duration::from_secs(5);
/// Added for a master whose writes are paused: it is alive, and a pause ends by itself.
const WAIT_FOR_PAUSE: Duration = Duration::from_secs(15);

/// Returns whether the shard of `room_id`, which is one of `stalled_rooms`, has returned in time.
pub(super) async fn wait_for_shard(
    adapter: &(dyn DistributedAdapter + 'static),
    room_id: &RoomId,
    stalled_rooms: usize,
) -> bool {
    tokio::select! {
        biased;
        _ = retry(|| adapter.room(room_id, Consistency::Linearizable)) => true,
        () = wait_for_timeout(stalled_rooms, || adapter.has_paused_master()) => false,
    }
}

async fn wait_for_timeout(stalled_rooms: usize, is_paused: impl Fn() -> bool) {
    sleep(WAIT_MIN.max(WAIT_PER_ROOM * u32::try_from(stalled_rooms).unwrap_or(u32::MAX))).await;
    if is_paused() {
        sleep(WAIT_FOR_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn wait_grows_with_the_rooms_and_is_longer_for_a_pause() {
        for (rooms, is_paused, seconds) in [(1, false, 5), (40, false, 40), (1, true, 20), (40, true, 55)] {
            let began = Instant::now();
            wait_for_timeout(rooms, || is_paused).await;
            assert_eq!(began.elapsed().as_secs(), seconds);
        }
    }
}
