//! Fuzzing entry points for the gateway's parsers of untrusted input and configuration values.
//!
//! Each function decodes with the production code and re-encodes the result. It returns `None` if the input is rejected
//! or the type has no encoder.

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

/// The decoders by name.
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

/// Validates and classifies a player's message without executing it.
fn message(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut sorter = Sorter::new(1);
    if let Err(problem) = check_message(bytes) {
        let _ = sorter.refuse(bytes, &problem);
        return None;
    }
    let _ = sorter.sort(bytes);
    Packet::decode(bytes).ok().map(|packet| packet.encode().into_bytes())
}
