//! Compares and converts JSON numbers by value, because some game engines write `3.0` where others write `3`.

use serde_json::Value;

pub(crate) use crate::util::json_text::SAFE_INTEGER_MAX;

/// Converts a number such as `3` or `3.0` to an integer. Returns `None` for fractions, and outside the range in which
/// floats are exact.
#[expect(clippy::cast_possible_truncation, clippy::cast_precision_loss, reason = "the numbers are whole and in range")]
pub(crate) fn safe_integer(value: &Value) -> Option<i64> {
    let number = value.as_f64()?;
    (number.fract() == 0.0 && number.abs() <= SAFE_INTEGER_MAX as f64).then_some(number as i64)
}

/// Whether two JSON values are equal, treating `3` and `3.0` alike. `redis/scripts/metadata.lua` has the same rule.
pub(super) fn is_equivalent(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Array(left), Value::Array(right)) => {
            left.len() == right.len() && left.iter().zip(right).all(|(left, right)| is_equivalent(left, right))
        }
        (Value::Object(left), Value::Object(right)) => {
            left.len() == right.len()
                && left.iter().all(|(key, left)| right.get(key).is_some_and(|right| is_equivalent(left, right)))
        }
        _ => left == right || safe_integer(left).is_some_and(|left| safe_integer(right) == Some(left)),
    }
}
