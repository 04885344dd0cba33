//! The arguments of the scripts.

use serde_json::{Map, Value};

/// Maximum duration in milliseconds. Keeps `now + duration` exactly representable as a Lua number.
const TIME_MAX: u64 = 1 << 51;

/// A script's arguments by their names.
pub(in crate::redis) type Arguments = Map<String, Value>;

/// Builds script arguments from a JSON object literal.
macro_rules! arguments {
    ($($json:tt)*) => {
        match serde_json::json!($($json)*) {
            serde_json::Value::Object(arguments) => arguments,
            _ => serde_json::Map::new(),
        }
    };
}
pub(in crate::redis) use arguments;

/// Clamps a duration in milliseconds to [`TIME_MAX`].
pub(in crate::redis) fn time(ms: u64) -> u64 {
    ms.min(TIME_MAX)
}

/// Formats a large number, such as an epoch, as a text argument, since Lua's numbers have only 53 bits of precision.
pub(in crate::redis) fn number(number: u64) -> String {
    number.to_string()
}

/// Returns a random idempotency key, which lets a script detect a retried call.
pub(in crate::redis) fn call_name() -> String {
    format!("{:032x}", rand::random::<u128>())
}
