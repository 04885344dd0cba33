//! Tests a node's storage with openraft's test suite, and under crashes, corruption and restarts.

mod crash;
mod file_check;
mod first_start;
pub(crate) mod helpers;
mod power_cuts;
mod restart;
mod sequences;
mod space;
mod stored_rooms;
mod suite;
mod traffic;
