//! Remembers which hooks of a room type were slow recently.

use std::sync::atomic::{AtomicU32, Ordering};

use crate::model::RoomType;

/// How many calls after a slow one run in `block_in_place`. They cost about 22 ms together, less than the slow call.
const ISOLATED_CALLS: u32 = 1_000;

/// The remaining isolated calls, by a hash of room type and hook. A collision only isolates calls of a fast hook.
static REMAINING: [AtomicU32; 4_096] = [const { AtomicU32::new(0) }; 4_096];

/// The slow hooks of one room type.
pub(super) struct SlowHooks {
    type_hash: usize,
}

impl SlowHooks {
    pub(super) fn of(room_type: &RoomType) -> Self {
        Self { type_hash: hash(0, room_type.as_str()) }
    }

    pub(super) fn mark(&self, hook: &str) {
        self.remaining(hook).store(ISOLATED_CALLS, Ordering::Relaxed);
    }

    pub(super) fn is_marked(&self, hook: &str) -> bool {
        self.remaining(hook).load(Ordering::Relaxed) > 0
    }

    /// Whether the next call of the hook must be isolated. Counts that call.
    pub(super) fn take_isolation(&self, hook: &str) -> bool {
        self.remaining(hook).try_update(Ordering::Relaxed, Ordering::Relaxed, |calls| calls.checked_sub(1)).is_ok()
    }

    fn remaining(&self, hook: &str) -> &'static AtomicU32 {
        &REMAINING[hash(self.type_hash, hook) % REMAINING.len()]
    }
}

fn hash(seed: usize, text: &str) -> usize {
    text.bytes().fold(seed, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()))
}
