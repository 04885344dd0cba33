//! What a server must know about the room types that run a script, to share its threads with other types.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::RwLock;
use tokio::runtime::Handle;

use super::priority_semaphore::PrioritySemaphore;
use crate::model::RoomType;

/// How many slow calls of one type may run at once, for each worker thread.
const SLOW_CALLS_PER_WORKER: usize = 16;
/// Half of the 512 blocking threads that Tokio has by default.
const SLOW_CALLS_MAX: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct ScriptTypes(RwLock<BTreeMap<RoomType, Arc<ScriptType>>>);

#[derive(Debug)]
pub(crate) struct ScriptType {
    /// Of the type's name and its script.
    pub(crate) checksum: u32,
    /// How long each room takes to load the script.
    pub(crate) load_time: Duration,
    /// Each slow hook has a thread of its own, so hundreds of endless loops would take the cores from the workers. Hooks
    /// in Rust need no permit, since they may block without computing.
    pub(crate) slow_hooks: PrioritySemaphore,
    /// For a script with `upgrade` or `onRestore`, which always get a thread, and must not wait for other slow hooks.
    pub(crate) restores: Option<PrioritySemaphore>,
}

impl ScriptTypes {
    /// Call this on the rooms' runtime.
    pub(crate) fn insert(&self, room_type: RoomType, text_checksum: u32, load_time: Duration, has_restore_hook: bool) {
        let permits = (SLOW_CALLS_PER_WORKER * Handle::current().metrics().num_workers()).min(SLOW_CALLS_MAX);
        // The threads of empty rooms take the cores from an awaited room, and from the join that waits for it.
        let semaphore = || PrioritySemaphore::new(permits, permits / 2);
        let checksum = crc32fast::hash(&[room_type.as_str().as_bytes(), &text_checksum.to_le_bytes()].concat());
        let script =
            ScriptType { checksum, load_time, slow_hooks: semaphore(), restores: has_restore_hook.then(semaphore) };
        self.0.write().insert(room_type, Arc::new(script));
    }

    pub(crate) fn checksums(&self) -> Vec<u32> {
        self.0.read().values().map(|script| script.checksum).collect()
    }

    pub(crate) fn get(&self, room_type: &RoomType) -> Option<Arc<ScriptType>> {
        self.0.read().get(&room_type.defined()).cloned()
    }
}
