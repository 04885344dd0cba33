//! The messages that a room keeps within its limits, and which seats lack the dropped ones.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use serde::{Deserialize, Deserializer, Serialize};

use crate::{
    model::{PlayerId, SeatId},
    protocol::MessageId,
};

/// The limit of the small messages in bytes, and that of one large message.
const BYTES_MAX: usize = 16 * 1024;
/// Large messages have a limit of their own. So one displaces no small one, and none of the latest `BYTES_MAX` of large.
const LARGE_BYTES_MAX: usize = 2 * BYTES_MAX;
/// Also the longest text that a copy can have in its cheap form.
const SMALL_BYTES_MAX: usize = 1024;
/// A type is rare while its small messages take no more than this.
const RARE_BYTES_MAX: usize = BYTES_MAX / 16;
/// More gaps in a row, for different receivers, become one for everybody. They would displace the rare messages.
const GAPS_MAX: usize = 6;
/// The limit of the rare messages that stay beyond `BYTES_MAX`, with the gaps between them.
const SPARED_BYTES_MAX: usize = BYTES_MAX / 4;
/// What a message counts for its id.
const ID_BYTES: usize = 32;
/// Stands in the place of a message that is not kept, while earlier ones are.
pub(super) const MISSED_FIELDS: &str = r#""type":"$missed","data":{}"#;

/// Reads what [`SavedLog`](super::SavedLog) writes.
#[derive(Debug, Default, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Kept {
    /// The number of the last message. It continues across runs, so that it can be compared with `Seat::joined`.
    pub(super) last: u64,
    /// Shared with the endings, which mostly are never written.
    pub(super) messages: VecDeque<Arc<Message>>,
    pub(super) dropped: Option<DroppedBroadcasts>,
    /// A saved log leaves out the seats that are equal to the default one.
    #[serde(deserialize_with = "read_pairs")]
    pub(super) seats: BTreeMap<PlayerId, Seat>,
    pub(super) rollback: Option<Rollback>,
    /// Whether the room has ever sent a binary message.
    #[serde(default)]
    pub(super) has_binary: bool,
    #[serde(skip)]
    small_bytes: usize,
    #[serde(skip)]
    large_bytes: usize,
    /// How many of the oldest messages are spared. They count in `spared_bytes` alone.
    #[serde(skip)]
    spared: usize,
    #[serde(skip)]
    spared_bytes: usize,
}

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Message {
    pub(super) id: MessageId,
    pub(super) to: Receivers,
    /// The JSON of `type` and `data`, without braces.
    pub(super) fields: Box<str>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Receivers {
    AllBut(Option<PlayerId>),
    Only(PlayerId),
}

/// Gives the last dropped broadcast of every seat.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct DroppedBroadcasts {
    pub(super) last: MessageId,
    /// The player that `last` has left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    except: Option<PlayerId>,
    /// The last one that was for `except`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) earlier: Option<MessageId>,
}

#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub(super) struct Seat {
    /// Tells the player from a spectator or a former player with the same id.
    #[serde(skip)]
    pub(super) id: Option<SeatId>,
    /// No message up to this number is given to the player.
    pub(super) joined: u64,
    /// The last of the player's messages that the log no longer has, apart from the [`DroppedBroadcasts`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) dropped: Option<MessageId>,
    /// While the player is away: the last number that one of its connections may have had.
    #[serde(skip)]
    pub(super) away_after: Option<u64>,
}

/// The room's latest return to a copy or a snapshot, which may have undone joins.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Rollback {
    /// The last number of the restored log.
    pub(super) last: u64,
    /// The last broadcast that a player lacks whose join an earlier rollback has undone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) missed: Option<MessageId>,
}

impl Kept {
    pub(super) fn is_used(&self) -> bool {
        (self.last > 0 || self.has_binary) && !self.seats.is_empty()
    }

    pub(super) fn push(&mut self, id: MessageId, to: Receivers, fields: &str) {
        let fields = if fields.len() + ID_BYTES > BYTES_MAX { MISSED_FIELDS } else { fields };
        let message = Message { id, to, fields: fields.into() };
        *self.bytes_like(&message) += message.bytes();
        self.messages.push_back(Arc::new(message));
    }

    /// Drops the oldest messages beyond the limits, but spares those of rare types.
    pub(super) fn shrink(&mut self) {
        while self.large_bytes > LARGE_BYTES_MAX
            && let Some(oldest) = self.messages.iter_mut().find(|message| message.is_large())
        {
            self.large_bytes -= oldest.bytes();
            *oldest = oldest.gap(oldest.to.clone());
            self.small_bytes += oldest.bytes();
        }
        while self.small_bytes > BYTES_MAX {
            self.spare_or_drop();
        }
        while self.spared_bytes > SPARED_BYTES_MAX || (self.spared > 0 && self.messages[0].is_gap()) {
            self.drop_oldest();
        }
    }

    /// Takes the oldest message that is not spared yet out of the limits.
    fn spare_or_drop(&mut self) {
        let mut message = Arc::clone(&self.messages[self.spared]);
        let is_rare = self.is_rare(&message);
        if !is_rare && self.spared == 0 {
            return self.drop_oldest();
        }
        *self.bytes_like(&message) -= message.bytes();
        if !is_rare {
            // Of the gaps in a row, the last one stands for all that have its receivers.
            let gaps = self.messages.range(..self.spared).rev().take_while(|earlier| earlier.is_gap()).count();
            let same = (self.spared - gaps..self.spared).find(|place| self.messages[*place].to == message.to);
            let (replaced, to) = match same {
                Some(place) => (place..place + 1, message.to.clone()),
                None if gaps < GAPS_MAX => (0..0, message.to.clone()),
                None => (self.spared - gaps..self.spared, Receivers::AllBut(None)),
            };
            self.spared -= replaced.len();
            self.spared_bytes -= self.messages.drain(replaced).map(|gap| gap.bytes()).sum::<usize>();
            message = message.gap(to);
        }
        self.spared_bytes += message.bytes();
        self.messages[self.spared] = message;
        self.spared += 1;
    }

