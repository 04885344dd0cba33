//! Checks that all nodes have the same registry after the same command, and no room has more players than seats.

use std::collections::BTreeMap;

use roomraft::{model::RoomQuery, registry::Registry};

/// Number of recent registry states kept for comparison between nodes.
const KEPT: usize = 4_096;

/// Recent registry states, for comparison between nodes.
#[derive(Debug, Default)]
pub(crate) struct Registries {
    /// Maps a log index to the hash of the whole registry at that index.
    states: BTreeMap<u64, u64>,
}

impl Registries {
    /// Checks one node's registry.
    pub(crate) fn seen(&mut self, node: usize, registry: &Registry) -> Result<(), String> {
        for room in registry.rooms(&RoomQuery::default()) {
            if room.seat_count > room.max_players || room.player_count > room.seat_count {
                return Err(format!("room {} has too many players: {room:?}", room.room_id));
            }
        }
        let hash = registry.records().fold(0_u64, |hash, record| {
            let bytes = record.key.iter().chain(&record.value);
            bytes.fold(hash ^ 0xff, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
        });
        let index = registry.last_index();
        let known = *self.states.entry(index).or_insert(hash);
        while self.states.len() > KEPT {
            self.states.pop_first();
        }
        if known == hash { Ok(()) } else { Err(format!("s{node} has another registry after command {index}")) }
    }
}
