//! Collects a list of rooms that the server sends in pages.

use std::collections::HashSet;

use serde::Deserialize;
use serde_json::{Value, json};

use super::{ClientError, error::bad_answer};
use crate::{
    model::RoomId,
    protocol::{ListRoomsInput, RoomInfo, call},
};

/// One response to `ListRooms`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    rooms: Vec<RoomInfo>,
    next_offset: Option<usize>,
}

#[derive(Debug)]
pub(super) struct Pages {
    query: ListRoomsInput,
    limit: Option<usize>,
    rooms: Vec<RoomInfo>,
    seen: HashSet<RoomId>,
}

impl Pages {
    pub(super) fn new(query: ListRoomsInput) -> Self {
        Self { limit: query.limit, query, rooms: Vec::new(), seen: HashSet::new() }
    }

    /// The input of the call for the next page.
    pub(super) fn input(&self) -> Value {
        json!(self.query)
    }

    /// Takes the answer to that call. Returns the list once it is complete.
    pub(super) fn add(&mut self, answer: &Value) -> Result<Option<Vec<RoomInfo>>, ClientError> {
        let page = Page::deserialize(answer).map_err(|error| bad_answer(call::LIST_ROOMS, &error))?;
        // Skip duplicates: a room can appear on two pages if the list changes between calls.
        self.rooms.extend(page.rooms.into_iter().filter(|room| self.seen.insert(room.room_id.clone())));
        self.query.limit = self.limit.map(|limit| limit.saturating_sub(self.rooms.len()));
        let is_complete = page.next_offset <= self.query.offset || self.query.limit == Some(0);
        self.query.offset = page.next_offset;
        Ok(is_complete.then(|| std::mem::take(&mut self.rooms)))
    }
}
