//! The common imports of a game server: `use roomraft::prelude::*;`.

pub use serde::{Deserialize, Serialize};
pub use serde_json::{self, Value, json};

#[cfg(feature = "gateway")]
pub use crate::matchmaking::Queue;
#[cfg(feature = "cli")]
pub use crate::node::{Game, GameError};
#[cfg(feature = "redis")]
pub use crate::redis::{RedisAdapter, RedisOptions};
#[cfg(feature = "gateway")]
pub use crate::server::Server;
pub use crate::{
    adapter::{DistributedAdapter, MemoryAdapter},
    game::{Room, hundredths, tenths},
    manager::{DistributedRoomManager, ManagerOptions},
    model::{Metadata, PlayerId, RoomId, RoomType, ServerId},
    room::{
        AdmissionError, Applicant, Player, RelayRoom, RequestError, RoomConfig, RoomContext, RoomError, RoomRequest,
        SaveConfig, ServiceError, ServiceRequest,
    },
};
#[cfg(feature = "raft")]
pub use crate::{
    quic::{ClusterSecret, ClusterSecurity},
    raft::{RaftAdapter, RaftConfig, RaftOptions},
};
