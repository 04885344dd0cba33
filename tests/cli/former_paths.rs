//! Deprecated paths still compile and do not conflict with the prelude.
#![expect(deprecated, reason = "they are the subject")]

use std::any::TypeId;

use roomraft::{adapter::*, prelude::*, server::Distributed};

#[test]
fn deprecated_paths_alias_the_current_types() {
    use roomraft::adapter::{RaftAdapter as A, RaftOptions as B, RedisAdapter as C, RedisOptions as D};
    use roomraft::redis::RedisTls as Tls;

    assert_eq!(
        TypeId::of::<(A, B, C, D, RedisTls, Distributed)>(),
        TypeId::of::<(RaftAdapter, RaftOptions, RedisAdapter, RedisOptions, Tls, ManagerOptions)>()
    );
}
