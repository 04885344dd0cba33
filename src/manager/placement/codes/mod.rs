//! Generates the codes of private rooms, and finds a room by a code that a player entered.

mod lookup;

use rand::RngExt;

use crate::{
    model::{InvalidId, RoomId, RoomType},
    util::test_mode::NodeRng,
};

/// The characters of a room code. Omits `I`, `O`, `0` and `1`, which are easily confused.
const ALPHABET: &[u8] = b"ABCDEFGHJKLMNPQRSTUVWXYZ23456789";
/// Length of a room code. Gives nearly 40 bits, too many to guess within a gateway's rate limit.
const LENGTH: usize = 8;

/// Generates a random id for a private room. The code has at least one letter, because capitals mark an id as private.
pub(super) fn private_id(room_type: &RoomType) -> Result<RoomId, InvalidId> {
    loop {
        let code: String = (0..LENGTH).map(|_| char::from(ALPHABET[NodeRng.random_range(0..ALPHABET.len())])).collect();
        if code.contains(char::is_uppercase) {
            return id_with(room_type, &code);
        }
    }
}

/// Derives the id of a public or a private room from a random number.
pub(super) fn numbered_id(room_type: &RoomType, is_private: bool, number: u128) -> Result<RoomId, InvalidId> {
    let character = |byte: &u8| char::from(ALPHABET[usize::from(*byte) % ALPHABET.len()]);
    let mut code: String = number.to_be_bytes().iter().map(character).collect();
    if !is_private {
        return id_with(room_type, &code.to_lowercase());
    }
    code.truncate(LENGTH);
    if !code.contains(char::is_uppercase) {
        code.replace_range(..1, "A");
    }
    id_with(room_type, &code)
}

fn id_with(room_type: &RoomType, code: &str) -> Result<RoomId, InvalidId> {
    RoomId::new(format!("{}-{code}", room_type.defined()))
}
