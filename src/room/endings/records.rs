//! The stored form of endings: a record of each [`EndingRank`] for each player, and one with the text that several have
//! in common. Each of a player's records is a complete ending, so the registry can drop the larger ones.

use std::collections::HashMap;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Ending, Endings, PlayerEnding, missed_message};
use crate::{
    adapter::{AdapterResult, Backend},
    codec,
    model::{PlayerId, RoomId, SeatId, TokenHash},
    registry::EndingRank,
    room::{Outgoing, output::packets::restored_message},
    util::log_limit::log_limited,
};

/// Size limit of a record. A write has no more, apart from its names.
const RECORD_BYTES_MAX: usize = 1024 * 1024;
/// Size limit of the records of one end and one rank, except for reasons.
const TOTAL_BYTES_MAX: usize = 8 * 1024 * 1024;
/// What the encoding adds to a record with one piece, at most.
const LENGTHS_BYTES: usize = 16;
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

/// Returns the writes that store these endings, from the rank `least` on. Leaves out the records that are too large.
pub(super) fn write(endings: &Endings, least: EndingRank) -> Vec<Write> {
    let Some(first) = endings.players.first() else { return Vec::new() };
    let has_views = least < EndingRank::Reason && endings.players.iter().any(|player| player.own.is_some());
    let state = has_views.then(|| endings.state.packet()).flatten().map(text);
    let recent = |player: &PlayerEnding| recent_packet(player, least == EndingRank::Whole);
    let recents: Vec<_> = endings.players.iter().map(recent).collect();
    let common = Common::new(format!("{}.common{}", first.seat_id, EndingRank::State.suffix()), state, &recents);
    if state.is_some() && !common.has_state {
        log_limited!(warn, "players who are away will miss their room's last state: it is too large to keep");
    }
    let mut records = Vec::from_iter(common.record.clone().map(|record| (common.name.clone(), record)));
    // The reason comes last, so that whoever finds it also finds the others.
    for rank in EndingRank::ALL.into_iter().filter(|rank| *rank >= least) {
        let mut total = 0;
        for (player, whole) in endings.players.iter().zip(&recents) {
            let recent = if rank == EndingRank::Whole { whole.clone() } else { recent_packet(player, false) };
            let Some(bytes) = encode(&common.player_record(player, rank, recent.as_ref())) else { continue };
            total += bytes.len();
            if total > TOTAL_BYTES_MAX && rank < EndingRank::Reason {
                break;
            }
            // A server of 0.2.0 looks only for the name without a suffix.
            let suffix = if rank == least { "" } else { rank.suffix() };
            records.push((name(player.seat_id, player.token) + suffix, bytes));
        }
    }
    in_writes(records)
}

fn recent_packet(player: &PlayerEnding, with_messages: bool) -> Option<Outgoing> {
    match &player.recent {
        Some(recent) if with_messages => recent.unless_empty(),
        Some(recent) => recent.without_messages().unless_empty(),
        None => Some(missed_message()),
    }
}

/// The text that is stored once: the state, and then the messages of several players.
struct Common<'a> {
    name: String,
    has_state: bool,
    /// The index of each message.
    places: HashMap<&'a str, usize>,
    record: Option<Bytes>,
}

impl<'a> Common<'a> {
    /// Leaves out what would make the record too large.
    fn new(name: String, state: Option<&'a str>, recents: &'a [Option<Outgoing>]) -> Self {
        let state = state.filter(|state| state.len() + LENGTHS_BYTES <= RECORD_BYTES_MAX);
        let all = || recents.iter().flatten().flat_map(|recent| text(recent).split_inclusive(MESSAGE_START));
        let mut counts = HashMap::<&str, usize>::new();
        all().for_each(|piece| *counts.entry(piece).or_default() += 1);
        let mut pieces = Vec::from_iter(state);
        let mut places = HashMap::new();
        for piece in all().filter(|piece| counts[piece] > 1) {
            places.entry(piece).or_insert_with(|| {
                pieces.push(piece);
                pieces.len() - 1
            });
        }
        let record = encode(&pieces).filter(|_| !pieces.is_empty()).or_else(|| {
            places.clear();
            encode(&[state?].as_slice())
        });
        Self { name, has_state: state.is_some(), places, record }
    }

    fn player_record(&self, player: &PlayerEnding, rank: EndingRank, recent: Option<&Outgoing>) -> PlayerRecord {
        let own_piece = |packet: &Outgoing| vec![Piece::Own(text(packet).to_owned())];
        let mut packets = Vec::from_iter(player.rollback.map(|id| own_piece(&restored_message(id))));
        if let Some(own) = player.own.as_ref().filter(|_| self.has_state && rank < EndingRank::Reason) {
            packets.push(vec![Piece::Common(0)]);
            packets.extend(own.packet().map(own_piece));
        }
        let piece = |text: &str| match self.places.get(text).filter(|_| rank == EndingRank::Whole) {
            Some(at) => Piece::Common(*at),
            None => Piece::Own(text.to_owned()),
        };
        packets.extend(recent.map(|recent| text(recent).split_inclusive(MESSAGE_START).map(piece).collect()));
        packets.push(own_piece(&player.left));
        let needs_common = packets.iter().flatten().any(|piece| matches!(piece, Piece::Common(_)));
        PlayerRecord { player_id: player.player_id.clone(), common: needs_common.then(|| self.name.clone()), packets }
    }
}

/// Returns the most complete ending that is left of a player's.
pub(super) async fn find(adapter: &Backend, room_id: &RoomId, name: &str) -> AdapterResult<Option<Ending>> {
    let name_of = |rank: EndingRank| format!("{name}{}", rank.suffix());
    let reason = adapter.ending(room_id, &name_of(EndingRank::Reason)).await?;
    // A server of 0.2.0 stores only the whole ending.
    let ranks = if reason.is_some() { &EndingRank::ALL[..2] } else { &EndingRank::ALL[..1] };
    for rank in ranks {
        if let Some(record) = adapter.ending(room_id, &name_of(*rank)).await?
            && let Some(ending) = read(adapter, room_id.clone(), &record).await?
        {
            return Ok(Some(ending));
        }
    }
    let Some(reason) = reason else { return Ok(None) };
    read(adapter, room_id.clone(), &reason).await
}

/// Returns `None` if a part of the ending is gone, or cannot be read.
async fn read(adapter: &Backend, room_id: RoomId, record: &[u8]) -> AdapterResult<Option<Ending>> {
    let Ok(PlayerRecord { player_id, common, packets }) = codec::decode(record) else { return Ok(None) };
    let common = match common {
        Some(name) => adapter.ending(&room_id, &name).await?.unwrap_or_default(),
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
