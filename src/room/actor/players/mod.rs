//! Lets players and spectators in and out.
//!
//! | file | job |
//! |---|---|
//! | `seats` | who has a seat, and how long it waits |
//! | `admitting` | the game's check before a join |
//! | `seat_check` | removes restored players who have no seat, before a newcomer enters |
//! | `joining` | joins and reconnects |
//! | `returning` | a join by a player who has a seat |
//! | `desertion` | stops the offer of a room whose players are all away |
//! | `leaving` | disconnects, leaves and kicks |
//! | `endings` | takes the last packets of players who are kicked, or whose room ends |
//! | `spectators` | clients without a seat |
//! | `restored_seats` | keeps the seats of absent players after a restore |
//! | `rollback` | tells players that the state is older than what they saw |
//! | `notices` | tells clients that the room stops for them |

mod admitting;
mod desertion;
pub(super) mod endings;
mod joining;
mod leaving;
pub(super) mod notices;
pub(super) mod restored_seats;
mod returning;
pub(super) mod rollback;
mod seat_check;
pub(super) mod seats;
mod spectators;
