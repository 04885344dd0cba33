//! Tracks the leases of servers, which decide whether a server is alive.
//!
//! Pure: the caller passes in the current time. The table only reports ended leases; the caller
//! takes those servers offline in the registry.

use std::{collections::BTreeMap, time::Duration};

use crate::model::ServerEpoch;

/// The leases of the servers. They are kept in memory only.
#[derive(Debug, Clone)]
pub(crate) struct LeaseTable {
    length: Duration,
    leases: BTreeMap<ServerEpoch, LeaseEntry>,
}

#[derive(Debug, Clone, Copy)]
struct LeaseEntry {
    until: Duration,
    /// Time of the last heartbeat, in milliseconds since 1970. For display only.
    seen_ms: u64,
}

impl LeaseTable {
    /// An empty table whose leases last for `length`.
    pub(crate) fn new(length: Duration) -> Self {
        Self { length, leases: BTreeMap::new() }
    }

    /// Sets the length of all leases that are granted or renewed from now on.
    pub(crate) fn set_length(&mut self, length: Duration) {
        self.length = length;
    }

    /// Grants or renews a lease, but never shortens it.
    pub(crate) fn renew(&mut self, server: &ServerEpoch, now: Duration, seen_ms: u64) {
        let until = now + self.length;
        let entry = self.leases.entry(server.clone()).or_insert(LeaseEntry { until, seen_ms });
        entry.until = entry.until.max(until);
        entry.seen_ms = seen_ms;
    }

    /// Gives every server of the table one full lease from now on.
    pub(crate) fn renew_all(&mut self, now: Duration) {
        let until = now + self.length;
        self.leases.values_mut().for_each(|entry| entry.until = entry.until.max(until));
    }

    /// Synchronizes the table with the `registered` servers: adds missing servers with a full lease, and removes
    /// servers that are no longer registered. A new leader thus grants every server a full lease.
    pub(crate) fn watch(&mut self, registered: impl IntoIterator<Item = ServerEpoch>, now: Duration) {
        let until = now + self.length;
        let mut before = std::mem::take(&mut self.leases);
        for server in registered {
            let entry = before.remove(&server).unwrap_or(LeaseEntry { until, seen_ms: 0 });
            self.leases.insert(server, entry);
        }
    }

    /// The servers whose leases have ended.
    pub(crate) fn ended(&self, now: Duration) -> Vec<ServerEpoch> {
        self.leases.iter().filter(|(_, entry)| entry.until <= now).map(|(server, _)| server.clone()).collect()
    }

    /// When the next lease ends.
    pub(crate) fn next_end(&self) -> Option<Duration> {
        self.leases.values().map(|entry| entry.until).min()
    }

    /// When the server's last heartbeat came, in milliseconds since 1970.
    pub(crate) fn seen_ms(&self, server: &ServerEpoch) -> Option<u64> {
        self.leases.get(server).map(|entry| entry.seen_ms).filter(|seen| *seen > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Epoch, ServerId};

    const LENGTH: Duration = Duration::from_millis(1200);

    fn server(name: &str, epoch: u64) -> ServerEpoch {
        ServerEpoch { server_id: ServerId::new(name).expect("a name"), epoch: Epoch(epoch) }
    }

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn lease_duration_is_counted_from_the_last_heartbeat() {
        let mut table = LeaseTable::new(LENGTH);
        table.renew(&server("a", 1), at(0), 7);
        table.renew(&server("a", 1), at(1000), 8);
        assert!(table.ended(at(2199)).is_empty());
        assert_eq!(table.ended(at(2200)), [server("a", 1)]);
        assert_eq!(table.next_end(), Some(at(2200)));
        assert_eq!(table.seen_ms(&server("a", 1)), Some(8));
    }

    #[test]
    fn server_added_to_the_lease_table_starts_with_a_full_lease() {
        let mut table = LeaseTable::new(LENGTH);
        table.watch([server("a", 1), server("b", 2)], at(5000));
        assert!(table.ended(at(6199)).is_empty());
        assert_eq!(table.ended(at(6200)).len(), 2);
    }

    #[test]
    fn syncing_the_table_drops_old_registrations_without_extending_leases() {
        let mut table = LeaseTable::new(LENGTH);
        table.watch([server("a", 1), server("b", 2)], at(0));
        table.watch([server("b", 2), server("a", 3)], at(600));
        assert_eq!(table.ended(at(1200)), [server("b", 2)], "the older registration of a is forgotten");
        assert_eq!(table.ended(at(1800)), [server("a", 3), server("b", 2)]);
    }
}
