//! Decides which nodes must learn of a log entry at once.
//!
//! Routine commands concern their proposer and the owner of their room. Everything else concerns all nodes, above all
//! a server's end and a room's move: failover must be as quick on a learner as on a voter.

use crate::{
    model::{DistributedEvent, EventKind, MigrationStage, RoomState, ServerId},
    raft::types::NodeNumber,
    registry::{Change, Command, InternalOperation, Operation, Registry},
};

/// The nodes that an entry concerns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::raft) enum Audience {
    Everyone,
    Nodes(Vec<NodeNumber>),
}

impl Audience {
    /// The audience as far as the commands tell. `registry` is the state before them.
    pub(in crate::raft) fn of_commands(registry: &Registry, commands: &[Command]) -> Self {
        if !commands.iter().all(|command| is_routine(registry, &command.operation)) {
            return Self::Everyone;
        }
        Self::Nodes(commands.iter().filter_map(|command| Some(command.id?.proposer.node)).collect())
    }

    /// Adds those whom the commands' effects concern. `registry` is the state after them.
    pub(in crate::raft) fn with_effects(
        self,
        registry: &Registry,
        changes: &[Change],
        events: &[DistributedEvent],
    ) -> Self {
        let Self::Nodes(mut nodes) = self else { return self };
        let rooms = changes.iter().filter_map(|change| match change {
            Change::Room(room_id) | Change::Seat(room_id, _) => registry.room(room_id),
            _ => None,
        });
        if events.iter().any(concerns_everyone) || rooms.clone().any(|room| room.state == RoomState::Orphaned) {
            return Self::Everyone;
        }
        let owners = rooms.map(|room| &room.server_id).chain(events.iter().map(|event| &event.server_id));
        let node_of = |owner: &ServerId| Some(registry.server(owner)?.node_id.0);
        nodes.extend(owners.flatten().filter_map(node_of));
        nodes.sort_unstable();
        nodes.dedup();
        Self::Nodes(nodes)
    }

    pub(super) fn includes(&self, node: NodeNumber) -> bool {
        match self {
            Self::Everyone => true,
            Self::Nodes(nodes) => nodes.contains(&node),
        }
    }
}

fn is_routine(registry: &Registry, operation: &Operation) -> bool {
    match operation {
        // This update ends a move, for which the former owner waits.
        Operation::UpdateRoom { room, .. } => {
            let migration = registry.room(&room.room_id).and_then(|room| room.migration.as_ref());
            migration.is_none_or(|migration| migration.stage != MigrationStage::Claimed)
        }
        // A node creates a single or named room anew only if its own registry lacks it.
        Operation::UnregisterRoom { room, .. } | Operation::Internal(InternalOperation::EndRoom(room, ..)) => {
            registry.room(&room.room_id).is_none_or(|room| !room.room_type.kind().has_fixed_id())
        }
        // The crate's own locks are bans, which each gateway looks up in its own registry.
        Operation::AcquireLock { key, .. } | Operation::ExtendLock { key, .. } | Operation::ReleaseLock { key, .. } => {
            !key.starts_with("roomraft:")
        }
        Operation::Tick
        | Operation::RegisterRoom { .. }
        | Operation::ReserveSeat(_)
        | Operation::ConfirmSeat(_)
        | Operation::ReleaseSeats { .. }
        | Operation::ClaimRoom(_)
        | Operation::SaveSnapshot { .. }
        | Operation::DeleteSnapshot(_)
        | Operation::Internal(
            InternalOperation::RegisterUnusedRoom(..)
            | InternalOperation::SetRoomUsed(_)
            | InternalOperation::ReplaceToken(_)
            | InternalOperation::AddCalls(_)
            | InternalOperation::ClaimCalls(..)
            | InternalOperation::ClaimCallsFor(..)
            | InternalOperation::UpdateCalls(..)
            | InternalOperation::StoreKey(..)
            | InternalOperation::StoreEndings(_),
        ) => true,
        _ => false,
    }
}

/// Whether the event is about a server, a move or a room without an owner.
fn concerns_everyone(event: &DistributedEvent) -> bool {
    event.room_id.is_none() || event.server_id.is_none() || event.kind == EventKind::RoomMigrated
}
