//! Integers from 2^53 on, which JavaScript would round. Players get them as strings, and may send them back so.

use serde::de::{Error, Visitor};

use super::json_text::is_large;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LargeInteger {
    Positive(u128),
    Negative(i128),
}

impl LargeInteger {
    /// Reads only the form that a server writes.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text.as_bytes() {
            [b'1'..=b'9', ..] => text.parse().ok().filter(|number: &u128| is_large(*number)).map(Self::Positive),
            [b'-', b'1'..=b'9', ..] => {
                text.parse().ok().filter(|number: &i128| is_large(number.unsigned_abs())).map(Self::Negative)
            }
            _ => None,
        }
    }

    pub(crate) fn visit<'de, V: Visitor<'de>, E: Error>(self, visitor: V) -> Result<V::Value, E> {
        match self {
            Self::Positive(number) if let Ok(number) = number.try_into() => visitor.visit_u64(number),
            Self::Negative(number) if let Ok(number) = number.try_into() => visitor.visit_i64(number),
            Self::Positive(number) => visitor.visit_u128(number),
            Self::Negative(number) => visitor.visit_i128(number),
        }
    }
}
