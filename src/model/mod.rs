//! The records that all parts of roomraft share: servers, rooms, seats,
//! snapshots, events and queries.
//!
//! This module has only plain data, parsing and serialization. JSON field names are camelCase. The logic is in
//! [`registry`](crate::registry) and [`routing`](crate::routing).

mod class_marks;
pub(crate) mod encoding;
mod event;
pub(crate) mod expiry;
mod ids;
pub(crate) mod internal_events;
mod json_only;
mod load;
mod login;
#[cfg(any(feature = "raft", feature = "gateway"))]
pub(crate) mod member;
mod metadata;
mod migration;
mod numbers;
mod place;
mod public;
mod query;
mod room;
mod room_file;
pub(crate) mod room_filter;
mod room_key;
mod round_trips;
mod route;
mod seat;
mod server;
mod snapshot;

pub(crate) use encoding::sleep::Sleep;
pub(crate) use encoding::{kind::RoomKind, match_seat::MATCH_LABEL, sleep::RoomPhase};
pub use event::{DistributedEvent, EventKind, EventPayload, InvalidEvent, Revision};
pub use ids::RoomEpoch;
pub use ids::{Epoch, InvalidId, LockToken, NodeId, PlayerId, RoomId, RoomType, SeatId, ServerId};
pub(crate) use load::{LoweredCapacity, ServerLoad};
pub use login::Login;
pub(crate) use login::{KeptLogin, SavedLogins};
pub use metadata::Metadata;
pub use migration::{MigrationStage, RoomMigration, RoomOffer};
pub(crate) use numbers::{SAFE_INTEGER_MAX, safe_integer};
pub use place::{Coordinates, InvalidPlace, Place};
pub(crate) use public::{InternalName, Names, Public};
pub use query::RoomQuery;
pub use room::{NewRoom, RoomFailure, RoomRegistration, RoomState, RoomUpdate};
pub(crate) use room_file::RoomFile;
pub(crate) use room_filter::{IdSearch, RoomFilter};
pub(crate) use round_trips::bare as bare_address;
pub use round_trips::{InvalidRoundTrips, RoundTrips};
pub use route::{Preferences, RoutingRequest, RoutingResult};
pub(crate) use seat::KEPT_MS;
pub use seat::{
    OrphanClaim, RoomClaim, Seat, SeatConfirmation, SeatGrant, SeatRelease, SeatRequest, SeatState, SeatTarget,
    TokenHash,
};
pub use server::{NewServer, RoomTypeSpec, ServerEpoch, ServerRegistration, ServerStatus, ServerUpdate};
pub use snapshot::{PlayerSnapshot, RoomSnapshot};
