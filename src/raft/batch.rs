//! A batch of commands: one entry of the Raft log.
//!
//! An entry has a fixed cost in consensus, in the log and on disk, so commands that are proposed at the same time
//! share one. Operations are encoded once, by the node that proposes them, and decoded where they are applied. The
//! log, its cache and the frames between nodes handle a batch as shared bytes and do not decode it.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    codec::{self, CodecError},
    registry::{Command, CommandId, Operation},
};

/// The log has an internal operation under this version byte, and without the variant around it.
const INTERNAL: u8 = 8;

fn decode_operation(bytes: &[u8]) -> Result<Operation, CodecError> {
    match codec::version_of(bytes) {
        Some(INTERNAL) => codec::decode_version(INTERNAL, bytes).map(Operation::Internal),
        _ => codec::decode(bytes),
    }
}

/// An encoded [`Operation`]; several of them make a [`Batch`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Proposal {
    id: Option<CommandId>,
    operation: Bytes,
}

impl Proposal {
    /// Encodes an operation, without a command id.
    ///
    /// # Errors
    /// [`CodecError::Unencodable`] if it cannot be encoded.
    pub fn new(operation: &Operation) -> Result<Self, CodecError> {
        let bytes = match operation {
            Operation::Internal(operation) => codec::encode_version(INTERNAL, operation),
            operation => codec::encode(operation),
        };
        Ok(Self { id: None, operation: bytes?.into() })
    }

    /// Sets the command id.
    #[must_use]
    pub fn by(self, id: CommandId) -> Self {
        Self { id: Some(id), ..self }
    }

    /// Checks that the operation can be decoded.
    ///
    /// # Errors
    /// A [`CodecError`] if a value encodes but does not decode, such as deeply nested JSON.
    pub(super) fn check_readable(&self) -> Result<(), CodecError> {
        decode_operation(&self.operation).map(drop)
    }

    /// The size of the encoded operation in bytes.
    pub(super) fn operation_bytes(&self) -> usize {
        self.operation.len()
    }

    /// Returns a proposal that this release cannot decode, as a newer release might send.
    #[cfg(test)]
    pub(super) fn unknown() -> Self {
        Self { id: None, operation: Bytes::from_static(&[1, 250]) }
    }
}

/// A sequence of encoded commands with one timestamp. Cheap to clone.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    time_ms: u64,
    /// Encoded [`Proposal`]s.
    proposals: Bytes,
}

/// A decoded [`Proposal`]: its operation is still encoded and borrows the batch's bytes.
#[derive(Deserialize)]
struct BorrowedProposal<'a> {
    id: Option<CommandId>,
    operation: &'a [u8],
}

impl Batch {
    /// Puts proposals into one batch. Its time is 0 until [`at`](Self::at) sets it.
    ///
    /// # Errors
    /// [`CodecError::Unencodable`] if they cannot be encoded.
    pub fn new<'a>(proposals: impl IntoIterator<Item = &'a Proposal>) -> Result<Self, CodecError> {
        let proposals: Vec<&Proposal> = proposals.into_iter().collect();
        Ok(Self { time_ms: 0, proposals: codec::encode(&proposals)?.into() })
    }

    /// Sets the batch's cluster time, in milliseconds.
    #[must_use]
    pub fn at(self, time_ms: u64) -> Self {
        Self { time_ms, ..self }
    }

    /// Decodes the commands.
    ///
    /// # Errors
    /// A [`CodecError`] if the bytes are damaged or this program does not know an operation.
    pub fn commands(&self) -> Result<Vec<Command>, CodecError> {
        let command = |proposal: BorrowedProposal<'_>| {
            let operation = decode_operation(proposal.operation)?;
            Ok(Command { time_ms: self.time_ms, id: proposal.id, operation })
        };
        codec::decode::<Vec<BorrowedProposal<'_>>>(&self.proposals)?.into_iter().map(command).collect()
    }
}

/// Shows only the size and the timestamp, for logs.
impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes of commands at {} ms", self.proposals.len(), self.time_ms)
    }
}

impl fmt::Debug for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::ProposerId;

    #[test]
    fn encoded_batch_can_be_decoded_and_garbage_is_rejected() {
        let gate = Operation::AcquireLock { key: "gate".to_owned(), ttl_ms: 5 };
        let id = CommandId { proposer: ProposerId { node: 7, incarnation: 1 }, serial: 3, settled_below: 2 };
        let proposals =
            [Proposal::new(&gate).expect("plain data").by(id), Proposal::new(&Operation::Tick).expect("plain data")];
        let batch = Batch::new(&proposals).expect("plain data").at(9);
        let expected = [
            Command { time_ms: 9, id: Some(id), operation: gate },
            Command { time_ms: 9, id: None, operation: Operation::Tick },
        ];
        assert_eq!(batch.commands().expect("whole"), expected);
        for length in 0..batch.proposals.len() {
            let torn = Batch { proposals: batch.proposals.slice(..length), ..batch.clone() };
            assert!(torn.commands().is_err(), "{length} bytes");
        }
        let unknown = Proposal::unknown();
        assert!(Batch::new([&unknown]).expect("plain data").commands().is_err());
    }

    #[test]
    fn internal_operation_keeps_its_own_version_byte() {
        let operation = Operation::Internal(crate::registry::InternalOperation::SetQuota(None));
        let proposal = Proposal::new(&operation).expect("plain data");
        assert_eq!(*proposal.operation, [8, 9, 0]);
        assert_eq!(decode_operation(&proposal.operation).expect("whole"), operation);
    }
}
