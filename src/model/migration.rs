//! Migration: how a room moves from one server to another while both are alive.

use serde::{Deserialize, Serialize};

use super::{RoomEpoch, ServerId};

/// The stage of a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MigrationStage {
    /// The owner has frozen and saved the room, and offered it to the target server. Ownership has not changed yet.
    Offered,
    /// The target server now owns the room and is restoring it.
    Claimed,
    /// The target server could not restore the room and offers it back.
    Returned,
}

/// A migration in progress, stored in the room's record until the new owner declares the room live or the offer ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoomMigration {
    /// The source server.
    pub from: ServerId,
    /// The target server.
    pub to: ServerId,
    /// The current stage.
    pub stage: MigrationStage,
    /// The version of the snapshot from which the room is restored.
    pub version: u64,
    /// When the offer expires if nobody claims it, in milliseconds of cluster time; 0 once it is claimed.
    pub deadline_ms: u64,
}

impl RoomMigration {
    /// Whether the room waits for this server to claim it.
    pub fn is_offered_to(&self, server_id: &ServerId) -> bool {
        self.is_open() && self.to == *server_id
    }

    /// Whether the room is offered and not claimed yet.
    pub fn is_open(&self) -> bool {
        self.stage != MigrationStage::Claimed
    }
}

/// An offer to migrate a room to another server. The target server restores the room from a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomOffer {
    /// The room, with the owner's epoch.
    pub room: RoomEpoch,
    /// The server that may claim the room. The server must be online, serve the room type and have free capacity. An
    /// owner that has not yet declared the room live may also offer the room back to the previous owner.
    pub target: ServerId,
    /// The version of the room's last snapshot, which contains everything that the owner has acknowledged.
    pub version: u64,
    /// How long the offer is valid, in milliseconds; 1 to 600,000.
    pub ttl_ms: u64,
}
