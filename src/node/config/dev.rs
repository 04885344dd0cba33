//! Settings of `dev`, which runs a single local Raft node for game development.

use std::{
    env,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{Arg, Args, value_parser};

use super::{ConfigError, Dev, NodeArguments, file};
use crate::platform::RAFT_UNSUPPORTED;

/// Cluster settings that `dev` ignores, so that it never joins a real cluster or opens a real node's data.
const IGNORED: [&str; 19] = [
    "adapter",
    "advertise",
    "bootstrap-expect",
    "ca",
    "cert",
    "data-dir",
    "drain-wait-ms",
    "enable-failover",
    "fast-failover",
    "key",
    "listen",
    "ops-hosts",
    "peers",
    "public-address",
    "public-port",
    "redis-url",
    "relay",
    "secret-file",
    "server-id",
];
/// Default snapshot interval of `dev`. It is short because, without a standby, a crash loses all unsaved play.
const SNAPSHOT_INTERVAL_MS: i64 = 1000;

/// Run one server on this machine that keeps its rooms across restarts, for writing a game
#[derive(Debug, Args)]
#[command(
    mut_args(adjust_flag),
    after_help = "The other settings of a node work too, except those for a cluster. The operators' page needs no token."
)]
pub(crate) struct DevArguments {
    /// Add this to the round trip of each player's connection
    #[arg(long, value_name = "MS", default_value_t = 0, value_parser = value_parser!(u64).range(..=5000))]
    latency_ms: u64,
    /// Add up to this much more, at random
    #[arg(long, value_name = "MS", default_value_t = 0, value_parser = value_parser!(u64).range(..=5000))]
    jitter_ms: u64,
    #[command(flatten)]
    node: NodeArguments,
}

impl From<DevArguments> for NodeArguments {
    fn from(DevArguments { latency_ms, jitter_ms, node }: DevArguments) -> Self {
        let dev = Dev { latency: Duration::from_millis(latency_ms), jitter: Duration::from_millis(jitter_ms) };
        Self { dev: Some(dev), ..node }
    }
}

/// Merges the flags with the configuration file, and replaces cluster settings with local ones.
pub(super) fn settings(mut flags: NodeArguments, warnings: &mut Vec<String>) -> Result<NodeArguments, ConfigError> {
    let dev = flags.dev;
    let data_dir = flags.data_dir.take();
    let (given, ignored) = file::without(&file::merge_named(flags)?, &IGNORED)?;
    if !ignored.is_empty() {
        warnings.push(format!("dev runs alone, and ignores --{}", ignored.join(", --")));
    }
    let (adapter, data_dir) = if let Some(reason) = RAFT_UNSUPPORTED {
        warnings.push(format!("dev cannot keep rooms across a restart here: {reason}"));
        ("memory", None)
    } else {
        ("raft", Some(own_data_dir(data_dir.as_deref(), &env::current_exe().unwrap_or_default())))
    };
    Ok(NodeArguments {
        dev,
        data_dir,
        adapter: Some(adapter.to_owned()),
        server_id: Some("dev".to_owned()),
        listen: Some("127.0.0.1:0".to_owned()),
        // Advertise a fixed dummy address. If it changed, each start would spend a second probing the old address.
        advertise: Some("127.0.0.1:7400".to_owned()),
        snapshot_interval_ms: given.snapshot_interval_ms.or(Some(SNAPSHOT_INTERVAL_MS)),
        ..given
    })
}

/// Refuses an address that other machines can reach.
pub(super) fn check_loopback(flag: &str, address: SocketAddr) -> Result<(), ConfigError> {
    if address.ip().is_loopback() {
        return Ok(());
    }
    let fix = format!("give 127.0.0.1:{}, or start without dev", address.port());
    Err(ConfigError::flag(flag, format!("dev serves only this machine, and {address} is not a loopback address"), fix))
}

/// Hides most flags from `--help`, and ignores `ROOMRAFT_DATA_DIR`, which may belong to a real node.
fn adjust_flag(flag: Arg) -> Arg {
    match flag.get_id().as_str() {
        "data_dir" => flag.env(None).help("Keep the data in this directory's roomraft-dev/PROGRAM [default: target]"),
        "latency_ms" | "jitter_ms" | "gateway" | "ops" | "room" | "serve" => flag,
        _ => flag.hide(true),
    }
}

/// Returns the data directory for `dev`: `BASE/roomraft-dev/PROGRAM`. `BASE` is `given` if set, else Cargo's target
/// directory, else `./target`. A subdirectory is used because `given` may be a real node's data directory.
fn own_data_dir(given: Option<&Path>, program: &Path) -> PathBuf {
    // Cargo puts `.cargo-lock` in the profile directory, such as `target/debug`.
    let profile = program.ancestors().find(|folder| folder.join(".cargo-lock").is_file());
    let target = given.or(profile.and_then(Path::parent)).unwrap_or(Path::new("target"));
    target.join("roomraft-dev").join(program.file_stem().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{super::arguments::flag_names, *};

    #[test]
    fn each_program_gets_its_own_data_directory_under_cargo_target() {
        let target = tempfile::tempdir().unwrap();
        let debug = target.path().join("debug");
        let data = target.path().join("roomraft-dev");
        fs::create_dir(&debug).unwrap();
        assert_eq!(own_data_dir(None, &debug.join("installed")), Path::new("target/roomraft-dev/installed"));
        fs::write(debug.join(".cargo-lock"), "").unwrap();
        assert_eq!(own_data_dir(None, &debug.join("arena")), data.join("arena"));
        assert_eq!(own_data_dir(None, &debug.join("examples/tag")), data.join("tag"));
        assert_eq!(own_data_dir(Some(Path::new("s1")), &debug.join("arena")), Path::new("s1/roomraft-dev/arena"));
    }

    #[test]
    fn every_ignored_setting_is_a_known_flag() {
        let flags = flag_names();
        assert!(IGNORED.iter().all(|name| flags.iter().any(|flag| flag == name)));
    }
}
