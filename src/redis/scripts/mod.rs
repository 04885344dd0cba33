//! The Lua scripts. Each is assembled from constants and a list of source files.
//!
//! A call's argument `op` names a top-level function. Redis gets one script for each such operation, with only the
//! definitions that it uses. Redis functions would save about a tenth of its CPU, but need further permissions, and stay
//! in Redis after an update.

pub(super) mod answer;
pub(super) mod arguments;
pub(super) mod encoded_call;
mod linker;
pub(super) mod records;

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
};

use parking_lot::Mutex;

use super::keys::NUMBER_LENGTH;
use crate::{
    clock,
    model::{self, encoding, expiry},
    registry,
};

/// How long a lock's record outlasts the lock.
pub(super) const FENCE_MS: u64 = 300_000;

/// The limits that the Lua scripts share with the Rust code, as pairs of Lua name and value.
const LIMITS: &[(&str, u64)] = &[
    ("ATTEMPTS_MAX", registry::ATTEMPTS_MAX as u64),
    ("BACKLOG_BYTES_MAX", registry::BACKLOG_BYTES_MAX),
    ("CALL_CLAIM_MS", registry::CALL_CLAIM_MS),
    ("CLOCK_TOLERANCE_MS", clock::TOLERANCE_MS),
    ("COMBINED_MAX", registry::COMBINED_MAX as u64),
    ("ENDINGS_BYTES_MAX", registry::ENDINGS_BYTES_MAX),
    ("ENDINGS_DISPLACED_MAX", registry::ENDINGS_DISPLACED_MAX),
    ("ROOM_ENDINGS_BYTES_MAX", registry::ROOM_ENDINGS_BYTES_MAX),
    ("ENDING_MARK_MS", registry::ENDING_MARK_MS),
    ("EXPIRY_BATCH", registry::EXPIRY_BATCH as u64),
    ("FAILED_CALL_KEPT_MS", registry::FAILED_CALL_KEPT_MS),
    ("FENCE_MS", FENCE_MS),
    ("GIVEN_UP_PAUSE_MAX_MS", *registry::GIVEN_UP_PAUSES_MS.end()),
    ("GIVEN_UP_PAUSE_MIN_MS", *registry::GIVEN_UP_PAUSES_MS.start()),
    ("INDEXED_MAX", registry::INDEXED_MAX as u64),
    ("KEPT_MS", model::KEPT_MS),
    ("KEY_KEPT_MS", registry::KEY_KEPT_MS),
    ("MOVE_GRACE_MS", registry::MOVE_GRACE_MS),
    ("NUMBER_LENGTH_MIN", *NUMBER_LENGTH.start() as u64),
    ("OFFLINE_MS", registry::OFFLINE_MS),
    ("ORPHAN_MS", registry::ORPHAN_MS),
    ("OWNERLESS_SEATS_MS", registry::OWNERLESS_SEATS_MS),
    ("PASSED_OVER_MAX", registry::PASSED_OVER_MAX as u64),
    ("PAUSE_GROWTH", registry::PAUSE_GROWTH),
    ("PAUSE_RESET_MS", registry::PAUSE_RESET_MS),
    ("PROBATION_MAX_MS", registry::PROBATION_MAX_MS),
    ("REPAIRED_GRACE_MS", registry::REPAIRED_GRACE_MS),
    ("ROOMS_NAMED_MAX", registry::ROOMS_NAMED_MAX as u64),
    ("RESTORE_PAUSE_MAX_MS", *registry::RESTORE_PAUSES_MS.end()),
    ("RESTORE_PAUSE_MIN_MS", *registry::RESTORE_PAUSES_MS.start()),
    ("RUN_ABORTED", registry::Evidence::Aborted as u64),
    ("RUN_INNOCENT", registry::Evidence::Innocent as u64),
    ("RUN_UNKNOWN", registry::Evidence::Unknown as u64),
    ("RUNS_KEPT", registry::RUNS_KEPT as u64),
    ("SAFE_INTEGER_MAX", model::SAFE_INTEGER_MAX),
    ("SEATS_KEPT_MS", registry::SEATS_KEPT_MS),
    ("SHARE_MS", registry::SHARE_MS),
    ("SURVEYED_MAX", registry::SURVEYED_MAX as u64),
];

/// The reasons for which rooms expire, as pairs of Lua name and text.
const REASONS: [(&str, &str); 4] = [
    ("ROOM_OVER", expiry::ROOM_OVER),
    ("SLEEP_OVER", expiry::SLEEP_OVER),
    ("SNAPSHOT_OVER", expiry::SNAPSHOT_OVER),
    ("UNCLAIMED", expiry::UNCLAIMED),
];

