//! Runs `roomraft` commands to completion.

use std::{
    path::PathBuf,
    process::{Command, Output, Stdio},
};

/// Returns the path of the `roomraft` binary that was built with this test or benchmark.
pub fn binary() -> PathBuf {
    // Cargo sets `CARGO_BIN_EXE_roomraft`. Without Cargo, it is in a folder above this executable.
    let above = || {
        let own = std::env::current_exe().expect("this program");
        let mut places = own.ancestors().map(|folder| folder.join("roomraft"));
        places.find(|place| place.is_file()).expect("roomraft is built")
    };
    std::env::var_os("CARGO_BIN_EXE_roomraft").map_or_else(above, PathBuf::from)
}

/// Builds a command that runs the `roomraft` binary without any `ROOMRAFT_*` environment variables.
pub fn roomraft() -> Command {
    roomraft_through(&[])
}

/// Builds a command that runs the `roomraft` binary through a wrapper program such as `env`.
pub fn roomraft_through(wrapper: &[&str]) -> Command {
    let binary = binary().display().to_string();
    let words = [wrapper, &[&binary]].concat();
    let mut command = Command::new(words[0]);
    command.args(&words[1..]);
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("ROOMRAFT_")) {
        command.env_remove(name);
    }
    command.stdin(Stdio::null());
    command
}

/// A command's exit code and output.
pub struct Ended {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

/// Runs a command to completion.
pub fn run(arguments: &[&str]) -> Ended {
    ended(roomraft().args(arguments).output().expect("the built binary starts"))
}

pub fn ended(output: Output) -> Ended {
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("UTF-8");
    Ended { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
}

/// Runs a command to completion, with `folder` as its working directory.
pub fn run_in(folder: &std::path::Path, arguments: &[&str]) -> Ended {
    ended(roomraft().current_dir(folder).args(arguments).output().expect("the built binary starts"))
}

/// Reads a number that this test was given in an environment variable.
pub fn number_variable(name: &str) -> Option<u64> {
    let value = std::env::var(name).ok()?;
    Some(value.parse().unwrap_or_else(|_| panic!("{name} must be a number, and is {value:?}")))
}
