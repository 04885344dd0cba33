//! The game client: joins a room through any server of the cluster, and reconnects automatically.
//!
//! - A game with a frame loop uses [`Lobby`] and [`Seat`]: see [the manual](crate::guide::rust).
//! - Asynchronous code, such as bots and tests, uses [`Client`] and [`Events`].
//!
//! ```text
//! Lobby, Seat -- frames --+                     connection
//!                         +--> Session --> Search --> Dialer --> Link --> net
//! Client ------- driver --+    (a seat)    (a server)            (a socket)
//! ```
//! Both follow redirects, try other known addresses if one is unavailable, and reconnect with the session token if
//! their server is lost. One address is enough: servers announce the public addresses of a few others after each
//! join. A server whose connection was lost is tried last.
//!
//! Everything between the handles and `net` is a state machine without I/O. It gets the time and its sockets from a
//! `Network`, which tests replace to play the scenarios that all clients share.

pub(crate) mod address;
mod address_book;
mod config;
mod connection;
mod context;
mod driver;
mod error;
mod event;
mod event_queue;
mod exceeded;
pub(crate) mod frames;
mod handle;
mod joined;
mod measure;
mod message;
pub(crate) mod net;
mod own_seats;
mod pages;
mod session;
mod steps;
mod timers;

pub use config::{ClientConfig, JoinOptions};
pub use error::ClientError;
pub use event::{Event, Events};
pub use frames::{
    event::{SeatEvent, Status},
    lobby::Lobby,
    match_options::{MatchOptions, Waiting},
    pending::Pending,
    room_list::RoomList,
    seat::Seat,
};
pub use handle::Client;
pub use joined::Joined;
pub use message::Message;
pub use steps::{
    interpolation::{Interpolation, Moment},
    prediction::Prediction,
    smoothing::Smoothing,
};

pub use crate::protocol::RequestError;
