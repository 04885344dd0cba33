//! Raft adapter cases that the contract suite does not cover: node stops, restarts and quorum loss.

mod cut_links;
mod full_disk;
mod hung_disk;
mod killed;
mod leases;
mod paused;
mod three_nodes;
mod time;
