//! The gateway and whole servers, on real sockets: several servers on one memory backend are a cluster.
#![expect(clippy::expect_used, reason = "a helper of a test that cannot go on fails it")]

mod address_budgets;
mod authentication;
mod backends;
mod calls;
mod cluster;
mod codes;
mod engines;
mod exchanges;
mod greedy;
mod handshakes;
mod joining;
mod limits;
mod logins;
mod named_limits;
mod named_rooms;
mod other_servers;
mod parting;
mod passing_on;
mod private_rooms;
mod proxies;
mod queues;
mod raw;
mod redirects;
mod relaying;
mod requests;
mod room_lists;
mod room_quota;
mod saved_check;
mod seats;
mod servers;
mod side_seats;
mod single_rooms;
mod sleep;
mod slow_lines;
mod strangers;
#[path = "../support/mod.rs"]
mod support;
mod watching;
mod writing;
