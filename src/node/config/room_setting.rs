//! Reads the value of one setting of a room type.

use std::{fmt::Display, ops::RangeInclusive, str::FromStr, time::Duration};

use super::room_key::Key;
use crate::model::RoomType;

/// What is wrong with a setting, and how to fix it.
pub(super) type Flaw = (String, String);

/// One `key=value`.
pub(super) struct Setting<'a> {
    pub(super) key: Key,
    pub(super) value: &'a str,
}

pub(super) fn flaw(problem: impl Into<String>, fix: impl Into<String>) -> Flaw {
    (problem.into(), fix.into())
}

impl Setting<'_> {
    pub(super) fn whole<T: FromStr + PartialOrd + Display>(&self, range: RangeInclusive<T>) -> Result<T, Flaw> {
        let number = self.value.parse().ok().filter(|number| range.contains(number));
        number.ok_or_else(|| self.refuse(format!("give a whole number from {} to {}", range.start(), range.end())))
    }

    pub(super) fn time(&self, ms_max: u64) -> Result<Duration, Flaw> {
        self.whole(0..=ms_max).map(Duration::from_millis)
    }

    /// Returns whether the value is `yes`.
    pub(super) fn either(&self, yes: &str, no: &str) -> Result<bool, Flaw> {
        let is_known = self.value == yes || self.value == no;
        if is_known { Ok(self.value == yes) } else { Err(self.refuse(format!("give {yes} or {no}"))) }
    }

    /// Reads `4` or `2-8`.
    pub(super) fn range(&self, allowed: RangeInclusive<u32>) -> Result<RangeInclusive<u32>, Flaw> {
        let (least, most) = self.value.split_once('-').unwrap_or((self.value, self.value));
        let read = |text: &str| text.trim().parse().ok().filter(|number| allowed.contains(number));
        let range = read(least).zip(read(most)).map(|(least, most)| least..=most).filter(|range| !range.is_empty());
        let (least, most) = allowed.clone().into_inner();
        range.ok_or_else(|| self.refuse(format!("give a number from {least} to {most}, or a range such as 2-8")))
    }

    /// Reads `turn+round`.
    pub(super) fn names(&self) -> Vec<String> {
        self.value.split_terminator('+').map(str::to_owned).collect()
    }

    /// Reads `chat+won`.
    pub(super) fn message_types(&self) -> Result<Vec<String>, Flaw> {
        let types = self.names();
        if types.iter().any(|name| name.is_empty() || name.starts_with('$') || name.trim() != name) {
            return Err(self.refuse("give types that do not begin with $, and have no spaces around them".to_owned()));
        }
        Ok(types)
    }

    pub(super) fn room_type(&self) -> Result<RoomType, Flaw> {
        RoomType::new(self.value).map_err(|_| self.refuse("give the name of a room type".to_owned()))
    }

    fn refuse(&self, fix: String) -> Flaw {
        (format!("{} cannot be {:?}", self.key.name(), self.value), fix)
    }
}
