//! The byte format of the values in the Raft log's files.
//!
//! A record that extends past the end of its file is an incomplete write, left by a crash, and is truncated (see
//! [`super::torn_tail`]). A damaged byte must never look like that. So every value begins with a type tag, and a
//! payload's length has its own checksum, which is checked before the length is used. Damage gives `InvalidData`; only
//! a file that is really too short gives `UnexpectedEof`.

use std::io::{self, Read, Write};

use crate::{
    codec,
    raft::{
        storage::error::damaged,
        types::{EntryPayload, LogId, Vote},
    },
};

const MARK_LOG_ID: u8 = b'L';
const MARK_VOTE: u8 = b'V';
const MARK_PAYLOAD: u8 = b'P';
const MARK_NOTE: u8 = b'N';

/// A log id on disk: a type tag, then term, node and index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::raft) struct StoredLogId(pub(in crate::raft) LogId);

/// A vote on disk: a type tag, then term, node and whether it is committed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd)]
pub(in crate::raft) struct StoredVote(pub(in crate::raft) Vote);

/// An entry's payload on disk: a type tag, its length, a checksum of both, then its encoding.
#[derive(Debug, Clone)]
pub(in crate::raft) struct StoredPayload {
    pub(in crate::raft) payload: EntryPayload,
    /// Encoded size in bytes.
    pub(in crate::raft) size: u64,
}

/// Stored as the user data of a raft-log checkpoint to mark the start of a flush; see [`super::torn_tail`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::raft) struct StoredNote;

impl StoredPayload {
    pub(in crate::raft) fn new(payload: EntryPayload) -> io::Result<Self> {
        let size = codec::encoded_size(&payload).map_err(damaged)? as u64;
        Ok(Self { payload, size })
    }
}

fn expect_mark<R: Read>(reader: &mut R, expected: u8) -> io::Result<()> {
    let mut mark = [0];
    reader.read_exact(&mut mark)?;
    if mark[0] == expected {
        return Ok(());
    }
    Err(damaged(format!("found byte {} instead of {}", mark[0], expected)))
}

fn read_u64<R: Read>(reader: &mut R) -> io::Result<u64> {
    let mut bytes = [0; 8];
    reader.read_exact(&mut bytes)?;
    Ok(u64::from_be_bytes(bytes))
}

impl codeq::Encode for StoredLogId {
    fn encode<W: Write>(&self, mut writer: W) -> io::Result<usize> {
        let mut bytes = [MARK_LOG_ID; 25];
        bytes[1..9].copy_from_slice(&self.0.leader_id.term.to_be_bytes());
        bytes[9..17].copy_from_slice(&self.0.leader_id.node_id.to_be_bytes());
        bytes[17..].copy_from_slice(&self.0.index.to_be_bytes());
        writer.write_all(&bytes)?;
        Ok(bytes.len())
    }
}

impl codeq::Decode for StoredLogId {
    fn decode<R: Read>(mut reader: R) -> io::Result<Self> {
        expect_mark(&mut reader, MARK_LOG_ID)?;
        let term = read_u64(&mut reader)?;
        let node_id = read_u64(&mut reader)?;
        let leader_id = openraft::vote::leader_id_adv::LeaderId { term, node_id };
        Ok(Self(LogId { leader_id, index: read_u64(&mut reader)? }))
    }
}

impl codeq::Encode for StoredVote {
    fn encode<W: Write>(&self, mut writer: W) -> io::Result<usize> {
        let mut bytes = [MARK_VOTE; 18];
        bytes[1..9].copy_from_slice(&self.0.leader_id.term.to_be_bytes());
        bytes[9..17].copy_from_slice(&self.0.leader_id.node_id.to_be_bytes());
        bytes[17] = u8::from(self.0.committed);
        writer.write_all(&bytes)?;
        Ok(bytes.len())
    }
}

