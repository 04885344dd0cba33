//! Rooms on this server: the hooks of a room, the task that runs each room, and the
//! manager that brings players into rooms across the cluster.
//!
//! | to understand | read |
//! |---|---|
//! | what a room is made of | `hooks`, `context`, `player`, `handlers`; what most games write instead: [`game`](crate::game) |
//! | the task of one room | `actor` |
//! | when a room is saved, and what waits for it | `saves`, `actor::saving`, `actor::gate`, `outbox` |
//! | joins, redirects, restarts | `entry_request`, `manager` |
//! | a player's time in a room, and what is sent again after a move | `session`, `player_message` |
//! | messages that are answered | `requests` |
//! | moves to another server | `migration` |
//! | rooms that exist once in the cluster | `single`, `manager::single_rooms` |
//! | the built-in room | `relay` |
//! | hooks that panic | `actor::after_panic`, `restarts` |
//! | what keeps a crowd of rooms from filling consensus or the log | `turns`, `releases`, `tally` |

mod actor;
mod budget;
mod config;
mod connection;
mod context;
mod core;
#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) mod decoders;
mod effect;
#[cfg_attr(not(feature = "gateway"), expect(dead_code, reason = "only gateways relay players"))]
mod entry_request;
mod error;
mod handle;
mod handlers;
mod hooks;
mod join_attempt;
mod lease_deadline;
mod manager;
mod message;
mod migration;
mod outbox;
mod player;
mod player_message;
mod relay;
mod releases;
mod request;
pub(crate) mod requests;
mod restarts;
mod sampling;
mod save_config;
mod saves;
mod services;
#[cfg_attr(not(feature = "gateway"), expect(dead_code, reason = "only gateways use sessions"))]
mod session;
mod sessions;
mod shared_values;
mod single;
mod stage;
#[cfg_attr(not(feature = "gateway"), allow(dead_code, reason = "without a relay, no copy is sent"))]
mod standby;
mod takeovers;
mod tally;
mod token;
mod turns;
mod unsafe_integers;

pub use crate::protocol::{RequestError, message::LEFT as LEFT_MESSAGE};
pub(crate) use budget::RoomBudget;
pub use config::{
    FLUSH_INTERVAL_LIMIT, InvalidRoomType, MAX_PLAYERS_LIMIT, RECONNECT_GRACE_LIMIT, RoomConfig, TICK_RATE_LIMIT,
};
pub use connection::{Connection, ConnectionId, Outgoing, SEND_QUEUE_BYTES, SendQueue};
#[cfg(feature = "gateway")]
pub(crate) use connection::{DirectSocket, Queued, SharedQueue, Written};
pub use context::RoomContext;
pub(crate) use context::Then;
pub(crate) use effect::{Effect, HookWork, Problem};
#[cfg(feature = "gateway")]
pub(crate) use entry_request::{Attempt, Entered, EntryRequest, Goal, Join, NoGateway, PlayerGateway};
pub use error::{JoinError, RoomError};
pub use handle::RoomHandle;
pub use handlers::MessageHandlers;
pub use hooks::RoomHooks;
pub(crate) use hooks::StateCheck;
pub use manager::{DistributedRoomManager, ManagerOptions, OrderError, RoomOrder};
#[cfg(feature = "gateway")]
pub(crate) use message::joined_response;
pub(crate) use message::{left_message, patch_message, state_message};
pub(crate) use migration::Forwarded;
pub use migration::{DrainReport, DrainedRoom, MigrationError, RoomFate, RoomMoved};
pub use player::Player;
#[cfg(feature = "gateway")]
pub(crate) use player_message::PlayerMessage;
pub use relay::RelayRoom;
pub use request::{GroupRequest, GroupSeats, JoinOutcome, JoinRequest, JoinTarget, JoinedRoom, Redirect, Responder};
pub use requests::{Reply, RoomRequest};
#[cfg(feature = "gateway")]
pub(crate) use sampling::Sampling;
pub use save_config::SaveConfig;
#[cfg(feature = "gateway")]
pub(crate) use session::{SeatEnd, Session};
pub(crate) use shared_values::SharedValues;
pub(crate) use stage::{Stage, connect};
pub(crate) use standby::{NewCopy, SnapshotId, Standby, write_json};
#[cfg(feature = "gateway")]
pub(crate) use {
    self::core::FORMER_PLAYERS_MAX,
    manager::{NewMatch, StartedMatch},
};
