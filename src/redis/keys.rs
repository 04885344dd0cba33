//! The names of shards, and the prefixes of keys in Redis.
//!
//! All keys of one shard have the same hash tag, so they are in one slot of a cluster. A generated room id contains the
//! name of its shard: `arena__0-hk3j2k4l5m` is in `arena#0`. For a room id that a server chose, a separate key holds
//! the name of the shard.
//!
//! Data of format 5 has generated ids such as `arena#0-hk3j2k4l5m`, which are still read.

use std::{fmt, ops::RangeInclusive};

use crate::model::{RoomId, RoomKind, RoomType, ServerId};

/// Maximum bytes of the room type in a shard name. Leaves space in a room id for the shard number and 11 digits.
const TYPE_BYTES_MAX: usize = 100;
/// Length of the room number in a generated room id. Helps to distinguish generated ids from server-chosen ones.
pub(super) const NUMBER_LENGTH: RangeInclusive<usize> = 10..=11;

/// The name of one shard of a room type, such as `arena#0`. A script call changes only one shard.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct ShardName(String);

impl ShardName {
    pub(super) fn new(room_type: &RoomType, number: u32) -> Self {
        Self(format!("{}#{number}", label(room_type)))
    }

    /// Wraps a shard name that was read from Redis.
    pub(super) fn stored(name: &str) -> Self {
        Self(name.to_owned())
    }

    /// Returns all shards of a type.
    pub(super) fn of_type(room_type: &RoomType, per_type: u32) -> impl Iterator<Item = Self> {
        (0..per_type).map(|number| Self::new(room_type, number))
    }

    /// Returns the shard in which `server_id` creates rooms of `room_type`.
    pub(super) fn of_server(room_type: &RoomType, server_id: &ServerId, per_type: u32) -> Self {
        Self::new(room_type, crc32fast::hash(server_id.as_str().as_bytes()) % per_type)
    }

    /// Returns the shard for a single room: chosen by a hash of the id for a named room, and shard 0 otherwise.
    pub(super) fn of_single(room_type: &RoomType, room_id: &RoomId, per_type: u32) -> Self {
        let first = Self::new(room_type, 0);
        if room_type.kind() == RoomKind::Named { first.home_of(room_id, per_type) } else { first }
    }

    /// Returns the shard of this type in which a named room belongs.
    pub(super) fn home_of(&self, room_id: &RoomId, per_type: u32) -> Self {
        self.sibling(crc32fast::hash(room_id.as_str().as_bytes()) % per_type)
    }

    /// Whether a room of this shard is a named room that belongs in a shard with a higher number.
    pub(super) fn is_former_home(&self, room_id: &RoomId, per_type: u32) -> bool {
        self.is_placed_by_hash(room_id) && self.number() < self.home_of(room_id, per_type).number()
    }

    /// Whether the shard count decides where a room of this shard's type belongs.
    pub(super) fn is_placed_by_hash(&self, room_id: &RoomId) -> bool {
        self.has_named_rooms() && Self::in_room_id(room_id).is_none()
    }

    pub(super) fn has_named_rooms(&self) -> bool {
        RoomType::new(self.parts().0).is_ok_and(|room_type| room_type.kind() == RoomKind::Named)
    }

    /// Returns another shard of the same type.
    pub(super) fn sibling(&self, number: u32) -> Self {
        Self(format!("{}#{number}", self.parts().0))
    }

    pub(super) fn number(&self) -> u32 {
        self.parts().1.parse().unwrap_or_default()
    }

    fn parts(&self) -> (&str, &str) {
        self.0.rsplit_once('#').unwrap_or_default()
    }

