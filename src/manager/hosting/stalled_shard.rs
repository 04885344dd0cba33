//! How long a drain waits for a stalled shard. Its rooms run meanwhile: a move or a last save would only freeze them.

use std::time::Duration;

use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::time::sleep;

use crate::{
    adapter::{Consistency, DistributedAdapter, retry},
    model::RoomId,
    room::RoomHandle,
};

/// The more rooms would lose their last state, the longer a stop may take.
const WAIT_PER_ROOM: Duration = Duration::from_secs(1);
const WAIT_MIN: Duration = Duration::from_secs(5);
/// Added for a master whose writes are paused: it is alive, and a pause ends by itself.
const WAIT_FOR_PAUSE: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(100);

/// Returns whether the shard of one of these rooms has returned in time. `waited` counts towards that time.
pub(super) async fn wait_for_any_shard(
    adapter: &(dyn DistributedAdapter + 'static),
    rooms: &[RoomHandle],
    waited: Duration,
) -> bool {
    let mut reads: FuturesUnordered<_> = rooms.iter().map(|room| wait_for_shard(adapter, room.id())).collect();
    tokio::select! {
        biased;
        _ = reads.next() => true,
        () = wait_for_timeout(rooms.len(), waited, || adapter.has_paused_master()) => false,
    }
}

async fn wait_for_shard(adapter: &(dyn DistributedAdapter + 'static), room_id: &RoomId) {
    // Only a request finds out that the shard is back.
    while retry(|| adapter.room(room_id, Consistency::Linearizable)).await.is_ok()
        && adapter.is_room_stalled(room_id).await
    {
        sleep(POLL).await;
    }
}

async fn wait_for_timeout(stalled_rooms: usize, waited: Duration, is_paused: impl Fn() -> bool) {
    let whole = WAIT_PER_ROOM * u32::try_from(stalled_rooms).unwrap_or(u32::MAX);
    sleep(whole.saturating_sub(waited).max(WAIT_MIN)).await;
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
        for (rooms, waited, is_paused, seconds) in
            [(1, 0, false, 5), (40, 0, false, 40), (40, 10, false, 30), (1, 0, true, 20)]
        {
            let began = Instant::now();
            wait_for_timeout(rooms, Duration::from_secs(waited), || is_paused).await;
            assert_eq!(began.elapsed().as_secs(), seconds);
        }
    }
}
