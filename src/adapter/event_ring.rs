//! The buffer of a backend's newest events.

use std::{collections::VecDeque, sync::Arc};

use serde_json::Value;

use crate::model::{DistributedEvent, EventPayload, Revision};

/// Approximate size limit of the event buffer in bytes. Above the limit, the oldest events are dropped. A single event
/// may exceed it.
pub const EVENT_BYTES_KEPT: usize = 64 * 1024 * 1024;

#[derive(Debug)]
pub(super) struct Ring {
    /// The sequence number of `entries[0]`.
    pub(super) first: u64,
    pub(super) entries: VecDeque<Entry>,
    /// The newest revision whose events are missing from the buffer. A subscriber that resumes from an older revision
    /// receives `Lagged`.
    pub(super) forgotten: Revision,
    capacity: usize,
    /// The approximate memory of the entries.
    pub(super) bytes: usize,
}

#[derive(Debug, Clone)]
pub(super) enum Entry {
    Event(Arc<DistributedEvent>),
    Gap,
}

impl Entry {
    fn bytes(&self) -> usize {
        match self {
            Self::Event(event) => size_of::<DistributedEvent>() + payload_bytes(&event.payload),
            Self::Gap => 0,
        }
    }
}

fn payload_bytes(payload: &EventPayload) -> usize {
    match payload {
        EventPayload::Message { message_type, data, .. } => message_type.len() + json_bytes(data),
        EventPayload::Json(data) => json_bytes(data),
        EventPayload::Reason(reason) => reason.len(),
        EventPayload::None | EventPayload::Migrated { .. } | EventPayload::Player(_) => 0,
    }
}

/// The approximate memory of a value in bytes.
fn json_bytes(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::String(text) => text.len(),
            Value::Array(values) => values.iter().map(json_bytes).sum(),
            Value::Object(fields) => fields.iter().map(|(name, value)| name.len() + 64 + json_bytes(value)).sum(),
            Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        }
}

impl Ring {
    pub(super) fn new(capacity: usize) -> Self {
        Self { first: 0, entries: VecDeque::new(), forgotten: Revision::default(), capacity: capacity.max(1), bytes: 0 }
    }

    pub(super) fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    pub(super) fn push(&mut self, entry: Entry) {
        self.bytes += entry.bytes();
        self.entries.push_back(entry);
        let full = |ring: &Self| ring.entries.len() > ring.capacity || ring.bytes > EVENT_BYTES_KEPT;
        while full(self) && self.entries.len() > 1 {
            self.forget_first();
        }
    }

    fn forget_first(&mut self) {
        let Some(entry) = self.entries.pop_front() else { return };
        self.first += 1;
        self.bytes -= entry.bytes();
        if let Entry::Event(event) = entry
            && let Some(revision) = event.revision
        {
            self.forgotten = self.forgotten.max(revision);
        }
    }
}
