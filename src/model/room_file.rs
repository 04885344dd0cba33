//! One room as a JSON file that operators export, edit and import.

use std::{collections::BTreeSet, fmt};

use serde::{
    Deserialize, Deserializer, Serialize,
    de::{Error, MapAccess, SeqAccess, Visitor},
};

use super::{
    InvalidId, Metadata, PlayerSnapshot, RoomId, RoomKind, RoomRegistration, RoomSnapshot, RoomType, class_marks,
};
use crate::util::key_order::{KeyOrder, Ordered};

/// An exported room. A named room has a `key`, a single room only its type, and any other room a `room_id`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "a room as `export` writes it")]
pub(crate) struct RoomFile {
    /// The type as the game defines it.
    pub(crate) room_type: RoomType,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    room_id: Option<RoomId>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_private: bool,
    /// When the room had this state, in milliseconds since 1970. An import ignores it.
    #[serde(default)]
    pub(crate) taken_at: u64,
    pub(crate) is_locked: bool,
    pub(crate) metadata: Metadata,
    pub(crate) was_joined: bool,
    pub(crate) players: Vec<PlayerSnapshot>,
    /// The key with which each instance in a script's state names its class.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    class_key: Option<String>,
    /// The `state` of the room's snapshot.
    pub(crate) saved: Ordered,
}

impl RoomFile {
    pub(crate) fn new(record: &RoomRegistration, (snapshot, order): (RoomSnapshot, KeyOrder)) -> Self {
        let snapshot = RoomSnapshot { room_id: record.room_id.clone(), ..snapshot };
        Self::of_parts(&record.room_type, record.is_locked, record.metadata.clone(), (snapshot, order))
    }

    /// `room_type` is the registered form. `order` is that of the keys in the snapshot's state.
    pub(crate) fn of_parts(
        room_type: &RoomType,
        is_locked: bool,
        metadata: Metadata,
        (mut snapshot, order): (RoomSnapshot, KeyOrder),
    ) -> Self {
        let kind = room_type.kind();
        Self {
            room_type: room_type.defined(),
            key: snapshot.room_id.type_and_key().filter(|_| kind == RoomKind::Named).map(|(_, key)| key),
            room_id: (!kind.has_fixed_id()).then_some(snapshot.room_id),
            is_private: kind == RoomKind::Private,
            taken_at: snapshot.timestamp,
            is_locked,
            metadata,
            was_joined: snapshot.was_joined,
            players: snapshot.players,
            class_key: class_marks::add(&mut snapshot.state),
            saved: Ordered { value: snapshot.state, order },
        }
    }

    /// Parses a file. The error names the field and the line.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim_start_matches('\u{feff}');
        let mut json = serde_json::Deserializer::from_str(text);
        let file: Self = serde_path_to_error::deserialize(&mut json).map_err(|error| error.to_string())?;
        json.end().map_err(|error| error.to_string())?;
        serde_json::from_str::<UniqueKeys>(text).map_err(|error| error.to_string())?;
        if file.key.is_some() && file.room_id.is_some() {
            return Err("a room has a `key` or a `roomId`: remove one of them".to_owned());
        }
        Ok(file)
    }

    /// Makes `saved` a snapshot's state again. Fails if an edit has moved an instance away from its class.
    pub(crate) fn remove_class_marks(&mut self) -> Result<(), String> {
        self.class_key.take().map_or(Ok(()), |key| class_marks::remove(&mut self.saved.value, &key))
    }

    /// Returns the id that the room has under the type `name`.
    pub(crate) fn id_under(&self, name: &RoomType) -> Result<RoomId, InvalidId> {
        match (&self.key, &self.room_id) {
            (Some(key), _) => RoomId::named(name.as_str(), key),
            (None, None) => Ok(name.as_room_id()),
            (None, Some(room_id)) if *name == self.room_type => Ok(room_id.clone()),
            // The last part is the number of a generated id, or the code of a private room.
            (None, Some(room_id)) => {
                RoomId::new(format!("{name}-{}", room_id.as_str().rsplit('-').next().unwrap_or_default()))
            }
        }
    }

    /// Returns the registered form of the type `name`; `None` if the file holds a single or a named room.
    pub(crate) fn ordinary_type(&self, name: &RoomType) -> Option<RoomType> {
        self.room_id.as_ref()?;
        if self.is_private { name.private() } else { Some(name.clone()) }
    }
}

/// Any JSON in which no object repeats a key. A `Value` would silently keep the last one.
struct UniqueKeys;

impl<'de> Deserialize<'de> for UniqueKeys {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_any(Self)
    }
}

impl<'de> Visitor<'de> for UniqueKeys {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self, A::Error> {
        let mut keys = BTreeSet::new();
        while let Some(key) = object.next_key::<String>()? {
            if let Some(key) = keys.replace(key) {
                return Err(Error::custom(format!("duplicate key {key:?}")));
            }
            object.next_value::<Self>()?;
        }
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self, A::Error> {
        while list.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }
}
