//! The Rust game client.

mod features;
mod frame_loop;
mod host_names;
mod inexact_numbers;
mod own_types;
mod real_servers;
mod scenarios;
mod scripted_server;
mod seats;
mod steps;
mod world;
