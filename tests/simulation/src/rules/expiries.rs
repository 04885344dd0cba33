//! Checks that a saved room is deleted only by the `expire_after` of a release that is deployed.
//!
//! That time counts from when the room fell asleep or from the release's deployment, whichever is later.

use std::collections::BTreeMap;

/// How early a room may expire. Clocks drift, and the simulation sees a command only once it is committed.
const EARLY_MS: u64 = 500;

#[derive(Debug, Default)]
pub(crate) struct Expiries {
    /// The release with which each node last registered.
    nodes: BTreeMap<usize, u64>,
    /// Since when each release has been on some node without a break.
    deployed_ms: BTreeMap<u64, u64>,
}

impl Expiries {
    pub(crate) fn registered(&mut self, node: usize, release: u64, now_ms: u64) {
        self.nodes.insert(node, release);
        self.deployed_ms.entry(release).or_insert(now_ms);
        self.deployed_ms.retain(|release, _| self.nodes.values().any(|running| running == release));
    }

    pub(crate) fn releases(&self) -> impl Iterator<Item = u64> {
        self.deployed_ms.keys().copied()
    }

    /// Checks the deletion of a room. `expiry_ms` gives its `expire_after` in a release.
    pub(crate) fn deleted(
        &self,
        room: &str,
        asleep_since_ms: Option<u64>,
        expiry_ms: impl Fn(u64) -> Option<u64>,
        now_ms: u64,
    ) -> Result<(), String> {
        let since_ms = asleep_since_ms.ok_or_else(|| format!("room {room} was deleted, although it did not sleep"))?;
        let mut deadlines = self
            .deployed_ms
            .iter()
            .filter_map(|(release, from_ms)| Some(since_ms.max(*from_ms) + expiry_ms(*release)?));
        if deadlines.any(|deadline_ms| deadline_ms <= now_ms + EARLY_MS) {
            return Ok(());
        }
        Err(format!(
            "room {room} was deleted early: it slept since {since_ms} ms, and the releases run since {:?} ms",
            self.deployed_ms
        ))
    }
}
