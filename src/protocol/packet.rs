//! One packet: a JSON array whose first element is the kind of packet.

use serde_json::{Value, json};

use super::RefusalReason;
use super::{ErrorCode, lenient};
use crate::model::safe_integer;

const REQUEST: i64 = 0;
const RESPONSE: i64 = 1;
const ERROR: i64 = 2;
const MESSAGE: i64 = 3;
const STEP: i64 = 8;
const HEARTBEAT: i64 = 9;

/// The content of one WebSocket message.
#[derive(Debug, Clone, PartialEq)]
pub enum Packet {
    /// A call: `[0, id, name, input]`.
    Request {
        /// The call's id: a number or string that is unique among the client's pending calls. The response repeats it.
        id: Value,
        /// The name of the call.
        name: String,
        /// The call's input.
        input: Value,
    },
    /// A call's answer: `[1, id, output]`.
    Response {
        /// The id of the call.
        id: Value,
        /// The answer.
        output: Value,
    },
    /// A call's failure: `[2, id, code, message]`.
    Error {
        /// The id of the call.
        id: Value,
        /// The error code.
        code: ErrorCode,
        /// A human-readable description.
        message: String,
    },
    /// A message that gets no answer: `[3, name, data]`.
    Message {
        /// The message name.
        name: String,
        /// The message data.
        data: Value,
    },
    /// A sign that the connection works, which the server sends back: `[9]`. `[9, n]` is decoded as this too.
    Heartbeat,
}

/// The error returned for a malformed packet.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("not a packet: {problem}")]
pub struct PacketError {
    /// The id of the call, if it can be read.
    pub id: Option<Value>,
    /// A description of the problem.
    pub problem: String,
}

impl Packet {
    /// Parses and validates one packet from untrusted input. A byte order mark and trailing zero bytes are ignored, and
    /// an unpaired surrogate is read as U+FFFD.
    ///
    /// # Errors
    /// [`PacketError`], with the id of the call if it can be read.
    pub fn decode(text: &[u8]) -> Result<Self, PacketError> {
        let value = lenient::parse(text)
            .map_err(|error| PacketError { id: call_id(text), problem: format!("not JSON: {error}") })?;
        let Value::Array(parts) = value else { return Err(without_id("not an array")) };
        let mut parts = parts.into_iter();
        let kind = parts.next().and_then(|kind| safe_integer(&kind));
        match kind {
            Some(REQUEST) => {
                let id = id(parts.next())?;
                let Some(Value::String(name)) = parts.next() else { return Err(with_id(id, "a call needs a name")) };
                Ok(Self::Request { id, name, input: parts.next().unwrap_or(Value::Null) })
            }
            Some(RESPONSE) => Ok(Self::Response { id: id(parts.next())?, output: parts.next().unwrap_or(Value::Null) }),
            Some(ERROR) => {
                let id = id(parts.next())?;
                let Some(Value::String(code)) = parts.next() else { return Err(with_id(id, "an error needs a code")) };
                let Ok(code) = code.parse();
                let message = parts.next().and_then(|message| message.as_str().map(str::to_owned)).unwrap_or_default();
                Ok(Self::Error { id, code, message })
            }
            Some(MESSAGE) => {
                let Some(Value::String(name)) = parts.next() else {
                    return Err(without_id("a message needs a name"));
                };
                Ok(Self::Message { name, data: parts.next().unwrap_or(Value::Null) })
            }
            Some(HEARTBEAT) => Ok(Self::Heartbeat),
            _ => Err(PacketError { id: id(parts.next()).ok(), problem: "its first element is unknown".to_owned() }),
        }
    }

    /// Encodes the packet as JSON text.
    pub fn encode(&self) -> String {
        match self {
            Self::Request { id, name, input } => json!([REQUEST, id, name, input]),
            Self::Response { id, output } => json!([RESPONSE, id, output]),
            Self::Error { id, code, message } => json!([ERROR, id, code.name(), message]),
            Self::Message { name, data } => json!([MESSAGE, name, data]),
            Self::Heartbeat => json!([HEARTBEAT]),
        }
        .to_string()
    }
}

