//! The ids of named rooms. An id encodes the room's type and key, and each key maps to exactly one id.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use icu_normalizer::ComposingNormalizerBorrowed;

use super::{InvalidId, RoomId, RoomType, encoding::kind::NAMED};

/// Maximum lengths of the type and the key, chosen so that the longest encoding just fits in an id.
const TYPE_BYTES_MAX: usize = 30;
const KEY_BYTES_MAX: usize = 72;
/// The prefix of a base64-encoded key.
const ENCODED: char = '~';

impl RoomId {
    /// The id of the [named room](crate::guide::lasting_rooms#named-rooms) of a type with this key. Keys that are equal in Unicode's
    /// normal form C give the same id.
    ///
    /// A key of ASCII letters, digits and dashes stays readable, as in `guild:red-foxes`. Other keys are encoded, so
    /// the id is safe in URLs and logs.
    ///
    /// # Errors
    /// [`InvalidId`] if the key is empty, has control characters or more than 72 bytes, or the type has more than 30.
    pub fn named(room_type: &str, key: &str) -> Result<Self, InvalidId> {
        RoomType::of_named(room_type)?;
        // Truncate the key to bound the cost of normalisation. Normalisation keeps at least a quarter of the bytes, so
        // a truncated key is still rejected as too long.
        let start = &key[..key.floor_char_boundary(8 * KEY_BYTES_MAX)];
        let key = ComposingNormalizerBorrowed::new_nfc().normalize(start);
        if key.is_empty() || key.len() > KEY_BYTES_MAX || key.contains(char::is_control) {
            let problem = format!("must have 1 to {KEY_BYTES_MAX} bytes of UTF-8, without control characters");
            return Err(InvalidId::new("room key", problem));
        }
        if key.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
            return Self::new(format!("{room_type}:{key}"));
        }
        Self::new(format!("{room_type}:{ENCODED}{}", URL_SAFE_NO_PAD.encode(key.as_bytes())))
    }

    /// Returns the ids that an operator's text can mean, as the likeliest one and the rest. The text is an exact id or
    /// `TYPE:KEY`, and both the type and the key may contain colons.
    pub(crate) fn meanings(text: &str) -> Result<(Self, Vec<Self>), InvalidId> {
        let named = text.match_indices(':').filter_map(|(at, _)| Self::named(&text[..at], &text[at + 1..]).ok());
        let mut others = named.filter(|room_id| room_id.as_str() != text);
        let first = Self::new(text).or_else(|error| others.next().ok_or(error))?;
        Ok((first, others.collect()))
    }

    /// Reads a script's text: an id, or the `TYPE:KEY` of a named room, whose id may have the key encoded.
    pub(crate) fn addressed(text: &str) -> Result<Self, InvalidId> {
        let is_encoded = text.contains(":~") && Self::new(text).is_ok_and(|id| id.type_and_key().is_some());
        text.split_once(':')
            .filter(|_| !is_encoded)
            .map_or_else(|| Self::new(text), |(name, key)| Self::named(name, key))
    }

    /// Whether the id has the form of one whose key is encoded.
    pub(crate) fn has_encoded_key(&self) -> bool {
        self.as_str().rsplit_once(':').is_some_and(|(_, key)| key.starts_with(ENCODED))
    }

    /// The inverse of [`named`](Self::named): returns the registered type and the key, or `None` for any other id.
    pub(crate) fn type_and_key(&self) -> Option<(RoomType, String)> {
        let (name, key) = self.as_str().rsplit_once(':')?;
        let key = match key.strip_prefix(ENCODED) {
            Some(encoded) => String::from_utf8(URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()?,
            None => key.to_owned(),
        };
        let room_type = RoomType::of_named(name).ok()?;
        (Self::named(name, &key).ok()? == *self).then_some((room_type, key))
    }
}

impl RoomType {
    /// Returns the internal room type under which named rooms of the type `name` are registered.
    pub(crate) fn of_named(name: &str) -> Result<Self, InvalidId> {
        if !(1..=TYPE_BYTES_MAX).contains(&name.len()) {
            return Err(InvalidId::new("the type of named rooms", format!("must have 1 to {TYPE_BYTES_MAX} bytes")));
        }
        Self::new(format!("{name}{NAMED}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_keys_map_to_one_room_id() {
        assert_eq!(RoomId::named("guild", "Fu\u{308}chse"), RoomId::named("guild", "F\u{fc}chse"));
        let encoded = |key: &str| format!("guild:~{}", URL_SAFE_NO_PAD.encode(key));
        for id in [encoded("Fu\u{308}chse"), encoded("red"), "guild:F\u{fc}chse".to_owned(), "guild:".to_owned()] {
            assert_eq!(RoomId::new(&id).unwrap().type_and_key(), None, "{id}");
        }
    }

    #[test]
    fn longest_type_and_key_fit_in_an_id() {
        let name = "t".repeat(TYPE_BYTES_MAX);
        let key = "\u{72d0}".repeat(KEY_BYTES_MAX / 3);
        assert!(RoomId::named(&name, &key).is_ok());
        assert!(RoomId::named(&name, &format!("{key}a")).is_err());
    }

    proptest::proptest! {
        #[test]
        fn id_is_url_safe_and_decodes_to_its_key(key in r"\PC{1,6}") {
            let id = RoomId::named("guild", &key).unwrap();
            assert!(id.as_str().bytes().all(|byte| byte.is_ascii_alphanumeric() || b":~-_".contains(&byte)), "{id}");
            let (room_type, found) = id.type_and_key().unwrap();
            assert_eq!(room_type.defined().as_str(), "guild");
            assert_eq!(found, ComposingNormalizerBorrowed::new_nfc().normalize(&key));
        }
    }
}