impl codeq::Decode for StoredVote {
    fn decode<R: Read>(mut reader: R) -> io::Result<Self> {
        expect_mark(&mut reader, MARK_VOTE)?;
        let term = read_u64(&mut reader)?;
        let node_id = read_u64(&mut reader)?;
        let leader_id = openraft::vote::leader_id_adv::LeaderId { term, node_id };
        let mut committed = [0];
        reader.read_exact(&mut committed)?;
        Ok(Self(Vote { leader_id, committed: committed[0] == 1 }))
    }
}

impl codeq::Encode for StoredPayload {
    fn encode<W: Write>(&self, mut writer: W) -> io::Result<usize> {
        let length = u32::try_from(self.size).map_err(damaged)?;
        let header = payload_header(length);
        writer.write_all(&header)?;
        codec::encode_into(&self.payload, &mut writer)?;
        Ok(header.len() + length as usize)
    }
}

impl codeq::Decode for StoredPayload {
    fn decode<R: Read>(mut reader: R) -> io::Result<Self> {
        expect_mark(&mut reader, MARK_PAYLOAD)?;
        let mut header = [MARK_PAYLOAD; 9];
        reader.read_exact(&mut header[1..])?;
        let length = u32::from_be_bytes([header[1], header[2], header[3], header[4]]);
        if header != payload_header(length) {
            return Err(damaged("the length of an entry is damaged"));
        }
        // Do not preallocate from `length`: the file may be shorter.
        let mut bytes = Vec::new();
        reader.by_ref().take(u64::from(length)).read_to_end(&mut bytes)?;
        if bytes.len() < length as usize {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let payload = codec::decode(&bytes).map_err(damaged)?;
        Ok(Self { payload, size: u64::from(length) })
    }
}

fn payload_header(length: u32) -> [u8; 9] {
    let mut header = [MARK_PAYLOAD; 9];
    header[1..5].copy_from_slice(&length.to_be_bytes());
    let checksum = crc32fast::hash(&header[..5]);
    header[5..].copy_from_slice(&checksum.to_be_bytes());
    header
}

impl codeq::Encode for StoredNote {
    fn encode<W: Write>(&self, mut writer: W) -> io::Result<usize> {
        writer.write_all(&[MARK_NOTE])?;
        Ok(1)
    }
}

impl codeq::Decode for StoredNote {
    fn decode<R: Read>(mut reader: R) -> io::Result<Self> {
        expect_mark(&mut reader, MARK_NOTE)?;
        Ok(Self)
    }
}

#[cfg(test)]
mod tests {
    use codeq::{Decode, Encode};

    use super::*;
    use crate::{
        raft::batch::{Batch, Proposal},
        registry::Operation,
    };

    fn encoded<T: Encode>(value: &T) -> Vec<u8> {
        let mut bytes = Vec::new();
        value.encode(&mut bytes).expect("plain data");
        bytes
    }

    #[test]
    fn corrupt_header_is_not_mistaken_for_torn_tail() {
        let tick = Proposal::new(&Operation::Tick).expect("plain data");
        let batch = Batch::new([&tick]).expect("plain data").at(70_000);
        let bytes = encoded(&StoredPayload::new(EntryPayload::Normal(batch)).expect("encodes"));
        for position in 0..9 {
            for bit in 0..8 {
                let mut garbled = bytes.clone();
                garbled[position] ^= 1 << bit;
                let error = StoredPayload::decode(&garbled[..]).expect_err("garbled");
                assert_eq!(error.kind(), io::ErrorKind::InvalidData, "byte {position}, bit {bit}");
            }
        }
        for length in 0..bytes.len() {
            let error = StoredPayload::decode(&bytes[..length]).expect_err("torn");
            assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof, "{length} bytes");
        }
    }

    #[test]
    fn log_ids_and_votes_round_trip() {
        let leader_id = openraft::vote::leader_id_adv::LeaderId { term: 3, node_id: u64::MAX };
        let id = StoredLogId(LogId { leader_id, index: 9 });
        assert_eq!(StoredLogId::decode(&encoded(&id)[..]).expect("whole"), id);
        let vote = StoredVote(Vote { leader_id, committed: true });
        assert_eq!(StoredVote::decode(&encoded(&vote)[..]).expect("whole"), vote);
    }
}
