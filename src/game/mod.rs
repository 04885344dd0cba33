//! The API for game authors. A room consists of a serializable struct, an enum of player inputs, and synchronous hooks.
//!
//! ```
//! use roomraft::prelude::*;
//!
//! /// The messages that players can send: `{"type": "add", "data": 2}`.
//! #[derive(Deserialize)]
//! enum Input {
//!     Add(i64),
//! }
//!
//! /// The room's state. This struct is saved, and sent to players.
//! #[derive(Default, Serialize, Deserialize)]
//! struct Counter {
//!     count: i64,
//! }
//!
//! impl Room for Counter {
//!     type Input = Input;
//!
//!     fn on_input(&mut self, _: &mut RoomContext, _: &Player, input: Input) -> Result<(), RoomError> {
//!         let Input::Add(number) = input;
//!         self.count = self.count.checked_add(number).ok_or("the count is full")?;
//!         Ok(())
//!     }
//! }
//!
//! # use roomraft::game::TestRoom;
//! let mut room = TestRoom::<Counter>::new().strict();
//! let ada = room.join("ada");
//! room.say(&ada, Input::Add(2));
//! assert_eq!(room.count, 2);
//! ```
//!
//! The guide covers [hooks](crate::guide::rooms), [views](crate::guide::views), [saving](crate::guide::saving) and
//! [tests](crate::guide::testing).
//!
//! This module is a thin layer over the [low-level hooks](crate::room::RoomHooks). A server can run rooms of both
//! kinds.
//!
#![cfg_attr(any(doc, doctest), doc = concat!(include_str!("../guide/links.txt"), include_str!("README.md")))]

pub mod as_bincode;
pub(crate) mod definition;
mod exact;
mod feed;
mod history;
mod hosted;
mod import;
mod input;
mod other_release;
mod room;
pub(crate) mod saved;
mod saved_check;
mod sight;
mod stepping;
mod testing;
mod unknown_fields;
mod views;

pub use exact::Exact;
pub use history::History;
pub(crate) use hosted::define_kind;
pub use hosted::{define, hosted};
pub(crate) use hosted::{define_as, hosted_as};
pub use room::Room;
pub(crate) use saved_check::SavedCheck;
pub use sight::Sight;
pub use testing::builder::TestRoomBuilder;
pub use testing::cluster::TestCluster;
pub use testing::game::TestGame;
pub use testing::player::TestPlayer;
pub use testing::room::TestRoom;

pub use crate::{
    room::Step,
    state::{hundredths, rounded, tenths},
};
