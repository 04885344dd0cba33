//! Deprecated import paths of the backends. Nothing in this crate uses them, so this file is exempt from the module
//! dependency rules.
//!
//! They are re-exports, for which the compiler gives no deprecation warning. A type alias would give one, but would be
//! ambiguous in a program that imports both `adapter::*` and `prelude::*`.

#[cfg(feature = "raft")]
pub use crate::raft::{RaftAdapter, RaftOptions};
#[cfg(feature = "redis")]
pub use crate::redis::{RedisAdapter, RedisOptions, RedisTls};