/// Encodes `[9, n]`, or `[9]` without a number.
pub(crate) fn encode_heartbeat(number: Option<i64>) -> String {
    number.map_or_else(|| Packet::Heartbeat.encode(), |number| json!([HEARTBEAT, number]).to_string())
}

/// Encodes the echo of a heartbeat.
pub(crate) fn encode_echo(number: Option<i64>, acknowledgement: super::Acknowledgement) -> String {
    match (number, acknowledgement.handled.unwrap_or(0), acknowledgement.uncertain) {
        (Some(number), handled, Some(uncertain)) => json!([HEARTBEAT, number, handled, uncertain]).to_string(),
        (Some(number), handled @ 1.., None) => format!("[{HEARTBEAT},{number},{handled}]"),
        _ => encode_heartbeat(number),
    }
}

/// Splits `[3, name, {…}, number]` into what precedes its last comma, and the number.
pub(crate) fn split_send_number(text: &[u8]) -> Option<(&[u8], u64)> {
    let open = lenient::trim(text).trim_ascii_end().strip_suffix(b"]")?;
    let comma = open.iter().rposition(|byte| !matches!(byte, b'0'..=b'9' | b'.' | b' '))?;
    let (before, number) = open.split_at(comma);
    let number = safe_integer(&serde_json::from_slice(number.strip_prefix(b",")?).ok()?)?;
    Some((before, number.try_into().ok()?))
}

/// Extracts the integer `n` from `[9, n]`.
pub(crate) fn heartbeat_number(text: &[u8]) -> Option<i64> {
    safe_integer(&second_element(text, HEARTBEAT)?)
}

/// Encodes an error packet with the refusal reason as its fifth element.
pub(crate) fn encode_refusal(id: &Value, code: &ErrorCode, message: &str, reason: RefusalReason) -> String {
    json!([ERROR, id, code.name(), message, { "reason": reason }]).to_string()
}

/// Extracts the refusal reason from an encoded error packet.
pub(crate) fn refusal_reason(text: &str) -> Option<RefusalReason> {
    let mut packet: Value = serde_json::from_str(text).ok()?;
    serde_json::from_value(packet.get_mut(4)?.get_mut("reason")?.take()).ok()
}

/// Extracts a request's id without parsing the rest of the packet, which may be malformed or over a limit.
pub(crate) fn call_id(text: &[u8]) -> Option<Value> {
    second_element(text, REQUEST)
}

/// Whether `text` starts like a message packet. Does not parse the rest.
pub(crate) fn is_message(text: &[u8]) -> bool {
    after_kind(text, MESSAGE).is_some()
}

/// Returns the short form of a step without its first element. Does not parse it.
pub(crate) fn step_data(text: &[u8]) -> Option<Vec<u8>> {
    let rest = after_kind(text, STEP)?.trim_ascii_start();
    Some([b"[", rest.strip_prefix(b",").unwrap_or(rest)].concat())
}

fn second_element(text: &[u8], kind: i64) -> Option<Value> {
    let rest = after_kind(text, kind)?.trim_ascii_start().strip_prefix(b",")?;
    leading_scalar(rest).map(|(element, _)| element)
}

fn after_kind(text: &[u8], expected: i64) -> Option<&[u8]> {
    let (kind, rest) = leading_scalar(lenient::trim(text).trim_ascii_start().strip_prefix(b"[")?)?;
    (safe_integer(&kind) == Some(expected)).then_some(rest)
}

/// Parses a leading number or string, and returns it with the remaining bytes.
fn leading_scalar(text: &[u8]) -> Option<(Value, &[u8])> {
    if !matches!(text.trim_ascii_start().first()?, b'"' | b'-' | b'0'..=b'9') {
        return None;
    }
    let mut values = serde_json::Deserializer::from_slice(text).into_iter();
    Some((values.next()?.ok()?, text.get(values.byte_offset()..)?))
}

