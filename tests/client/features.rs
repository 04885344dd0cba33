//! What a game needs to hold the client: few dependencies, and types that fit into an engine's resources.

use std::{
    panic::{RefUnwindSafe, UnwindSafe},
    process::Command,
};

use roomraft::client::{Client, Events, Interpolation, Lobby, Pending, Prediction, RoomList, Seat};

#[test]
fn feature_client_builds_no_raft_redis_or_gateway() {
    let arguments = "tree --locked --package roomraft --no-default-features --features client --edges normal,build";
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(arguments.split(' ')).args(["--prefix", "none", "--format", "{p} [{f}]"]);
    let output = cargo.current_dir(env!("CARGO_MANIFEST_DIR")).output().expect("Cargo starts");
    let tree = String::from_utf8_lossy(&output.stdout);
    let features = tree.lines().next().unwrap_or_default();
    assert!(features.ends_with("[client]"), "{features}{}", String::from_utf8_lossy(&output.stderr));
    for name in ["openraft", "sled", "quinn", "redis", "axum", "hyper", "clap"] {
        assert!(!tree.lines().any(|line| line.starts_with(name)), "a game builds {name}");
    }
}

#[test]
fn handles_can_be_shared_between_threads() {
    fn shared<T: Send + Sync + Unpin>() {}
    fn unwind_safe<T: UnwindSafe + RefUnwindSafe>() {}
    shared::<(Lobby, Seat<u8, u8>, Prediction<u8, u8>, Interpolation<u8>, Pending<u8>, RoomList, Client, Events)>();
    unwind_safe::<(Client, Events)>();
}
