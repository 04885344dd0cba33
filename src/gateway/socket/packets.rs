//! Decides what to do with the packets of one connection. Pure: no I/O and no clock.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{
    connection::arrival::Arrival,
    gateway::{DuplicateJoinPolicy, User},
    model::{InternalName, Names, PlayerId, Preferences, Public, ServerEpoch},
    protocol::{
        ATTEMPT, AuthenticateInput, CAMEL_CASE, CANCELS, COUNTS, CallId, ErrorCode, FindMatchInput, GetRoomInfoInput,
        JoinRoomInput, LAST_SEND, LEFT_SEATS, ListRoomsInput, PLAYER_DATA, Packet, PacketError, PlayerInput, REMEMBERS,
        RETURNS, ROOM_KEY, ReconnectRoomInput, RequestId, WANTS_ADDRESSES, WANTS_LIST_SHIFTS, WANTS_MOTION,
        WANTS_REASONS, call, call_id, is_message, lenient, message, normalize_names, not_handled, resolve_create,
        resolve_room_key, split_send_number, step_data, take_relay_offer,
    },
    room::SessionToken,
    util::key_order::KeyOrder,
};

/// More leaves than a client has under way.
const LEFT_SEATS_MAX: usize = 32;

/// The action to take for an incoming packet.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::gateway) enum Action {
    /// Drop the packet. The string is the reason label for the metric.
    Ignore(&'static str),
    /// Send this reply.
    Reply(Packet),
    /// Send the reply, if any, and close the connection: too many packets were malformed.
    GiveUp(Option<Packet>),
    /// Put this call into the connection's queue.
    Call(Call),
}

/// A request from a player, or a message from the player to the room.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::gateway) enum Call {
    Join {
        id: CallId,
        input: Box<Public<JoinRoomInput>>,
        wants_addresses: bool,
        extras: Box<EntryExtras>,
    },
    Reconnect {
        id: CallId,
        input: ReconnectRoomInput,
        wants_addresses: bool,
        extras: Box<EntryExtras>,
    },
    Leave {
        id: CallId,
        cancels: bool,
    },
    List {
        id: CallId,
        input: Public<ListRoomsInput>,
    },
    WatchRooms {
        id: CallId,
        input: Public<ListRoomsInput>,
        wants_addresses: bool,
    },
    Info {
        id: CallId,
        input: Public<GetRoomInfoInput>,
    },
    FindMatch {
        id: CallId,
        input: Box<Public<FindMatchInput>>,
        returns: bool,
        wants_addresses: bool,
    },
    CheckServer {
        id: CallId,
    },
    LeaveQueue {
        id: CallId,
    },
    Authenticate {
        id: CallId,
        input: AuthenticateInput,
    },
    /// With the number of a `send`.
    RoomMessage(PlayerInput, Option<u64>),
}

/// The fields of `JoinRoom` and `ReconnectRoom` that are read leniently, before their input.
#[derive(Debug, Clone, Default, PartialEq)]
pub(in crate::gateway) struct EntryExtras {
    /// The offer to relay that the client accepts.
    pub(in crate::gateway) offer: Option<ServerEpoch>,
    /// Whether a `JoinRoom` asks for a new room.
    pub(in crate::gateway) creates: bool,
    pub(in crate::gateway) returns: Option<bool>,
    pub(in crate::gateway) list_shifts: bool,
    pub(in crate::gateway) motion: bool,
    /// Without its `player_data`.
    pub(in crate::gateway) arrival: Arrival,
    /// That of a `ReconnectRoom`.
    pub(in crate::gateway) player_data: Value,
    pub(in crate::gateway) player_data_order: KeyOrder,
    pub(in crate::gateway) options_order: KeyOrder,
    pub(in crate::gateway) camel_case: Value,
    pub(in crate::gateway) camel_case_order: KeyOrder,
}

