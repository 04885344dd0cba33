//! This backend's decoders for untrusted input: peer messages and files on disk.
//!
//! Fuzz tests call them with arbitrary bytes. Each function decodes as production code does and re-encodes the result,
//! or returns `None` if the input is rejected.

use serde::{Serialize, de::DeserializeOwned};

use super::{
    batch::{Batch, Proposal},
    calls::event_codec::{decode_event, encode_event},
    peers::{
        messages::{Answer, PeerResponse, StreamHead, StreamKind},
        wire::{AppendAnswer, AppendFrame, SnapshotFrame},
    },
    storage::{
        binding::NodeRecord,
        identity::Identity,
        snapshots::format::{SnapshotWriter, read_items},
    },
};
use crate::codec::{self, Decoder};

/// The decoders, by name.
pub(crate) const DECODERS: &[(&str, Decoder)] = &[
    ("raft-request", request),
    ("raft-entries", entries),
    ("raft-answer", value::<Answer<PeerResponse>>),
    ("raft-append-answer", value::<Answer<AppendAnswer>>),
    ("raft-event", |bytes| encode_event(&decode_event(bytes)?).ok()),
    ("raft-commands", commands),
    #[cfg(unix)]
    ("disk-log", |bytes| super::storage::log::torn_tail::remains(bytes).map(<[u8]>::to_vec)),
    ("disk-snapshot", snapshot),
    ("disk-identity", |bytes| Identity::parse(bytes).ok()?.text().ok()),
    ("disk-binding", |bytes| serde_json::to_vec(&serde_json::from_slice::<NodeRecord>(bytes).ok()?).ok()),
];

fn value<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<Vec<u8>> {
    codec::encode(&codec::decode::<T>(bytes).ok()?).ok()
}

fn request(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut head: StreamHead = codec::decode(bytes).ok()?;
    if let StreamKind::Snapshot(frame) = &mut head.kind {
        let length = frame.length;
        let (vote, meta) = frame.clone().into_parts()?;
        **frame = SnapshotFrame::new(vote, &meta, length);
    }
    codec::encode(&head).ok()
}

fn entries(bytes: &[u8]) -> Option<Vec<u8>> {
    let request = codec::decode::<AppendFrame>(bytes).ok()?.into_request()?;
    codec::encode(&AppendFrame::from(request)).ok()
}

fn commands(bytes: &[u8]) -> Option<Vec<u8>> {
    let commands = codec::decode::<Batch>(bytes).ok()?.commands().ok()?;
    let time_ms = commands.first()?.time_ms;
    let proposals = commands.iter().map(|command| {
        let proposal = Proposal::new(&command.operation).ok()?;
        Some(match command.id {
            Some(id) => proposal.by(id),
            None => proposal,
        })
    });
    let proposals = proposals.collect::<Option<Vec<Proposal>>>()?;
    codec::encode(&Batch::new(&proposals).ok()?.at(time_ms)).ok()
}

/// Decodes a Raft snapshot. Appends the checksum first, because a fuzzer would almost never get it right.
fn snapshot(bytes: &[u8]) -> Option<Vec<u8>> {
    let whole = [bytes, &crc32fast::hash(bytes).to_be_bytes()].concat();
    let mut items = Vec::new();
    let meta = read_items(&mut &whole[..], &mut |item| {
        items.push(item);
        Ok(())
    });
    let mut writer = SnapshotWriter::new(Vec::new(), &meta.ok()?).ok()?;
    items.iter().try_for_each(|item| writer.push(item)).ok()?;
    let mut again = writer.end().ok()?;
    again.truncate(again.len() - 4);
    Some(again)
}