    fn is_rare(&self, message: &Message) -> bool {
        // A quote within the type is escaped, so this finds its end.
        let Some(end) = message.fields.find(r#"","data":"#) else { return false };
        let start = &message.fields[..=end];
        let mut same =
            self.messages.range(self.spared..).filter(|other| !other.is_large() && other.fields.starts_with(start));
        let fits =
            |bytes: usize, other: &Arc<Message>| Some(bytes + other.bytes()).filter(|sum| *sum <= RARE_BYTES_MAX);
        !message.is_large() && !message.is_gap() && same.try_fold(0, fits).is_some()
    }

    pub(super) fn drop_all(&mut self) {
        while !self.messages.is_empty() {
            self.drop_oldest();
        }
    }

    /// Keeps only these messages. Nobody counts as lacking the others.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&Message) -> bool) {
        self.messages.retain(|message| is_kept(message));
        self.count_bytes();
    }

    pub(super) fn count_bytes(&mut self) {
        let bytes =
            |is_large| self.messages.iter().filter(|one| one.is_large() == is_large).map(|one| one.bytes()).sum();
        (self.small_bytes, self.large_bytes) = (bytes(false), bytes(true));
        (self.spared, self.spared_bytes) = (0, 0);
    }

    /// Counts the messages that the seat's connections may have had as dropped.
    pub(super) fn drop_sent(&mut self, id: &PlayerId) {
        let Some(seat) = self.seats.get(id) else { return };
        let had = seat.away_after.unwrap_or(self.last).max(seat.joined);
        let last_sent = self.messages.iter().rfind(|message| message.id.n <= had && message.is_for(id, seat));
        let dropped = later(last_sent.map(|message| &message.id), self.dropped_for(id, seat)).cloned();
        self.seats.insert(id.clone(), Seat { joined: had, dropped, ..seat.clone() });
    }

    pub(super) fn last_broadcast(&self) -> Option<&MessageId> {
        let kept = self.messages.iter().rfind(|message| matches!(message.to, Receivers::AllBut(_)));
        kept.map(|message| &message.id).or(self.dropped.as_ref().map(|dropped| &dropped.last))
    }

    pub(super) fn dropped_for<'a>(&'a self, id: &PlayerId, seat: &'a Seat) -> Option<&'a MessageId> {
        later(seat.dropped.as_ref(), self.dropped.as_ref().and_then(|dropped| dropped.last_for(id, seat)))
    }

    fn drop_oldest(&mut self) {
        let Some(oldest) = self.messages.pop_front() else { return };
        if self.spared > 0 {
            self.spared -= 1;
            self.spared_bytes -= oldest.bytes();
        } else {
            *self.bytes_like(&oldest) -= oldest.bytes();
        }
        let oldest = Arc::unwrap_or_clone(oldest);
        match oldest.to {
            Receivers::AllBut(except) => {
                self.dropped = Some(DroppedBroadcasts::after(self.dropped.take(), oldest.id, except));
            }
            Receivers::Only(id) => {
                if let Some(seat) = self.seats.get_mut(&id).filter(|seat| oldest.id.n > seat.joined) {
                    seat.dropped = Some(oldest.id);
                }
            }
        }
    }

    fn bytes_like(&mut self, message: &Message) -> &mut usize {
        if message.is_large() { &mut self.large_bytes } else { &mut self.small_bytes }
    }
}

impl Message {
    pub(super) fn is_gap(&self) -> bool {
        &*self.fields == MISSED_FIELDS
    }

    fn gap(&self, to: Receivers) -> Arc<Self> {
        Arc::new(Self { id: self.id.clone(), to, fields: MISSED_FIELDS.into() })
    }

    pub(super) fn is_large(&self) -> bool {
        self.fields.len() > SMALL_BYTES_MAX
    }

    pub(super) fn bytes(&self) -> usize {
        self.fields.len() + ID_BYTES
    }

    pub(super) fn is_for(&self, id: &PlayerId, seat: &Seat) -> bool {
        self.id.n > seat.joined
            && match &self.to {
                Receivers::AllBut(other) => other.as_ref() != Some(id),
                Receivers::Only(receiver) => receiver == id,
            }
    }
}

impl DroppedBroadcasts {
    /// Adds a broadcast to those that were dropped `before`.
    pub(super) fn after(before: Option<Self>, last: MessageId, except: Option<PlayerId>) -> Self {
        let before = before.filter(|_| except.is_some());
        let earlier =
            before.and_then(|before| if before.except == except { before.earlier } else { Some(before.last) });
        Self { last, except, earlier }
    }

    pub(super) fn last_for(&self, id: &PlayerId, seat: &Seat) -> Option<&MessageId> {
        let last = if self.except.as_ref() == Some(id) { self.earlier.as_ref() } else { Some(&self.last) };
        last.filter(|last| last.n > seat.joined)
    }
}

pub(super) fn later<'a>(one: Option<&'a MessageId>, other: Option<&'a MessageId>) -> Option<&'a MessageId> {
    one.into_iter().chain(other).max_by_key(|id| id.n)
}

/// A player's id is no safe key: `serde_json` reserves some.
fn read_pairs<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<PlayerId, Seat>, D::Error> {
    Vec::<(PlayerId, Seat)>::deserialize(deserializer).map(BTreeMap::from_iter)
}
