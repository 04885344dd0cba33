//! The buffer of a backend's newest events, and the revisions from which it can resume a subscription.

use std::{collections::VecDeque, ops::RangeInclusive, sync::Arc};

use serde_json::Value;

use crate::model::{DistributedEvent, EventPayload, Revision};

/// Approximate size limit of the event buffer in bytes. Above the limit, the oldest events are dropped. A single event
/// may exceed it.
pub(super) const EVENT_BYTES_KEPT: usize = 64 * 1024 * 1024;

#[derive(Debug)]
pub(super) struct Ring {
    /// The sequence number of `entries[0]`.
    pub(super) first: u64,
    pub(super) entries: VecDeque<Entry>,
    /// The newest revision whose events are missing from the buffer. A subscriber that resumes from an older revision
    /// receives `Lagged`.
    pub(super) forgotten: Revision,
    /// Whether events up to an unknown revision are missing. The next event with a revision ends that gap.
    pub(super) has_open_gap: bool,
    /// The index of the last command of a local registry. `None` on other backends, whose order may not be total.
    pub(super) applied: Option<u64>,
    /// What was resumable when the backend first connected; `None` until then.
    pub(super) resumable_at_connect: Option<RangeInclusive<Revision>>,
    capacity: usize,
    /// The approximate memory of the entries.
    pub(super) bytes: usize,
}

#[derive(Debug, Clone)]
pub(super) enum Entry {
    Event(Arc<DistributedEvent>),
    /// An event from before this node's restart. Only a subscriber that resumes gets it.
    Replayed(Arc<DistributedEvent>),
    Gap,
}

impl Entry {
    pub(super) fn revision(&self) -> Option<Revision> {
        match self {
            Self::Event(event) | Self::Replayed(event) => event.revision,
            Self::Gap => None,
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Event(event) | Self::Replayed(event) => size_of::<DistributedEvent>() + payload_bytes(&event.payload),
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
        Self {
            first: 0,
            entries: VecDeque::new(),
            forgotten: Revision::default(),
            has_open_gap: false,
            applied: None,
            resumable_at_connect: Some(Revision::default()..=end_of(u64::MAX)),
            capacity: capacity.max(1),
            bytes: 0,
        }
    }

    pub(super) fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// The revisions after which no event is missing. A later one is from another registry, or from a lost one.
    pub(super) fn resumable(&self) -> RangeInclusive<Revision> {
        let oldest = if self.has_open_gap { end_of(u64::MAX) } else { self.forgotten };
        oldest..=end_of(self.applied.unwrap_or(u64::MAX))
    }

    /// Records that a local registry has reached `index` without publishing the events on the way.
    pub(super) fn skip_to(&mut self, index: u64) {
        if index > *self.applied.get_or_insert(0) {
            self.applied = Some(index);
            self.forgotten = self.forgotten.max(end_of(index));
        }
    }

    pub(super) fn push(&mut self, entry: Entry) {
        if let Some(revision) = entry.revision().filter(|_| self.has_open_gap) {
            self.forgotten = self.forgotten.max(revision);
            self.has_open_gap = false;
        }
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
        if let Some(revision) = entry.revision() {
            self.forgotten = self.forgotten.max(revision);
        }
    }
}

/// The revision after all events of a command.
fn end_of(index: u64) -> Revision {
    Revision { index, ordinal: u32::MAX }
}