/// The marks of `model::encoding` that the scripts read, as pairs of Lua name and string literal.
fn marks() -> [(&'static str, String); 2] {
    [
        ("MATCH_SEAT_PREFIX", format!("'{:08x}'", encoding::match_seat::MARK)),
        ("SLEEP_NOTE_PATTERN", format!("'^{} (%d+) (%d+)$'", encoding::sleep::ASLEEP.replace('$', "%$"))),
    ]
}

/// A script's source and its hash for `EVALSHA`.
#[derive(Debug)]
pub(super) struct Script {
    pub(super) code: String,
    pub(super) hash: String,
    head: &'static str,
    body: &'static str,
    operations: Mutex<BTreeMap<String, Arc<Self>>>,
}

impl Script {
    fn new(head: &'static str, body: &'static str, tail: &str) -> Self {
        let limits = LIMITS.iter().map(|(name, value)| (*name, value.to_string()));
        let reasons = REASONS.map(|(name, text)| (name, format!("'{text}'")));
        let all = limits.chain(marks()).chain(reasons);
        let constants: Vec<String> = all.map(|(name, value)| format!("local {name} = {value}\n")).collect();
        let code = [head, &linker::link(&[&constants.concat(), body, tail].concat())].concat();
        Self { hash: redis::Script::new(&code).get_hash().to_owned(), code, head, body, operations: Mutex::default() }
    }

    /// Returns the script that runs the function `name` of these files for each of its calls.
    pub(super) fn operation(&self, name: &str) -> Arc<Self> {
        if let Some(script) = self.operations.lock().get(name) {
            return Arc::clone(script);
        }
        let script = Arc::new(Self::new(self.head, self.body, &format!("return answer({name})")));
        self.operations.lock().insert(name.to_owned(), Arc::clone(&script));
        script
    }
}

/// Defines a script. `even if full` sets `allow-oom`, so that leases, locks and cleanup work when Redis is full.
macro_rules! script {
    ($name:ident, even if full, $($file:literal),+) => { script!($name, "#!lua flags=allow-oom\n", [$($file),+]); };
    ($name:ident, $($file:literal),+) => { script!($name, "", [$($file),+]); };
    ($name:ident, $head:literal, [$($file:literal),+]) => {
        pub(super) static $name: LazyLock<Script> =
            LazyLock::new(|| Script::new($head, concat!($(include_str!(concat!($file, ".lua")), "\n"),+), ""));
    };
}

script!(JOIN, "base", "fleet", "metadata", "attributes", "rooms", "seats", "failures", "ownership", "join");
script!(SEATS, even if full, "base", "fleet", "metadata", "attributes", "rooms", "seats", "failures", "ownership", "seat_ops");
script!(
    NEW_DATA,
    "base",
    "fleet",
    "metadata",
    "attributes",
    "rooms",
    "seats",
    "failures",
    "ownership",
    "room_ops",
    "recovery"
);
script!(ROOMS, even if full, "base", "fleet", "metadata", "attributes", "rooms", "seats", "failures", "ownership", "room_ops", "recovery");
script!(CLAIMS, even if full, "base", "fleet", "metadata", "attributes", "rooms", "seats", "failures", "ownership", "claim_ops");
script!(COPIES, even if full, "base", "fleet", "metadata", "attributes", "rooms", "seats", "failures", "ownership", "sleep_rules", "space", "shard_servers");
script!(READS, even if full, "base", "fleet", "metadata", "attributes", "rooms", "seats", "failures", "ownership", "sleep_rules", "space", "shard_reads");
script!(SERVERS, even if full, "base", "servers");
script!(BACKLOG, even if full, "base", "backlog");
script!(CLOCK, even if full, "base", "clock");
script!(ENDINGS, "base", "endings");
script!(ENDING_SPACE, "base", "ending_space");
script!(IDEMPOTENCY, "base", "idempotency");
script!(NAMES, "base", "names");
script!(MOVED_NAMES, even if full, "base", "names");
script!(GROWTH, even if full, "base", "fleet", "metadata", "attributes", "rooms", "seats", "growth");
#[cfg(feature = "cli")]
script!(GROWTH_UNLESS_FULL, "#!lua\n", ["base", "fleet", "metadata", "attributes", "rooms", "seats", "growth"]);
#[cfg(feature = "cli")]
script!(SHARD_COUNT, even if full, "base", "shard_count");
script!(SURVEY, "#!lua\n", ["base", "survey"]);
script!(NEW_LOCK, "base", "locks");
script!(LOCKS, even if full, "base", "locks");
script!(SWEEPS, even if full, "base", "sweeps");
script!(PROBE, even if full, "base", "probe");
script!(REPLICATION, even if full, "replication");
script!(PUBLISH, even if full, "publish");
script!(PERMISSIONS, even if full, "permissions");