impl EntryExtras {
    fn take(input: &mut Value, is_reconnect: bool) -> Self {
        let offer = take_relay_offer(input);
        let creates = !is_reconnect && resolve_create(input);
        let mut take = |name| take_field(input, name);
        let left: Vec<String> = lenient::read(&mut take(LEFT_SEATS)).unwrap_or_default();
        let left = left.iter().take(LEFT_SEATS_MAX).filter_map(|token| SessionToken::parse(token));
        Self {
            offer,
            creates,
            returns: take(RETURNS).as_bool(),
            list_shifts: take(WANTS_LIST_SHIFTS) == true,
            motion: take(WANTS_MOTION) == true,
            arrival: Arrival {
                counts: take(COUNTS) == true,
                remembers: is_reconnect && take(REMEMBERS) == true,
                last_send: lenient::read(&mut take(LAST_SEND)).unwrap_or(0),
                attempt: lenient::read(&mut take(ATTEMPT)).ok(),
                left: left.map(|(_, token)| token.seat_id()).collect(),
                ..Arrival::default()
            },
            player_data: if is_reconnect { take(PLAYER_DATA) } else { Value::Null },
            player_data_order: KeyOrder::Unknown,
            options_order: KeyOrder::Unknown,
            camel_case: take(CAMEL_CASE),
            camel_case_order: KeyOrder::Unknown,
        }
    }
}

fn take_field(input: &mut Value, name: &str) -> Value {
    input.as_object_mut().and_then(|fields| fields.remove(name)).unwrap_or_default()
}

/// Classifies the packets of one connection, and counts malformed ones.
#[derive(Debug)]
pub(in crate::gateway) struct Sorter {
    malformed: u32,
    malformed_max: u32,
}

impl Sorter {
    pub(in crate::gateway) fn new(malformed_max: u32) -> Self {
        Self { malformed: 0, malformed_max }
    }

    /// Decides what to do with a message from the player.
    pub(in crate::gateway) fn sort(&mut self, text: &[u8]) -> Action {
        let call = parse_message_fast(text).or_else(|| step(text));
        call.map_or_else(|| self.decode(text), Action::Call)
    }

    fn decode(&mut self, text: &[u8]) -> Action {
        match Packet::decode(text) {
            Ok(Packet::Heartbeat) => Action::Reply(Packet::Heartbeat),
            Ok(Packet::Request { id, name, input }) => {
                parse_call(text, id, &name, input).map_or_else(Action::Reply, Action::Call)
            }
            Ok(Packet::Message { name, data }) if name == message::ROOM_MESSAGE => match parse_message(text, &data) {
                Some(content) => {
                    Action::Call(Call::RoomMessage(content, split_send_number(text).map(|(_, send)| send)))
                }
                None => self.refuse(text, "a RoomMessage is {type, data}, and its type is a string"),
            },
            // Ignore unknown messages and unexpected responses: the client may use another protocol version.
            Ok(_) => Action::Ignore("no use"),
            Err(PacketError { problem, .. }) if is_message(text) => self.refuse(text, &problem),
            Err(PacketError { id, problem }) => self.malformed(id, &problem),
        }
    }

    /// Rejects a message that is malformed or exceeds the parsing limits.
    pub(in crate::gateway) fn refuse(&mut self, text: &[u8], problem: &str) -> Action {
        let reply = if let Some(id) = call_id(text) {
            error(id, ErrorCode::InvalidRequest, problem)
        } else if let Some(RequestId { client, id }) = RequestId::of_packet(text) {
            room_message(message::RESPONSE, &not_handled(&client, &id.into(), problem))
        } else {
            error_message(&json!({ "message": problem }))
        };
        self.count_malformed(Some(reply))
    }

    fn malformed(&mut self, id: Option<Value>, problem: &str) -> Action {
        self.count_malformed(id.map(|id| error(id, ErrorCode::InvalidRequest, problem)))
    }

    fn count_malformed(&mut self, reply: Option<Packet>) -> Action {
        self.malformed += 1;
        match reply {
            reply if self.malformed > self.malformed_max => Action::GiveUp(reply),
            Some(reply) => Action::Reply(reply),
            None => Action::Ignore("malformed"),
        }
    }
}

