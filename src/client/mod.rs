//! The game client: joins a room through any server of the cluster, and reconnects automatically.
//!
//! ```text
//! Client (handle) --requests--> session (task) --Journey decides--> socket
//! Events (stream) <------------/
//! ```
//! The client follows redirects, tries other known addresses if one is unavailable, and reconnects with the session
//! token if its server is lost. One address is enough: servers announce the public addresses of a few others after each
//! join. A server whose connection was lost is tried last. A client serves one player, with one connection and at most
//! one seat. It does not interpret room messages.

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
