//! The lowest bit of a seat request's address hash. A hash of 0 means that the address is unknown.

/// Whether the client will present its reservation id. No other join from its address may take over such a seat.
pub(crate) fn presents_reservation(address_hash: u64) -> bool {
    !address_hash.is_multiple_of(2)
}

/// Returns the two hashes that belong to one address, in ascending order.
pub(crate) fn both_forms(address_hash: u64) -> [u64; 2] {
    [address_hash & !1, address_hash | 1]
}
