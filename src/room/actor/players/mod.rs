//! Lets players and spectators in and out.
//!
//! | file | job |
//! |---|---|
//! | `seats` | who has a seat, and how long it waits |
//! | `admitting` | the game's check before a join |
//! | `joining` | joins and reconnects |
//! | `leaving` | disconnects, leaves and kicks |
//! | `endings` | takes the last packets of players who are kicked, or whose room ends |
//! | `rollback` | tells players that the state is older than what they saw |
//! | `notices` | tells clients that the room stops for them |

mod admitting;
pub(super) mod endings;
mod joining;
mod leaving;
pub(super) mod notices;
pub(super) mod rollback;
pub(super) mod seats;
