//! Generated fleets with unequal machines and rooms, whose measures reach the others late.

mod fleet;
mod moves;
mod no_harm;
mod server;
