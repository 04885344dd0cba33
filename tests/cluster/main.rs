//! Cluster guarantees, tested by killing `roomraft node` processes that use real disks and sockets.
#![allow(clippy::expect_used, reason = "a test fails by a panic")]

mod addresses;
mod certificates;
mod crashes;
mod damage;
mod death;
mod disk_space;
mod distance;
mod draining;
mod fast_failover;
mod fencing;
mod formation;
mod identity;
mod joining;
mod metronome;
mod migration;
mod monitoring;
mod one_address;
mod open_files;
mod partial_backup;
mod partition;
mod purchase;
mod queues;
mod quota;
mod recovery;
mod regions;
mod relay;
mod requests;
mod restart;
mod rollbacks;
mod rolling;
mod rotation;
mod sessions;
mod slow_disk;
mod standby;
mod unsavable;
