//! Names the tests that a plain `cargo test` does not even compile, because each needs another build of the library.

use std::process::Command;

fn cargo_test(arguments: &str) {
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .args(["test", "--workspace", "--all-features"])
        .args(arguments.split(' '))
        .current_dir(env!("CARGO_MANIFEST_DIR"));
    assert!(cargo.status().expect("Cargo starts").success());
}

#[test]
#[ignore = "another build: cargo test --workspace --all-features --lib"]
fn unit_tests() {
    cargo_test("--lib");
}

#[test]
#[ignore = "another build: cargo test --workspace --all-features --test adapter_contract --example own_adapter"]
fn adapter_contract() {
    cargo_test("--test adapter_contract --example own_adapter");
}

#[test]
#[ignore = "another build: cargo test --workspace --all-features --test cli"]
fn cli() {
    cargo_test("--test cli");
}

#[test]
#[ignore = "another build: cargo test --workspace --all-features --test cluster"]
fn cluster() {
    cargo_test("--test cluster");
}

#[test]
#[ignore = "another build: cargo test --workspace --all-features --test decoders"]
fn decoders() {
    cargo_test("--test decoders");
}

#[test]
#[ignore = "another build: cargo test --workspace --all-features --test histories"]
fn histories() {
    cargo_test("--test histories");
}

#[test]
#[ignore = "another build: cargo test --workspace --all-features --test scenarios"]
fn simulation() {
    cargo_test("--test scenarios");
}

#[test]
#[ignore = "another build: cargo test --workspace --all-features --test drills"]
fn drills() {
    cargo_test("--test drills");
}

#[test]
#[ignore = "another build: cargo test --workspace --all-features --test results"]
fn database_example() {
    cargo_test("--test results");
}

#[test]
#[ignore = "another build: cargo test --workspace --all-features --test physics"]
fn physics_example() {
    cargo_test("--test physics");
}
