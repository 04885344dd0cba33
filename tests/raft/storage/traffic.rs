//! Checkpoints and starts neither read nor write the rooms that have not changed.

use super::stored_rooms::StoredRooms;
use crate::time::idle;

/// Returns how many bytes this thread has read and written.
fn traffic() -> u64 {
    let counters = std::fs::read_to_string("/proc/thread-self/io").expect("read");
    let counters = counters.lines().filter_map(|line| line.split_once("char: "));
    counters.map(|(_, bytes)| bytes.parse::<u64>().expect("a number")).sum()
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: /proc/thread-self/io")]
async fn checkpoint_writes_only_changed_rooms_and_records() {
    let mut stored = StoredRooms::saved(50, 100_000).await;
    stored.apply(|rooms| vec![rooms.save(7, 100_000)]).await;
    let before = traffic();
    stored.checkpoint().await;
    let bytes = traffic() - before;
    // All rooms have 5 MB. Each pass over a small database takes 0.5 MB.
    assert!((1..2_000_000).contains(&bytes), "{bytes} bytes");
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: /proc/thread-self/io")]
async fn start_reads_no_room_even_after_a_crash() {
    let (mut stored, mut before) = (StoredRooms::saved(40, 600_000).await, 0);
    for crashes in [false, true] {
        stored = if crashes {
            stored.crashed(|_| before = traffic()).await
        } else {
            stored.restarted(|_| before = traffic()).await
        };
        idle().await;
        let bytes = traffic() - before;
        assert!(bytes < stored.rooms.bytes() / 10, "{bytes} bytes, after a crash: {crashes}");
        stored.assert_saved().await;
        assert!(traffic() - before > stored.rooms.bytes(), "reads of rooms are counted");
    }
}
