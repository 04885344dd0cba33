//! Finds a private room by its code. Ignores case, spaces and dashes; the room type is optional.

use std::collections::BTreeSet;

use super::{ALPHABET, LENGTH, id_with};
use crate::{
    adapter::{AdapterResult, Consistency, Freshness},
    manager::DistributedRoomManager,
    model::{RoomId, RoomKind, RoomType},
    util::{gather::Gather, task::try_join_all},
};

impl DistributedRoomManager {
    /// Resolves a code that a player entered to a private room's id. Returns `typed` unchanged if it is a room's id or
    /// matches no code.
    pub(crate) async fn resolve_code(&self, typed: &RoomId) -> AdapterResult<RoomId> {
        let Some((prefix, code)) = split(typed.as_str()) else { return Ok(typed.clone()) };
        let adapter = self.adapter().as_ref();
        if self.room(typed).is_some() || adapter.room(typed, Consistency::Local).await?.is_some() {
            return Ok(typed.clone());
        }
        let servers = adapter.server_list(Freshness::Cached).await?;
        let room_types: BTreeSet<RoomType> = servers
            .iter()
            .flat_map(|server| server.room_types.keys())
            .filter(|room_type| room_type.kind() == RoomKind::Private)
            .cloned()
            .gather();
        let candidates: Vec<RoomId> = room_types
            .iter()
            .filter(|room_type| prefix.is_empty() || normalized(room_type.defined().as_str()) == prefix)
            .filter_map(|room_type| id_with(room_type, &code).ok())
            .filter(|room_id| room_id != typed)
            .collect();
        let rooms =
            try_join_all(candidates.iter().map(|room_id| adapter.room(room_id, Consistency::Linearizable))).await?;
        let found = rooms.into_iter().flatten().find(|room| room.room_type.kind().is_unlisted());
        Ok(found.map_or_else(|| typed.clone(), |room| room.room_id))
    }
}

/// Splits a player's input into a normalized room type (possibly empty) and a room code. Returns `None` if the input
/// does not end in a code.
fn split(typed: &str) -> Option<(String, String)> {
    let (start, _) = typed.char_indices().rev().filter(|(_, letter)| !is_separator(*letter)).nth(LENGTH - 1)?;
    let prefix = &typed[..start];
    let code = normalized(&typed[start..]);
    let is_code =
        (prefix.is_empty() || prefix.ends_with(is_separator)) && code.bytes().all(|byte| ALPHABET.contains(&byte));
    is_code.then(|| (normalized(prefix), code))
}

fn normalized(text: &str) -> String {
    text.replace(is_separator, "").to_uppercase()
}

/// Whether a character is whitespace or any dash. Phone keyboards and chat programs turn hyphens into other dashes.
fn is_separator(letter: char) -> bool {
    letter.is_whitespace() || matches!(letter, '-' | '\u{2010}'..='\u{2015}')
}
