//! Names the stated settings that have no effect.

use super::{Backend, NodeArguments, stray_text::given_values};

const RAFT: [&str; 18] = [
    "peers",
    "bootstrap-expect",
    "ca",
    "cert",
    "key",
    "lease-ms",
    "format-max",
    "voters-max",
    "voter-silence-max-ms",
    "member-silence-max-ms",
    "raft-heartbeat-ms",
    "election-min-ms",
    "election-max-ms",
    "peer-timeout-ms",
    "install-snapshot-timeout-ms",
    "snapshot-log-bytes",
    "log-entries-kept",
    "store-quota-bytes",
];
/// Besides those that begin with `redis-`.
const REDIS: [&str; 2] = ["room-ttl-ms", "snapshot-ttl-ms"];
const CLUSTER: [&str; 6] = ["listen", "advertise", "relay", "fast-failover", "data-dir", "secret-file"];

pub(super) fn warnings(given: &NodeArguments, backend: &Backend) -> Vec<String> {
    let name = match backend {
        Backend::Raft(..) => "raft",
        Backend::Memory(_) => "memory",
        Backend::Redis(..) => "redis",
    };
    // `dev` chooses these settings itself.
    let flags = given_values(given).ok().filter(|_| given.dev.is_none()).unwrap_or_default();
    let unused = flags.keys().filter(|flag| !applies(flag, name));
    unused.map(|flag| format!("--{flag} has no effect on the {name} backend{}", advice(flag, name))).collect()
}

fn applies(flag: &str, backend: &str) -> bool {
    match flag {
        "ttl-check-interval-ms" => backend == "memory",
        "server-ttl-ms" => backend != "raft",
        _ if RAFT.contains(&flag) => backend == "raft",
        _ if REDIS.contains(&flag) || flag.starts_with("redis-") => backend == "redis",
        _ => backend != "memory" || !CLUSTER.contains(&flag),
    }
}

fn advice(flag: &str, backend: &str) -> &'static str {
    match (flag, backend) {
        ("lease-ms", _) => ": set --server-ttl-ms",
        ("server-ttl-ms", _) => ": set --lease-ms",
        ("data-dir", _) => ": to keep rooms there, run on raft, which needs a cluster secret (--secret-file)",
        ("ca" | "cert" | "key", "redis") => ": servers know each other by a cluster secret (--secret-file)",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command};

    use super::*;

    #[test]
    fn listed_flags_exist() {
        let command = NodeArguments::augment_args(Command::new("node"));
        for flag in RAFT.iter().chain(&REDIS).chain(&CLUSTER) {
            assert!(command.get_arguments().any(|argument| argument.get_long() == Some(flag)), "{flag}");
        }
    }
}
