//! The game client: gets a seat on any server of the cluster and keeps it.
//!
//! ```text
//! Client (handle) --requests--> session (task) --Journey decides--> socket
//! Events (stream) <------------/
//! ```
//! It follows redirects, tries other known addresses while one is unavailable, and takes its seat again
//! with the session token if its server is gone. One address is enough: servers announce the public addresses of
//! a few others with each seat. A server that has lost the connection is tried after all others. The client serves
//! one player: one client has one connection and at most one seat. It does not interpret a room's messages.

pub(crate) mod address;
mod address_book;
mod config;
mod connect_timeout;
mod error;
mod event;
mod event_queue;
mod exceeded;
mod handle;
mod joined;
mod journey;
mod measure;
mod metered;
mod session;
pub(crate) mod socket;

pub use config::{ClientConfig, JoinOptions};
pub use error::ClientError;
pub use event::{Event, Events};
pub use handle::Client;
pub use joined::Joined;

pub use crate::protocol::RequestError;
