//! Decoders of the room messages between servers, for fuzz tests.

use super::{RoomOrder, entry::token::SessionToken};
use crate::{
    calls::{answer::RemoteAnswer, dispatcher::RemoteRequest, receipts::Receipt},
    codec::{Decoder, json_decoder},
    host::migration::Forwarded,
};

pub(crate) const DECODERS: &[(&str, Decoder)] = &[
    ("room-request", json_decoder::<RemoteRequest>),
    ("room-answer", json_decoder::<RemoteAnswer>),
    ("room-receipt", json_decoder::<Receipt>),
    ("room-order", json_decoder::<RoomOrder>),
    ("room-forwarded", json_decoder::<Forwarded>),
    ("session-token", |bytes| {
        let (room_id, token) = SessionToken::parse(str::from_utf8(bytes).ok()?)?;
        Some(token.text(&room_id).into_bytes())
    }),
];
