//! What strangers send to a gateway, and the parts of its configuration that are texts of their own.
//!
//! A list for tests that feed it with bytes of any kind. Each function decodes as the program does, and encodes what it
//! got again where there is a form for that; it returns `None` if there is none, or the bytes are refused.

use super::{
    AddressRange, WebOrigin,
    accept::{
        address::hop_address,
        proxy_header::{source_in_binary, source_in_line},
    },
    socket::packets::Sorter,
};
use crate::{
    codec::Decoder,
    protocol::{Packet, check_message},
};

/// The names and the functions.
pub(crate) const DECODERS: &[(&str, Decoder)] = &[
    ("player-message", message),
    ("proxy-header", |bytes| {
        let _ = source_in_line(bytes);
        let (head, rest) = bytes.split_first_chunk()?;
        source_in_binary(*head, rest).ok().and(None)
    }),
    ("proxy-address", |bytes| Some(hop_address(text(bytes)?)?.to_string().into_bytes())),
    ("address-range", |bytes| text(bytes)?.parse::<AddressRange>().ok().and(None)),
    ("web-origin", |bytes| text(bytes)?.parse::<WebOrigin>().ok().and(None)),
];

fn text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok()
}

/// A message of a player, up to what the gateway does with it.
fn message(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut sorter = Sorter::new(1);
    if let Err(problem) = check_message(bytes) {
        let _ = sorter.refuse(bytes, &problem);
        return None;
    }
    let _ = sorter.sort(bytes);
    Packet::decode(bytes).ok().map(|packet| packet.encode().into_bytes())
}
