//! Runs the contract suite of `src/contract` on every backend, each case as a test of its own.
//!
//! To add a backend, write a function that starts it and add a `contract_tests!` line below.
#![allow(unreachable_pub, missing_docs, reason = "nobody sees the items of a test binary")]

mod backlog;
mod calls;
mod endings;
mod full_cluster;
mod memory;
mod own_backend;
mod raft;
mod redis;
mod transform;
mod wrapper;
mod wrapping;

use roomraft::contract_tests;

contract_tests!(in_memory, crate::memory::start);
contract_tests!(raft_one_node, crate::raft::start_one);
contract_tests!(raft_three_nodes, crate::raft::start_three);
contract_tests!(redis_alone, crate::redis::start_one, "needs redis-server");
contract_tests!(redis_cluster, crate::redis::start_cluster, "needs redis-server");
contract_tests!(redis_three_shards, crate::redis::start_three_shards, "needs redis-server");
contract_tests!(redis_wrapped, crate::redis::start_wrapped, "needs redis-server");