/// Fast path: parses a `RoomMessage` in the form that the clients send, without building a `Packet`.
fn parse_message_fast(text: &[u8]) -> Option<Call> {
    let rest = text.strip_prefix(br#"[3,"RoomMessage","#)?;
    let (content, send) = match split_send_number(rest) {
        Some((content, send)) => (content, Some(send)),
        None => (rest.strip_suffix(b"]")?, None),
    };
    Some(Call::RoomMessage(PlayerInput::parse(content)?, send))
}

fn parse_message(packet: &[u8], content: &Value) -> Option<PlayerInput> {
    PlayerInput::parse(lenient::key_order(packet).into_item(2).write(content).ok()?.as_bytes())
}

/// Reads `[8, …]`, which is short for a `$step` with the data `[…]`.
fn step(text: &[u8]) -> Option<Call> {
    Some(Call::RoomMessage(PlayerInput::of_data(message::STEP, &step_data(text)?)?, None))
}

fn parse_call(packet: &[u8], id: Value, name: &str, mut input: Value) -> Result<Call, Packet> {
    let wants_addresses = matches!(name, call::JOIN_ROOM | call::RECONNECT_ROOM | call::WATCH_ROOMS | call::FIND_MATCH)
        && take_field(&mut input, WANTS_ADDRESSES) == true;
    let wants_reason = take_field(&mut input, WANTS_REASONS) == true;
    let key = input.as_object_mut().filter(|_| name == call::JOIN_ROOM).and_then(|fields| fields.remove(ROOM_KEY));
    let is_entry = matches!(name, call::JOIN_ROOM | call::RECONNECT_ROOM);
    let mut extras =
        if is_entry { EntryExtras::take(&mut input, name == call::RECONNECT_ROOM) } else { EntryExtras::default() };
    let returns = name == call::FIND_MATCH && take_field(&mut input, RETURNS) == true;
    let cancels = name == call::LEAVE_ROOM && take_field(&mut input, CANCELS) == true;
    let id = CallId { id, unknown_fields: normalize_names(name, &mut input), wants_reason };
    let order_of = |field: &str, value: &Value| {
        if KeyOrder::matters_for(value) {
            lenient::key_order(packet).into_item(3).into_member(field)
        } else {
            KeyOrder::Unknown
        }
    };
    Ok(match name {
        call::JOIN_ROOM => {
            resolve_room_key(key, &mut input)
                .map_err(|problem| id.clone().error(ErrorCode::InvalidRequest, &problem))?;
            // Parse the preferences separately first, because serde errors omit the names of flattened fields.
            parse::<Preferences>(&id, &mut input)?;
            let input: Public<JoinRoomInput> = parse_public(&id, &mut input)?;
            if input.room_id.is_none() && input.room_type.is_none() {
                return Err(id.error(ErrorCode::InvalidRequest, "JoinRoom needs a roomType or a roomId"));
            }
            extras.camel_case_order = order_of(CAMEL_CASE, &extras.camel_case);
            extras.options_order = order_of("options", &input.options);
            extras.player_data_order = order_of(PLAYER_DATA, &input.player_data);
            Call::Join { id, input: Box::new(input), wants_addresses, extras: Box::new(extras) }
        }
        call::RECONNECT_ROOM => {
            extras.player_data_order = order_of(PLAYER_DATA, &extras.player_data);
            Call::Reconnect { input: parse(&id, &mut input)?, id, wants_addresses, extras: Box::new(extras) }
        }
        call::LEAVE_ROOM => Call::Leave { id, cancels },
        call::LIST_ROOMS => Call::List { input: parse_public(&id, &mut input)?, id },
        call::WATCH_ROOMS => Call::WatchRooms { input: parse_public(&id, &mut input)?, id, wants_addresses },
        call::GET_ROOM_INFO => Call::Info { input: parse_public(&id, &mut input)?, id },
        call::FIND_MATCH => {
            Call::FindMatch { input: Box::new(parse_public(&id, &mut input)?), id, returns, wants_addresses }
        }
        call::CHECK_SERVER => Call::CheckServer { id },
        call::LEAVE_QUEUE => Call::LeaveQueue { id },
        call::AUTHENTICATE => Call::Authenticate { input: parse(&id, &mut input)?, id },
        unknown => {
            let message = format!("there is no call {:?}", unknown.chars().take(64).collect::<String>());
            return Err(error(id.id, ErrorCode::NotFound, &message));
        }
    })
}

fn parse_public<T: DeserializeOwned + Names>(id: &CallId, input: &mut Value) -> Result<Public<T>, Packet> {
    Public::parse(parse(id, input)?).map_err(|name| {
        let code = if name == InternalName::MatchLabel { ErrorCode::InvalidRequest } else { ErrorCode::NotFound };
        id.clone().error(code, &name.to_string())
    })
}

fn parse<T: DeserializeOwned>(id: &CallId, input: &mut Value) -> Result<T, Packet> {
    if input.is_null() {
        *input = json!({});
    }
    lenient::read(input).map_err(|problem| {
        // `type` is an alias of `roomType`, so the error names both.
        let alias = if problem.starts_with("type: ") { "roomType or " } else { "" };
        id.clone().error(ErrorCode::InvalidRequest, &format!("{alias}{problem}"))
    })
}

/// Builds an `$error` message, used to reject a packet that has no call id.
pub(super) fn error_message(data: &Value) -> Packet {
    room_message(message::ERROR, data)
}

fn room_message(message_type: &str, data: &Value) -> Packet {
    Packet::Message { name: message::ROOM_MESSAGE.to_owned(), data: json!({ "type": message_type, "data": data }) }
}

fn error(id: Value, code: ErrorCode, message: &str) -> Packet {
    Packet::Error { id, code, message: message.to_owned() }
}

/// Whether a player may join, and whether it must leave its current room first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gateway) enum JoinCheck {
    /// The player may join.
    Allow,
    /// The player must leave its room first.
    LeaveFirst,
    /// The join is rejected because the player is already in a room.
    InRoom,
    /// The join is rejected because the player has not authenticated.
    NoLogin,
}

