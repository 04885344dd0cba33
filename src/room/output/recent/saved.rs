//! What a snapshot or a copy takes of the log.
//!
//! A room that leaves its server, or lists its types, saves all messages. Any other saves only those that may be on
//! their way at a crash and those that absent players lack, and counts the rest as dropped.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use serde::{Serialize, Serializer};

use super::{
    kept::{DroppedBroadcasts, Kept, MISSED_FIELDS, Receivers, Rollback, Seat, later},
    log::Log,
};
use crate::{model::PlayerId, protocol::MessageId};

/// How much may be on its way to the players.
const UNDER_WAY_BYTES: usize = 1024;

#[derive(Debug, Clone, Copy)]
pub(crate) struct SavedLog<'a> {
    pub(super) log: &'a Mutex<Log>,
    pub(super) lists_types: bool,
    pub(super) is_last: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Fields<'a> {
    last: u64,
    messages: Vec<SavedMessage<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped: Option<DroppedBroadcasts>,
    seats: Vec<(&'a PlayerId, Seat)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rollback: Option<&'a Rollback>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_binary: bool,
}

#[derive(Serialize)]
struct SavedMessage<'a> {
    id: &'a MessageId,
    to: &'a Receivers,
    fields: &'a str,
}

/// Locks only while the log is written: the rest of a saved state runs game code, which may never return.
impl Serialize for SavedLog<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.fields(self.log.lock().kept()).serialize(serializer)
    }
}

impl SavedLog<'_> {
    fn fields(self, kept: &Kept) -> Fields<'_> {
        let is_whole = self.is_last || self.lists_types;
        let cut = if is_whole { 0 } else { first_needed(kept) };
        let messages = kept.messages.range(cut..).map(|message| {
            let fields = if is_whole || !message.is_large() { &message.fields } else { MISSED_FIELDS };
            SavedMessage { id: &message.id, to: &message.to, fields }
        });
        let messages: Vec<_> = messages.collect();
        let dropped = dropped_broadcasts(kept, cut);
        let mut left_out = BTreeMap::new();
        for message in kept.messages.range(..cut) {
            if let Receivers::Only(id) = &message.to {
                left_out.insert(id, &message.id);
            }
        }
        let oldest_dropped = dropped.as_ref().map(|dropped| dropped.earlier.as_ref().unwrap_or(&dropped.last));
        let oldest = oldest_dropped.or(messages.first().map(|message| message.id));
        let seats = kept.seats.iter().filter_map(|(id, seat)| {
            let of_broadcasts = dropped.as_ref().and_then(|dropped| dropped.last_for(id, seat));
            let own = later(left_out.get(id).copied().filter(|own| own.n > seat.joined), seat.dropped.as_ref());
            let last = later(own, of_broadcasts).filter(|last| Some(*last) != of_broadcasts);
            let is_needed = last.is_some() || oldest.is_some_and(|oldest| seat.joined >= oldest.n);
            is_needed.then(|| (id, Seat { joined: seat.joined, dropped: last.cloned(), ..Seat::default() }))
        });
        let seats = seats.collect();
        Fields {
            last: kept.last,
            messages,
            dropped,
            seats,
            rollback: kept.rollback.as_ref(),
            has_binary: kept.has_binary,
        }
    }
}

/// The index of the first message that a player may lack.
fn first_needed(kept: &Kept) -> usize {
    let all_had = kept.seats.values().filter_map(|seat| seat.away_after).min().unwrap_or(kept.last);
    let end = kept.messages.partition_point(|message| message.id.n <= all_had);
    let mut bytes = 0;
    let under_way = kept.messages.range(..end).rev().take_while(|message| {
        bytes += if message.is_large() { MISSED_FIELDS.len() } else { message.bytes() };
        bytes <= UNDER_WAY_BYTES
    });
    end - under_way.count()
}

/// Adds the broadcasts before `cut` to the dropped ones. Only the last one counts, and the last for other receivers.
fn dropped_broadcasts(kept: &Kept, cut: usize) -> Option<DroppedBroadcasts> {
    let mut broadcasts = kept.messages.range(..cut).rev().filter_map(|message| match &message.to {
        Receivers::AllBut(except) => Some((&message.id, except)),
        Receivers::Only(_) => None,
    });
    let last = broadcasts.next();
    let earlier =
        last.and_then(|(_, left_out)| broadcasts.find(|(_, except)| left_out.is_none() || *except != left_out));
    earlier.into_iter().chain(last).fold(kept.dropped.clone(), |before, (id, except)| {
        Some(DroppedBroadcasts::after(before, id.clone(), except.clone()))
    })
}
