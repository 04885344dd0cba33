//! A server returns from the losing side of a partition, and offers its rooms to the surviving Redis.

mod carried;
mod cases;
mod files;
mod flushes;
mod sequences;
mod sides;
