//! The Raft backend through what the contract suite leaves out: nodes that stop, restart, or are too few.

mod cut_links;
mod full_disk;
mod killed;
mod leases;
mod paused;
mod three_nodes;
mod time;
