//! The encoding of crash markers. No I/O.
//!
//! The table has slots of equal size: a state byte, the epoch, the length of the room id, and the id. The file holds the
//! table itself. A partner rebuilds it from updates: a slot's index, a length, and the slot's new first bytes.
//!
//! An abort writes [`ABORT_NOTICE`] into the file's first slot, which is otherwise empty, and between two updates.

use crate::{
    model::{Epoch, RoomEpoch, RoomId},
    registry::Evidence,
};

/// The size of a slot. A room id has at most 128 bytes.
pub(super) const SLOT_BYTES: usize = 138;
/// Limits a table to 35 MB.
pub(super) const SLOTS_MAX: usize = 250_000;
/// The byte that signal-hook writes.
const ABORT_NOTICE: u8 = b'X';

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Unused = 0,
    Closed = 1,
    Open = 2,
}

/// A copy of a server's markers.
#[derive(Debug, Default)]
pub(crate) struct MarkerTable {
    slots: Vec<u8>,
    /// The start of an update that has not arrived completely.
    partial: Vec<u8>,
    pub(crate) has_aborted: bool,
}

impl MarkerTable {
    pub(super) fn of_file(slots: Vec<u8>) -> Self {
        Self { has_aborted: slots.first() == Some(&ABORT_NOTICE), slots, partial: Vec::new() }
    }

    /// Applies the next bytes of a stream of updates, up to an abort. Skips updates that do not fit the table.
    pub(crate) fn receive(&mut self, bytes: &[u8]) {
        self.partial.extend_from_slice(bytes);
        let mut rest = self.partial.as_slice();
        let is_abort = |rest: &[u8]| rest.first() == Some(&ABORT_NOTICE);
        while !is_abort(rest)
            && let Some((index, tail)) = rest.split_first_chunk()
            && let Some((content, tail)) = split_counted(tail)
        {
            let index = u32::from_be_bytes(*index) as usize;
            if index < SLOTS_MAX && content.len() <= SLOT_BYTES {
                self.slots.resize(self.slots.len().max((index + 1) * SLOT_BYTES), 0);
                self.slots[index * SLOT_BYTES..][..content.len()].copy_from_slice(content);
            }
            rest = tail;
        }
        self.has_aborted = is_abort(rest);
        self.partial = rest.to_vec();
    }

    /// Returns what each room was doing, with the running rooms first.
    pub(crate) fn evidence(&self) -> Vec<(RoomEpoch, Evidence)> {
        let listed = self.slots.chunks(SLOT_BYTES).filter_map(parse);
        let (closed, open): (Vec<_>, Vec<_>) = listed.partition(|(_, state)| *state == State::Closed);
        let running = if self.has_aborted { Evidence::Aborted } else { Evidence::Running };
        let judge = |(run, state)| (run, if state == State::Open { running } else { Evidence::Innocent });
        open.into_iter().chain(closed).map(judge).collect()
    }
}

/// Appends an update to a stream. Its index is big-endian, so that it does not begin like the abort notice.
pub(super) fn push_update(stream: &mut Vec<u8>, index: usize, content: &[u8]) {
    stream.extend(u32::try_from(index).unwrap_or(u32::MAX).to_be_bytes());
    push_counted(stream, content);
}

/// Encodes a slot, without padding.
pub(super) fn entry(state: State, run: &RoomEpoch) -> Vec<u8> {
    let mut bytes = vec![state as u8];
    bytes.extend(run.epoch.0.to_le_bytes());
    push_counted(&mut bytes, run.room_id.as_str().as_bytes());
    bytes
}

/// Returns the position of a slot in the file.
pub(super) fn file_offset(index: usize) -> u64 {
    ((index + 1) * SLOT_BYTES) as u64
}

fn parse(slot: &[u8]) -> Option<(RoomEpoch, State)> {
    let (code, rest) = slot.split_first()?;
    let state = match code {
        1 => State::Closed,
        // Files of data format 8 have 3 for a room's first polls.
        2 | 3 => State::Open,
        _ => return None,
    };
    let (epoch, rest) = rest.split_first_chunk()?;
    let room_id = RoomId::new(str::from_utf8(split_counted(rest)?.0).ok()?).ok()?;
    Some((RoomEpoch { room_id, epoch: Epoch(u64::from_le_bytes(*epoch)) }, state))
}

fn push_counted(bytes: &mut Vec<u8>, content: &[u8]) {
    bytes.push(u8::try_from(content.len()).unwrap_or(u8::MAX));
    bytes.extend_from_slice(content);
}

fn split_counted(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first()?;
    rest.split_at_checked(usize::from(*length))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A slot whose little-endian index begins like the abort notice.
    const SLOT: usize = ABORT_NOTICE as usize;

    fn run() -> RoomEpoch {
        RoomEpoch { room_id: RoomId::new("X".repeat(128)).unwrap(), epoch: Epoch(7) }
    }

    fn evidence(states: &[u8], end: &[u8]) -> Vec<Evidence> {
        let mut stream = Vec::new();
        let mut table = MarkerTable::default();
        push_update(&mut stream, SLOTS_MAX, &entry(State::Open, &run()));
        for (index, state) in (SLOT..).zip(states) {
            push_update(&mut stream, index, &entry(State::Closed, &run()));
            push_update(&mut stream, index, &[*state]);
        }
        stream.extend(end);
        stream.chunks(7).for_each(|bytes| table.receive(bytes));
        table.evidence().into_iter().filter(|(found, _)| *found == run()).map(|(_, evidence)| evidence).collect()
    }

    #[test]
    fn stream_without_a_notice_shows_no_abort() {
        assert_eq!(evidence(&[1, 0, 2, 3], &[]), [Evidence::Running, Evidence::Running, Evidence::Innocent]);
    }

    #[test]
    fn marker_that_opens_after_the_abort_is_innocent() {
        let mut end = vec![ABORT_NOTICE];
        push_update(&mut end, SLOT, &[State::Open as u8]);
        assert_eq!(evidence(&[1, 2], &end), [Evidence::Aborted, Evidence::Innocent]);
    }

    #[test]
    fn file_of_format_eight_is_read() {
        assert_eq!(MarkerTable::of_file(entry(State::Open, &run())).evidence(), [(run(), Evidence::Running)]);
    }
}
