//! The response to `ListRooms`, in pages that fit a message.

use serde::Serialize;

use crate::{
    adapter::AdapterResult,
    manager::DistributedRoomManager,
    model::RoomQuery,
    protocol::{ListRoomsInput, MESSAGE_BYTES_MAX, RoomInfo, json_bytes},
};

/// The maximum number of rooms in one response.
const ROOMS_MAX: usize = 10_000;
/// Size limit of the rooms in one response, in bytes of JSON.
const BYTES_MAX: usize = MESSAGE_BYTES_MAX - 1024;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::gateway) struct Page {
    pub(super) rooms: Vec<RoomInfo>,
    /// Offset of the next page, if the server's limits truncated the list.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_offset: Option<usize>,
}

pub(in crate::gateway) async fn list(manager: &DistributedRoomManager, input: ListRoomsInput) -> AdapterResult<Page> {
    // Fetch one extra room to detect truncation.
    let limit = Some(input.limit.unwrap_or(usize::MAX).min(ROOMS_MAX + 1));
    let query = RoomQuery { limit, ..RoomQuery::from(input) };
    manager.adapter().fetch_batch().await;
    let found = manager.listed_rooms(&query).await?;
    let count = found.len();
    let rooms = fitting(found.into_iter().take(ROOMS_MAX).map(RoomInfo::from), BYTES_MAX);
    let next_offset = (rooms.len() < count).then(|| query.offset.unwrap_or(0) + rooms.len());
    Ok(Page { rooms, next_offset })
}

/// Returns the longest prefix of `rooms` whose JSON fits in `bytes_max`.
fn fitting(rooms: impl Iterator<Item = RoomInfo>, bytes_max: usize) -> Vec<RoomInfo> {
    let mut left = bytes_max;
    let fits = |room: &RoomInfo| {
        // Add one byte for the comma.
        let rest = json_bytes(room).ok().and_then(|bytes| left.checked_sub(bytes + 1));
        left = rest.unwrap_or(0);
        rest.is_some()
    };
    rooms.take_while(fits).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::model::{Metadata, RoomId};

    #[test]
    fn room_list_is_truncated_to_the_size_limit() {
        let room = |number: u32| RoomInfo {
            room_id: RoomId::new(format!("arena-{number}")).unwrap(),
            room_type: "arena".try_into().unwrap(),
            player_count: 1,
            max_players: 4,
            locked: false,
            metadata: Metadata::default(),
            players: None,
        };
        for bytes_max in [0, 100, 5000, 1_000_000] {
            let rooms = fitting((0..1000).map(room), bytes_max);
            let shown = json!(rooms).to_string().len();
            assert!(shown <= bytes_max + 2, "{shown} of {bytes_max}");
            assert!(rooms.len() == 1000 || shown + 200 > bytes_max, "{shown} of {bytes_max}");
        }
    }
}
