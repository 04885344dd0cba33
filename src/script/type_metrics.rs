//! The metrics of one script's rooms.

use std::cell::Cell;

use metrics::{Counter, Gauge};

use super::entry::Entry;
use crate::model::RoomType;

#[derive(Debug)]
pub(super) struct TypeMetrics {
    room_type: RoomType,
    memory: Gauge,
}

/// One engine's part of its type's memory, until dropped.
pub(super) struct MemoryShare {
    gauge: Gauge,
    bytes: Cell<u32>,
}

impl TypeMetrics {
    /// Sets the counters of `entries` to 0, or Prometheus would miss their first increment.
    pub(super) fn new<'a>(room_type: RoomType, entries: impl Iterator<Item = Entry<'a>>) -> Self {
        let memory = metrics::gauge!("roomraft_script_memory_bytes", "room_type" => room_type.to_string());
        let metrics = Self { room_type, memory };
        entries.for_each(|entry| metrics.exceptions(entry).increment(0));
        metrics
    }

    pub(super) fn exceptions(&self, entry: Entry) -> Counter {
        let room_type = self.room_type.to_string();
        metrics::counter!("roomraft_script_exceptions_total", "room_type" => room_type, "hook" => entry.label())
    }

    pub(super) fn memory_share(&self) -> MemoryShare {
        MemoryShare { gauge: self.memory.clone(), bytes: Cell::new(0) }
    }
}

impl MemoryShare {
    pub(super) fn set(&self, bytes: usize) {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let before = self.bytes.replace(bytes);
        if bytes != before {
            self.gauge.increment(f64::from(bytes) - f64::from(before));
        }
    }
}

impl Drop for MemoryShare {
    fn drop(&mut self) {
        self.set(0);
    }
}
