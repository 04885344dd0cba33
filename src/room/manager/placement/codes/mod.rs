//! The codes of private rooms: generates them, and finds a room by its code as people type it.

#[cfg(feature = "gateway")]
mod lookup;

use rand::random_range;

use crate::model::{InvalidId, RoomId, RoomType};

/// Easy to read out: no `I`, `O`, `0` or `1`.
const ALPHABET: &[u8] = b"ABCDEFGHJKLMNPQRSTUVWXYZ23456789";
/// Nearly 40 bits, too many to guess at the rate that a gateway allows.
const LENGTH: usize = 8;

/// A random id for a private room. Its code has at least one letter: capitals mark an id as private.
pub(super) fn private_id(room_type: &RoomType) -> Result<RoomId, InvalidId> {
    loop {
        let code: String = (0..LENGTH).map(|_| char::from(ALPHABET[random_range(0..ALPHABET.len())])).collect();
        if code.contains(char::is_uppercase) {
            return id_with(room_type, &code);
        }
    }
}

fn id_with(room_type: &RoomType, code: &str) -> Result<RoomId, InvalidId> {
    RoomId::new(format!("{}-{code}", room_type.defined()))
}
