//! Two releases of one game share their rooms.

mod fields;
mod fixture;
mod passing_on;
mod seats;
