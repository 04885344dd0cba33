//! The stored form of endings: a record for each player, and one with the text that several of them have in common.

use std::collections::HashMap;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Ending, Endings, PlayerEnding};
use crate::{
    adapter::{AdapterResult, InternalRegistry},
    codec,
    model::{PlayerId, RoomId, SeatId, TokenHash},
    room::Outgoing,
};

/// Size limit of a record. A write has no more, apart from its names.
const RECORD_BYTES_MAX: usize = 1024 * 1024;
/// Size limit of the records of one end.
const TOTAL_BYTES_MAX: usize = 8 * 1024 * 1024;
const RECORDS_PER_WRITE: usize = 250;
/// Where `$recent` is cut into pieces, so that a broadcast is stored once.
const MESSAGE_START: &str = r#"{"n":"#;

type Write = Vec<(String, Bytes)>;

#[derive(Serialize, Deserialize)]
struct PlayerRecord {
    player_id: PlayerId,
    /// The name of the record with the common pieces, if there is one.
    common: Option<String>,
    packets: Vec<Vec<Piece>>,
}

#[derive(Serialize, Deserialize)]
enum Piece {
    Common(usize),
    Own(String),
}

/// The name of a player's record. Only the holder of the session token can ask for it.
pub(super) fn name(seat_id: SeatId, token: TokenHash) -> String {
    format!("{seat_id}.{}", URL_SAFE_NO_PAD.encode(token.0))
}

/// Returns the writes that store these endings, the common record first; `None` if they are too large.
pub(super) fn write(endings: &Endings, with_views: bool) -> Option<Vec<Write>> {
    let first = endings.players.first()?;
    let common_name = format!("{}.{}", first.seat_id, if with_views { "views" } else { "messages" });
    let state = endings.state.packet().filter(|_| with_views).map(text);
    let has_state = |player: &PlayerEnding| state.is_some() && player.own.is_some();
    let pieces: Vec<_> = endings.players.iter().map(|player| own_pieces(player, has_state(player))).collect();
    let mut counts = HashMap::<&str, usize>::new();
    for piece in pieces.iter().flatten().flatten() {
        *counts.entry(piece).or_default() += 1;
    }
    // The state is the first common piece. It is not hashed for each player, since it may be large.
    let mut common: Vec<&str> = state.filter(|_| endings.players.iter().any(has_state)).into_iter().collect();
    let mut places = HashMap::<&str, usize>::new();
    for piece in pieces.iter().flatten().flatten().filter(|piece| counts[**piece] > 1) {
        places.entry(piece).or_insert_with(|| {
            common.push(piece);
            common.len() - 1
        });
    }
    let mut records = Vec::new();
    if !common.is_empty() {
        records.push((common_name.clone(), encode(&common)?));
    }
    let mut total = records.iter().map(|(_, bytes)| bytes.len()).sum::<usize>();
    let piece = |text: &&str| places.get(text).map_or_else(|| Piece::Own((*text).to_owned()), |at| Piece::Common(*at));
    for (player, own) in endings.players.iter().zip(&pieces) {
        let state = has_state(player).then(|| vec![Piece::Common(0)]);
        let bytes = encode(&PlayerRecord {
            player_id: player.player_id.clone(),
            common: (!common.is_empty()).then(|| common_name.clone()),
            packets: state.into_iter().chain(own.iter().map(|packet| packet.iter().map(piece).collect())).collect(),
        })?;
        total += bytes.len();
        if total > TOTAL_BYTES_MAX {
            return None;
        }
        records.push((name(player.seat_id, player.token), bytes));
    }
    Some(in_writes(records))
}

/// Returns a player's ending; `None` if a part of it has expired, or cannot be read.
pub(super) async fn read(
    registry: &dyn InternalRegistry,
    room_id: RoomId,
    record: &[u8],
) -> AdapterResult<Option<Ending>> {
    let Ok(PlayerRecord { player_id, common, packets }) = codec::decode(record) else { return Ok(None) };
    let common = match common {
        Some(name) => registry.ending(&room_id, &name).await?.unwrap_or_default(),
        None => Bytes::new(),
    };
    let common: Vec<&str> = codec::decode(&common).unwrap_or_default();
    let join = |pieces: &Vec<Piece>| {
        let texts = pieces.iter().map(|piece| match piece {
            Piece::Common(at) => common.get(*at).copied(),
            Piece::Own(text) => Some(text.as_str()),
        });
        Some(Outgoing::Text(texts.collect::<Option<String>>()?.into()))
    };
    Ok(packets.iter().map(join).collect::<Option<_>>().map(|packets| Ending { room_id, player_id, packets }))
}

/// The pieces of each packet that follows the state.
fn own_pieces(player: &PlayerEnding, has_state: bool) -> Vec<Vec<&str>> {
    let own = player.own.as_ref().filter(|_| has_state).and_then(|own| own.packet()).map(|own| vec![text(own)]);
    let recent = player.recent.as_ref().map(|recent| text(recent).split_inclusive(MESSAGE_START).collect());
    own.into_iter().chain(recent).chain([vec![text(&player.left)]]).collect()
}

fn text(packet: &Outgoing) -> &str {
    if let Outgoing::Text(text) = packet { text } else { "" }
}

fn encode(record: &impl Serialize) -> Option<Bytes> {
    codec::encode(record).ok().filter(|bytes| bytes.len() <= RECORD_BYTES_MAX).map(Bytes::from)
}

fn in_writes(records: Write) -> Vec<Write> {
    let mut writes: Vec<Write> = Vec::new();
    let mut bytes = 0;
    for record in records {
        bytes += record.1.len();
        match writes.last_mut() {
            Some(last) if bytes <= RECORD_BYTES_MAX && last.len() < RECORDS_PER_WRITE => last.push(record),
            _ => {
                bytes = record.1.len();
                writes.push(vec![record]);
            }
        }
    }
    writes
}
