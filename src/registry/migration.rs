//! Migrates the data of earlier releases: the layout of its records when they are read, and then its format.

use super::{Format, Operation, Record, RecordKind, Registry, RoomDetails};
use crate::codec;

/// How `None`, zero and an empty map are stored.
const NOTHING: u8 = 0;

impl Registry {
    /// Returns the operation that must precede any other, if this registry's format is older than servers work with.
    pub(crate) fn migration(&self) -> Option<Operation> {
        (self.format < Format::OLDEST_IN_USE).then_some(Operation::RaiseFormat(Format::OLDEST_IN_USE))
    }
}

/// Each layout has only appended fields to the one before, so an old record lacks nothing but their defaults.
pub(super) fn in_newest_layout(mut record: Record) -> Record {
    let value = &mut record.value;
    loop {
        let extended = match (record.kind, codec::version_of(value)) {
            (RecordKind::Header, _) if !record.key.is_empty() => break,
            (RecordKind::Header, Some(1)) => codec::append(value, 2, &Format::First),
            // `lease_max_ms`
            (RecordKind::Header, Some(2)) => codec::append(value, 3, &NOTHING),
            // `sleeping_types`, `quota` and `end_service`
            (RecordKind::Header, Some(3)) => codec::append(value, 8, &[NOTHING; 3]),
            // `wall_lead_ms`
            (RecordKind::Header, Some(8)) => codec::append(value, 9, &NOTHING),
            // A server's `leaving`, and a room's `failure`
            (RecordKind::Server | RecordKind::Room, Some(1)) => codec::append(value, 2, &NOTHING),
            (RecordKind::Room, Some(2)) => codec::append(value, 8, &RoomDetails::default()),
            _ => break,
        };
        // The record's decoder reports what is left incomplete.
        if extended.is_err() {
            break;
        }
    }
    record
}
