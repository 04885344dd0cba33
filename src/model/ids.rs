//! Id types. String ids are validated on construction, so every value of these types is valid.

use std::{fmt, str::FromStr, sync::Arc};

use rand::RngExt;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::util::test_mode::NodeRng;

/// Why a string is not a valid id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what} {problem}")]
pub struct InvalidId {
    what: &'static str,
    problem: String,
}

impl InvalidId {
    pub(super) fn new(what: &'static str, problem: String) -> Self {
        Self { what, problem }
    }
}

/// Maximum length of an id, in bytes.
const ID_BYTES_MAX: usize = 128;

fn check(what: &'static str, text: &str) -> Result<(), InvalidId> {
    let problem = if text.is_empty() {
        "must not be empty".to_owned()
    } else if text.len() > ID_BYTES_MAX {
        format!("has {} bytes, at most {ID_BYTES_MAX} are allowed", text.len())
    } else if text.chars().any(|c| c.is_control() || c == '{' || c == '}') {
        "must not contain control characters or braces".to_owned()
    } else {
        return Ok(());
    };
    Err(InvalidId { what, problem })
}

macro_rules! text_id {
    ($(#[$doc:meta])* $name:ident, $what:literal) => {
        $(#[$doc])*
        ///
        /// 1 to 128 bytes of UTF-8 without control characters or braces. Cheap to clone.
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// Parses a name.
            ///
            /// # Errors
            /// [`InvalidId`] if it is empty, too long, or has control characters or braces.
            pub fn new(text: impl AsRef<str>) -> Result<Self, InvalidId> {
                let text = text.as_ref();
                check($what, text)?;
                Ok(Self(Arc::from(text)))
            }

            /// The id as text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&*self.0, f)
            }
        }

        impl FromStr for $name {
            type Err = InvalidId;
            fn from_str(text: &str) -> Result<Self, InvalidId> {
                Self::new(text)
            }
        }

        impl TryFrom<&str> for $name {
            type Error = InvalidId;
            fn try_from(text: &str) -> Result<Self, InvalidId> {
                Self::new(text)
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                &self.0
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(&self.0)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = String::deserialize(deserializer)?;
                Self::new(text).map_err(serde::de::Error::custom)
            }
        }
    };
}

text_id!(
    /// The unique name of a game server.
    ServerId,
    "server id"
);
text_id!(
    /// The name of a room, unique in the cluster. The registry generates it, or checks that it is unused.
    RoomId,
    "room id"
);
text_id!(
    /// The name of a room type, such as `arena`.
    RoomType,
    "room type"
);
text_id!(
    /// A player's id; it stays the same across reconnects, wherever the room moves.
    PlayerId,
    "player id"
);

impl RoomId {
    /// Returns the names under which a game may have defined the type of a room with this id, of any kind.
    #[cfg(feature = "gateway")]
    pub(crate) fn possible_names(&self) -> impl Iterator<Item = RoomType> {
        let id = self.as_str();
        let stems = [id.rsplit_once(':'), id.rsplit_once('-')].map(|parts| Some(parts?.0));
        stems.into_iter().flatten().chain([id]).filter_map(|name| RoomType::new(name).ok()).chain(self.possible_types())
    }

    /// Returns the room types from which a registry could have generated this id. Generated ids look like `arena-17`.
    /// On Redis they include a shard number: `arena__0-hk3j` or `arena#0-hk3j`. An id with a capital letter after the
    /// last dash is treated as a private room's id, and yields no types.
    pub(crate) fn possible_types(&self) -> impl Iterator<Item = RoomType> {
        let name =
            self.as_str().rsplit_once('-').filter(|(_, number)| !number.contains(|c: char| c.is_ascii_uppercase()));
        let names = name.into_iter().flat_map(|(name, _)| {
            let stem = name.trim_end_matches(|letter: char| letter.is_ascii_digit());
            [Some(name), stem.strip_suffix("__"), stem.strip_suffix('#')]
        });
        names.filter_map(|name| RoomType::new(name?).ok())
    }
}

impl RoomType {
    /// The id of the single room that has this name.
    pub(crate) fn as_room_id(&self) -> RoomId {
        RoomId(Arc::clone(&self.0))
    }

    pub(super) fn without_suffix(&self, suffix: &str) -> Option<Self> {
        self.0.strip_suffix(suffix).map(|name| Self(Arc::from(name)))
    }
}

macro_rules! number_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number_id!(
    /// A fencing token for a server registration or a room ownership. The value is the index of the command that
    /// granted it, or a separate counter on Redis.
    ///
    /// Epochs only increase. Every write by a server or owner carries its epoch, and writes with an older epoch are
    /// rejected.
    Epoch
);
number_id!(
    /// Proof of holding a lock, and a fencing token: each new holder of a key gets a larger token.
    LockToken
);
number_id!(
    /// The id of a node. On Raft, a node picks a new random id whenever it starts with an empty data directory. On
    /// other backends, each adapter has its own id.
    NodeId
);

impl ServerId {
    /// Generates an id of the form `server-<random number>`, for servers whose name does not matter.
    pub fn random() -> Self {
        Self(format!("server-{:016x}", rand::random::<u64>()).into())
    }
}

/// The id of a seat, chosen by the server that reserves the seat. Clients see it as the `reservation`, written as 32
/// hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SeatId(pub u128);

impl SeatId {
    /// As a reservation: whichever seat the player has in the room, and no new one.
    pub(crate) const OWN: Self = Self(0);

    /// A new random id; 128 bits, so it cannot be guessed.
    pub fn random() -> Self {
        Self(NodeRng.random())
    }
}

impl fmt::Display for SeatId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for SeatId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for SeatId {
    type Err = InvalidId;
    fn from_str(text: &str) -> Result<Self, InvalidId> {
        let digits = text.len() == 32 && text.bytes().all(|b| b.is_ascii_hexdigit());
        match u128::from_str_radix(text, 16) {
            Ok(id) if digits => Ok(Self(id)),
            _ => Err(InvalidId { what: "reservation", problem: "must be 32 hexadecimal digits".to_owned() }),
        }
    }
}

impl Serialize for SeatId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() { serializer.collect_str(self) } else { self.0.serialize(serializer) }
    }
}

impl<'de> Deserialize<'de> for SeatId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
        } else {
            u128::deserialize(deserializer).map(Self)
        }
    }
}

/// A room id with an ownership epoch. The owner sends it with each write, so that writes from earlier owners are
/// rejected.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RoomEpoch {
    /// The room.
    pub room_id: RoomId,
    /// The epoch of the ownership.
    pub epoch: Epoch,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_reject_bad_lengths_and_characters() {
        for bad in ["", "a\nb", "{a}", &"x".repeat(129)] {
            assert!(RoomId::new(bad).is_err(), "{bad:?} was accepted");
        }
        assert!(RoomId::new("arena-1").is_ok());
    }

    #[test]
    fn seat_id_is_unchanged_by_formatting_and_parsing() {
        let id = SeatId(0x1f);
        assert_eq!(id.to_string().parse::<SeatId>(), Ok(id));
        assert!("+0000000000000000000000000000001".parse::<SeatId>().is_err());
    }
}
