//! The storage of a node, against openraft's own suite, crashes, damage and restarts.

mod crash;
mod first_start;
mod helpers;
mod power_cuts;
mod restart;
mod space;
mod suite;