    /// Extracts the shard from a generated room id. Returns `None` if a server chose the id.
    pub(super) fn in_room_id(room_id: &RoomId) -> Option<Self> {
        let (shard, digits) = room_id.as_str().rsplit_once('-')?;
        let stem = shard.trim_end_matches(|letter: char| letter.is_ascii_digit());
        let number = &shard[stem.len()..];
        let label = stem.strip_suffix("__").filter(|_| NUMBER_LENGTH.contains(&digits.len()));
        let label = label.or_else(|| stem.strip_suffix('#'))?;
        let fits = ![label, number, digits].contains(&"")
            && digits.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_lowercase());
        fits.then(|| Self(format!("{label}#{number}")))
    }

    /// Whether this shard belongs to `room_type`.
    pub(super) fn is_of_type(&self, room_type: &RoomType) -> bool {
        self.0.rsplit_once('#').is_some_and(|(own, _)| own == label(room_type))
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ShardName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns the room type's part of a shard name. A long type is truncated and gets a checksum to stay unique.
fn label(room_type: &RoomType) -> String {
    let text = room_type.as_str();
    if text.len() <= TYPE_BYTES_MAX {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(TYPE_BYTES_MAX - 9);
    format!("{}~{:08x}", &text[..end], crc32fast::hash(text.as_bytes()))
}

/// Returns the key prefix of a shard.
pub(super) fn shard_base(prefix: &str, shard: &ShardName) -> String {
    format!("{prefix}{{{shard}}}:")
}

/// Returns the key prefix of the server records. It cannot equal a shard's prefix, since shard names contain `#`.
pub(super) fn servers_base(prefix: &str) -> String {
    format!("{prefix}{{servers}}:")
}

/// The key of the number of shards for each room type.
pub(super) fn shard_count_key(prefix: &str) -> String {
    format!("{}shards_per_type", servers_base(prefix))
}

/// Returns the key prefix of the services' backlog.
pub(super) fn backlog_base(prefix: &str) -> String {
    format!("{prefix}{{services}}:")
}

/// Returns the key prefix of the list of sweeps.
pub(super) fn sweeps_base(prefix: &str) -> String {
    format!("{prefix}{{sweeps}}:")
}

/// Returns the key prefix for the hash of an idempotency key.
pub(super) fn idempotency_base(prefix: &str, hash: &str) -> String {
    format!("{}{hash}}}:", idempotency_prefix(prefix))
}

/// Returns what all of those begin with.
pub(super) fn idempotency_prefix(prefix: &str) -> String {
    format!("{prefix}{{idempotency:")
}

/// Returns the hash whose entry has this key.
pub(super) fn idempotency_hash<'a>(prefix: &str, key: &'a str) -> Option<&'a str> {
    key.strip_prefix(&idempotency_prefix(prefix))?.strip_suffix("}:entry")
}

/// Returns the key prefix of a room's endings.
pub(super) fn endings_base(prefix: &str, room_id: &RoomId) -> String {
    format!("{prefix}{{endings:{room_id}}}:")
}

/// The prefix of the keys that name the shards in which a player has had a seat.
pub(super) fn player_base(prefix: &str, player_hash: &str) -> String {
    format!("{prefix}{{player:{player_hash}}}:")
}

/// The prefix of the keys that count all endings.
pub(super) fn ending_space_base(prefix: &str) -> String {
    format!("{prefix}{{endings}}:")
}

/// Returns the key prefix for a room id that a server chose.
pub(super) fn name_base(prefix: &str, room_id: &RoomId) -> String {
    format!("{prefix}{{name:{room_id}}}:")
}

/// Returns the key prefix of a lock.
pub(super) fn lock_base(prefix: &str, key: &str) -> String {
    format!("{prefix}{{lock:{key}}}:")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shard(room_id: &str) -> Option<String> {
        ShardName::in_room_id(&RoomId::new(room_id).expect("an id")).map(|shard| shard.to_string())
    }

    #[test]
    fn shard_is_parsed_from_generated_room_ids() {
        assert_eq!(shard("arena#0-1z").as_deref(), Some("arena#0"));
        assert_eq!(shard("a#1-x#12-hk3j").as_deref(), Some("a#1-x#12"), "types may have dashes and hashes");
        assert_eq!(shard("arena__0-hk3j2k4l5m").as_deref(), Some("arena#0"));
        assert_eq!(shard("a#1__2___12-hk3j2k4l5m").as_deref(), Some("a#1__2_#12"));
        for chosen in [
            "arena__0-1z",
            "arena_0-tournament",
            "arena-1z",
            "lobby",
            "arena#-1z",
            "arena#x-1z",
            "#0-1z",
            "arena#0-",
            "arena#0-UP",
        ] {
            assert_eq!(shard(chosen), None, "{chosen}");
        }
    }

    #[test]
    fn room_types_with_long_names_get_unique_shards_and_valid_room_ids() {
        let [one, two] = ["é", "è"].map(|end| RoomType::new(format!("{}{end}", "x".repeat(126))).expect("a type"));
        let names = [&one, &two].map(|room_type| ShardName::new(room_type, 63));
        assert_ne!(names[0], names[1]);
        for (name, room_type) in names.iter().zip([&one, &two]) {
            assert!(name.is_of_type(room_type));
            let room_id = RoomId::new(format!("{name}-zzzzzzzzzzz")).expect("it fits");
            assert_eq!(ShardName::in_room_id(&room_id).as_ref(), Some(name));
        }
    }
}
