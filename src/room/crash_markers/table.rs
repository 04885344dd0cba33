//! The encoding of crash markers. No I/O.
//!
//! The table has slots of equal size: a state byte, the epoch, the length of the room id, and the id. The file holds the
//! table itself. A partner rebuilds it from updates: a slot's index, a length, and the slot's new first bytes.

use crate::{
    model::{Epoch, RoomEpoch, RoomId},
    registry::Evidence,
};

/// The size of a slot. A room id has at most 128 bytes.
pub(super) const SLOT_BYTES: usize = 138;
/// Limits a table to 35 MB.
pub(super) const SLOTS_MAX: usize = 250_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Unused = 0,
    Closed = 1,
    Open = 2,
    /// Open during one of the room's first polls.
    OpenEarly = 3,
}

/// A copy of a server's markers.
#[derive(Debug, Default)]
pub(crate) struct MarkerTable {
    slots: Vec<u8>,
    /// The start of an update that has not arrived completely.
    partial: Vec<u8>,
}

impl MarkerTable {
    pub(super) fn of_file(slots: Vec<u8>) -> Self {
        Self { slots, partial: Vec::new() }
    }

    /// Applies the next bytes of a stream of updates. Skips updates that do not fit the table.
    pub(crate) fn receive(&mut self, bytes: &[u8]) {
        self.partial.extend_from_slice(bytes);
        let mut rest = self.partial.as_slice();
        while let Some((index, tail)) = rest.split_first_chunk()
            && let Some((content, tail)) = split_counted(tail)
        {
            let index = u32::from_le_bytes(*index) as usize;
            if index < SLOTS_MAX && content.len() <= SLOT_BYTES {
                self.slots.resize(self.slots.len().max((index + 1) * SLOT_BYTES), 0);
                self.slots[index * SLOT_BYTES..][..content.len()].copy_from_slice(content);
            }
            rest = tail;
        }
        self.partial = rest.to_vec();
    }

    /// Returns what each room was doing, with the running rooms first.
    pub(crate) fn evidence(&self) -> Vec<(RoomEpoch, Evidence)> {
        let listed = self.slots.chunks(SLOT_BYTES).filter_map(parse);
        let (closed, open): (Vec<_>, Vec<_>) = listed.partition(|(_, state)| *state == State::Closed);
        let is_alone = open.len() == 1;
        let judge = |(run, state)| match state {
            State::OpenEarly if is_alone => (run, Evidence::Conclusive),
            State::Open | State::OpenEarly => (run, Evidence::Running),
            State::Closed | State::Unused => (run, Evidence::Innocent),
        };
        open.into_iter().chain(closed).map(judge).collect()
    }
}

/// Encodes a slot, without padding.
pub(super) fn entry(state: State, run: &RoomEpoch) -> Vec<u8> {
    let mut bytes = vec![state as u8];
    bytes.extend(run.epoch.0.to_le_bytes());
    push_counted(&mut bytes, run.room_id.as_str().as_bytes());
    bytes
}

/// Appends an update to a stream.
pub(super) fn push_update(stream: &mut Vec<u8>, index: usize, content: &[u8]) {
    stream.extend(u32::try_from(index).unwrap_or(u32::MAX).to_le_bytes());
    push_counted(stream, content);
}

fn parse(slot: &[u8]) -> Option<(RoomEpoch, State)> {
    let (code, rest) = slot.split_first()?;
    let state = [State::Closed, State::Open, State::OpenEarly].into_iter().find(|state| *state as u8 == *code)?;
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

    fn evidence(states: &[State]) -> Vec<Evidence> {
        let run = RoomEpoch { room_id: RoomId::new("x".repeat(128)).unwrap(), epoch: Epoch(7) };
        let (mut stream, mut table) = (Vec::new(), MarkerTable::default());
        push_update(&mut stream, SLOTS_MAX, &entry(State::Open, &run));
        for (index, state) in states.iter().enumerate() {
            push_update(&mut stream, index, &entry(State::Closed, &run));
            push_update(&mut stream, index, &[*state as u8]);
        }
        stream.chunks(7).for_each(|bytes| table.receive(bytes));
        table.evidence().into_iter().filter(|(found, _)| *found == run).map(|(_, evidence)| evidence).collect()
    }

    #[test]
    fn only_a_lone_early_marker_is_conclusive() {
        let lone = evidence(&[State::Closed, State::Unused, State::OpenEarly]);
        assert_eq!(lone, [Evidence::Conclusive, Evidence::Innocent]);
        assert_eq!(evidence(&[State::Open]), [Evidence::Running]);
        assert_eq!(evidence(&[State::Open, State::OpenEarly]), [Evidence::Running; 2]);
    }
}