pub(in crate::gateway) fn check_join(
    in_room: bool,
    policy: DuplicateJoinPolicy,
    user: Option<&User>,
    login: bool,
) -> JoinCheck {
    match (in_room, policy) {
        _ if login && user.is_none() => JoinCheck::NoLogin,
        (true, DuplicateJoinPolicy::AutoLeave) => JoinCheck::LeaveFirst,
        (true, DuplicateJoinPolicy::Reject) => JoinCheck::InRoom,
        (false, _) => JoinCheck::Allow,
    }
}

/// Builds an anonymous player's id from a random number.
pub(in crate::gateway) fn anonymous_id(random: u128) -> Option<PlayerId> {
    PlayerId::new(format!("p-{random:032x}")).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn sort(sorter: &mut Sorter, text: &str) -> Action {
        sorter.sort(text.as_bytes())
    }

    proptest! {
        #[test]
        fn fast_path_agrees_with_the_full_decoder(
            parts in prop::collection::vec(
                r#""type":"a"|"type":1|"data":(1|-0|1e3|0.1|null|"\\ud800"|\[\{\}\]|\{"a":1,"a":2\})|"other":\[\]"#,
                0..4,
            ),
            around in r#"\{_\}| \{_\} |\{_\},(1|01|-1|2\.0| 3 |4\.5|5,6)|\{_\}\]|\["a"\]|\["a",\{_\}\]"#,
        ) {
            let text = format!(r#"[3,"RoomMessage",{}]"#, around.replace('_', &parts.join(",")));
            // Only the fast path keeps white space and repeated keys in the text.
            let parts = |mut action| {
                let Action::Call(Call::RoomMessage(input, _)) = &mut action else { return (action, None) };
                let ordered = input.take_key_order().write(&input.data).ok();
                (action, ordered)
            };
            prop_assert_eq!(parts(Sorter::new(1).sort(text.as_bytes())), parts(Sorter::new(1).decode(text.as_bytes())));
        }
    }

    #[test]
    fn short_and_long_forms_of_a_step_packet_are_equivalent() {
        let long = sort(&mut Sorter::new(1), r#"[3,"RoomMessage",{"type":"$step","data":[7,{"dx":1}]}]"#);
        assert_eq!(sort(&mut Sorter::new(1), r#"[8,7,{"dx":1}]"#), long);
    }

    fn code(action: &Action) -> Option<&ErrorCode> {
        match action {
            Action::Reply(Packet::Error { code, .. }) | Action::GiveUp(Some(Packet::Error { code, .. })) => Some(code),
            _ => None,
        }
    }

    #[test]
    fn invalid_calls_return_the_right_error_codes() {
        let mut sorter = Sorter::new(9);
        let codes = [
            (r#"[0,1,"Fly",{}]"#, ErrorCode::NotFound),
            (r#"[0,1,"JoinRoom",{}]"#, ErrorCode::InvalidRequest),
            (r#"[0,1,"JoinRoom",{"roomType":7}]"#, ErrorCode::InvalidRequest),
            (r#"[0,1,"ReconnectRoom",{}]"#, ErrorCode::InvalidRequest),
            (r#"[0,1,"JoinRoom",5]"#, ErrorCode::InvalidRequest),
            ("[0,1]", ErrorCode::InvalidRequest),
        ];
        for (text, expected) in codes {
            assert_eq!(code(&sort(&mut sorter, text)), Some(&expected), "{text}");
        }
        assert_eq!(sort(&mut sorter, "[9]"), Action::Reply(Packet::Heartbeat));
    }

    #[test]
    fn too_many_malformed_packets_close_connection() {
        let mut sorter = Sorter::new(2);
        assert_eq!(sort(&mut sorter, "nonsense"), Action::Ignore("malformed"));
        assert!(matches!(sort(&mut sorter, r#"[3,"RoomMessage",7]"#), Action::Reply(_)));
        assert_eq!(sort(&mut sorter, "nonsense"), Action::GiveUp(None));
    }

    #[test]
    fn too_deeply_nested_packets_get_an_error_reply() {
        let mut sorter = Sorter::new(2);
        assert_eq!(code(&sorter.refuse(b"[0,1,[[[[", "too deep")), Some(&ErrorCode::InvalidRequest));
        let Action::Reply(Packet::Message { data, .. }) = sorter.refuse(b"[3,[[[[", "too deep") else {
            panic!("silent")
        };
        assert_eq!(data, json!({ "type": "$error", "data": { "message": "too deep" } }));
        assert!(matches!(sorter.refuse(b"[3,[[[[", "too deep"), Action::GiveUp(Some(_))));
    }

    #[test]
    fn unknown_request_fields_are_listed_in_the_response() {
        let Action::Reply(Packet::Error { message, .. }) =
            sort(&mut Sorter::new(2), r#"[0,1,"JoinRoom",{"roomtype":"a"}]"#)
        else {
            panic!("no error")
        };
        assert!(message.ends_with("unknown fields: roomtype"), "{message}");
        let id = |unknown_fields| CallId { id: json!(1), unknown_fields, wants_reason: false };
        let answer = id(vec!["colour".to_owned()]).response(json!({ "success": true }));
        assert_eq!(answer.encode(), r#"[1,1,{"success":true,"unknownFields":["colour"]}]"#);
        assert_eq!(id(Vec::new()).response(json!({})).encode(), "[1,1,{}]");
    }

    #[test]
    fn listing_rooms_with_null_input_applies_no_filter() {
        let action = sort(&mut Sorter::new(2), r#"[0,"a","ListRooms",null]"#);
        let id = CallId { id: json!("a"), unknown_fields: Vec::new(), wants_reason: false };
        assert_eq!(action, Action::Call(Call::List { id, input: Public::parse(ListRoomsInput::default()).unwrap() }));
    }

    #[test]
    fn second_join_obeys_the_duplicate_join_policy() {
        use DuplicateJoinPolicy::{AutoLeave, Reject};
        assert_eq!(check_join(true, AutoLeave, None, false), JoinCheck::LeaveFirst);
        assert_eq!(check_join(true, Reject, None, false), JoinCheck::InRoom);
        assert_eq!(check_join(false, Reject, None, false), JoinCheck::Allow);
        assert_eq!(check_join(false, Reject, None, true), JoinCheck::NoLogin);
    }

    proptest! {
        #[test]
        fn invalid_json_is_rejected_and_counted(
            packets in prop::collection::vec((0..4_usize, r#"[\[\]{}0-9",a-zA-Z:]*"#), 0..20),
        ) {
            let cases = [("[0,7,", "error response"), ("[3,", "$error"), ("[8,", "no reply"), ("{", "no reply")];
            let mut sorter = Sorter::new(5);
            for (index, (case, junk)) in packets.into_iter().enumerate() {
                let (prefix, expected) = cases[case];
                // Valid JSON never ends in a colon.
                let (reply, closes) = match sort(&mut sorter, &format!("{prefix}{junk}:")) {
                    Action::Ignore("malformed") => (None, false),
                    Action::Reply(reply) => (Some(reply), false),
                    Action::GiveUp(reply) => (reply, true),
                    other => panic!("unexpected action: {other:?}"),
                };
                let outcome = match reply {
                    Some(Packet::Error { id, code: ErrorCode::InvalidRequest, .. }) if id == 7 => "error response",
                    Some(Packet::Message { data, .. }) if data["type"] == "$error" => "$error",
                    Some(other) => panic!("unexpected reply: {other:?}"),
                    None => "no reply",
                };
                prop_assert_eq!((outcome, closes), (expected, index >= 5));
                // A valid packet neither counts as malformed nor resets the count.
                prop_assert_eq!(sort(&mut sorter, "[9]"), Action::Reply(Packet::Heartbeat));
            }
        }
    }
}