fn id(value: Option<Value>) -> Result<Value, PacketError> {
    match value {
        Some(id @ (Value::Number(_) | Value::String(_))) => Ok(id),
        _ => Err(without_id("an id is a number or a string")),
    }
}

fn without_id(problem: &str) -> PacketError {
    PacketError { id: None, problem: problem.to_owned() }
}

fn with_id(id: Value, problem: &str) -> PacketError {
    PacketError { id: Some(id), problem: problem.to_owned() }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn packets_encode_as_documented() {
        let request = Packet::Request { id: json!(7), name: "JoinRoom".to_owned(), input: json!({ "roomType": "a" }) };
        assert_eq!(request.encode(), r#"[0,7,"JoinRoom",{"roomType":"a"}]"#);
        let error = Packet::Error { id: json!(7), code: ErrorCode::RateLimited, message: "slower".to_owned() };
        assert_eq!(error.encode(), r#"[2,7,"RATE_LIMITED","slower"]"#);
        assert_eq!(Packet::Heartbeat.encode(), "[9]");
    }

    #[test]
    fn decode_error_includes_the_call_id_if_it_can_be_parsed() {
        for text in ["", "{}", "[", "[3]", "[3,4]", "[0,null,\"x\"]", "[9999999999999999999999]"] {
            assert_eq!(Packet::decode(text.as_bytes()).expect_err(text).id, None);
        }
        for text in ["[0,7]", "[0,7,8]", "[8,7]", "[2,7]"] {
            assert_eq!(Packet::decode(text.as_bytes()).expect_err(text).id, Some(json!(7)), "{text}");
        }
        assert_eq!(Packet::decode(b"[9]"), Ok(Packet::Heartbeat));
    }

    #[test]
    fn call_id_is_found_in_truncated_packets() {
        let id = |text: &str| call_id(text.as_bytes());
        assert_eq!(id(r#"[0,7,"JoinRoom",[[[["#), Some(json!(7)));
        assert_eq!(id(r#" [ 0 , "a b" , "JoinRoom""#), Some(json!("a b")));
        for none in ["", "[0", "[0,", "[3,\"RoomMessage\",{}]", "[0,[[[[", "[0,\"open", "{}"] {
            assert_eq!(id(none), None, "{none}");
        }
    }

    fn value() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            ".*".prop_map(Value::from)
        ];
        leaf.prop_recursive(3, 16, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::btree_map(".*", inner, 0..4).prop_map(|map| Value::Object(map.into_iter().collect())),
            ]
        })
    }

    fn packet() -> impl Strategy<Value = Packet> {
        let id = || prop_oneof![any::<u32>().prop_map(Value::from), "[a-z]{1,8}".prop_map(Value::from)];
        prop_oneof![
            (id(), ".*", value()).prop_map(|(id, name, input)| Packet::Request { id, name, input }),
            (id(), value()).prop_map(|(id, output)| Packet::Response { id, output }),
            (id(), "[A-Z_]{1,20}", ".*").prop_map(|(id, code, message)| {
                let Ok(code) = code.parse();
                Packet::Error { id, code, message }
            }),
            (".*", value()).prop_map(|(name, data)| Packet::Message { name, data }),
            Just(Packet::Heartbeat),
        ]
    }

    proptest! {
        #[test]
        fn packets_round_trip_through_json(packet in packet()) {
            prop_assert_eq!(Packet::decode(packet.encode().as_bytes()), Ok(packet));
        }

        #[test]
        fn decode_never_panics_on_arbitrary_bytes(bytes: Vec<u8>, text in r#"[\[\]{}0-9",a-z:]*"#) {
            let _ = Packet::decode(&bytes);
            let _ = Packet::decode(text.as_bytes());
        }
    }
}
