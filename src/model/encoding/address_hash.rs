//! The lowest bit of a seat request's address hash. A hash of 0 means that the address is unknown.

use sha2::{Digest, Sha256};

use crate::model::PlayerId;

/// An even hash that stands for one player, where no address is known. All servers and releases must agree on it.
pub(crate) fn of_player(player_id: &PlayerId) -> u64 {
    let digest = Sha256::digest(player_id.as_str());
    (u64::from_le_bytes(std::array::from_fn(|place| digest[place])) & !1).max(2)
}

/// Whether the client will present its reservation id. No other join from its address may take over such a seat.
pub(crate) fn presents_reservation(address_hash: u64) -> bool {
    !address_hash.is_multiple_of(2)
}

/// Returns the two hashes that belong to one address, in ascending order.
pub(crate) fn both_forms(address_hash: u64) -> [u64; 2] {
    [address_hash & !1, address_hash | 1]
}
