//! The health problems that only this server can see.

use std::{collections::BTreeMap, fmt, pin::Pin, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::model::RoomId;

/// Why a server or one of its rooms does not work as it should.
// The manual's reference is generated from the variants' docs: a condition, and then a remedy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProblemKind {
    /// The registry cannot be read, or a Redis shard is full or refuses writes. The problems that only the registry
    /// shows are then unknown.
    ///
    /// Follow the message.
    UnusableRegistry,
    /// No server has capacity for another room of some type.
    ///
    /// Add servers, or raise `--capacity`. If the message names memory, give the servers more of that.
    NoCapacity,
    /// Rooms are kept of a type that no server runs, as after a rename.
    ///
    /// Deploy a release with that type. Or list them with `roomraft rooms --type NAME`, and `dispose` of them.
    UnservedType,
    /// A room's last restore failed, with any number of attempts, or it was parked for its faults.
    ///
    /// Fix the release or roll it back, then run `roomraft retry --all`. Or export the room, repair its state, and
    /// import it with `--replace`.
    FailedRoom,
    /// A room has had no owner for 15 s, is parked while all servers are full, or has waited 10 s for a server of the
    /// newer release that saved it.
    ///
    /// Add capacity, or start that server.
    WaitingRoom,
    /// A sleeping room's timer is 30 s late.
    ///
    /// Add capacity, and enable failover on some server.
    OverdueTimer,
    /// The Raft store has reached 80% of its quota.
    ///
    /// Delete rooms, add disk space, or raise a configured quota.
    FillingStore,
    /// The Raft store has reached 90% of its quota, and refuses growth.
    ///
    /// Delete rooms, add disk space, or raise a configured quota.
    FullStore,
    /// A room has not been created or restored after 10 s.
    ///
    /// Check what its hook waits for.
    SlowStart,
    /// A hook blocks its thread.
    ///
    /// Fix the hook, and restart the server.
    BlockedHook,
    /// After panics, a room refuses inputs of all programs or all new anonymous players.
    ///
    /// Fix the panic. The refusal ends after ten minutes.
    RefusedSenders,
    /// A room's saves fail.
    ///
    /// Shrink or export it before its server stops.
    UnsavedRoom,
    /// A request to a service fails repeatedly, has failed for good or is delayed by over 70 s, or the backlog is full.
    /// Or a room has lost writes in the last 10 minutes.
    ///
    /// Repair the database or the service. Then retry or discard the failed requests.
    /// For lost writes, the log names the limit: send them in batches.
    FailingService,
    /// A server's clock disagrees with the cluster.
    ///
    /// Correct the clock.
    WrongClock,
    /// A server could not download its login keys yet.
    ///
    /// Check the provider.
    NoLoginKeys,
    /// The store has reached 80% of what a node's own disk holds with all its reserves.
    ///
    /// Free or add space there.
    SmallDisk,
    /// A node's Raft storage or data directory has a fault that does not stop the node.
    ///
    /// Follow the message.
    FaultyStorage,
    /// Redis has lost data in the last 15 minutes.
    ///
    /// Check its persistence and the rooms that the log names, and consider restoring its backup.
    LostData,
    /// A server keeps files of rooms whose last state it could not store, and the newest is less than a day old.
    ///
    /// Import those that you need with `roomraft import --replace FILE`, and remove the files from `lost-rooms`.
    LostRooms,
    /// Redis may evict keys, rooms sleep on a Redis without an append-only file, or most Sentinels do not name the
    /// master.
    ///
    /// Follow the message. Only the missing file can be accepted, with `--redis-accept-no-aof`.
    UnsafeRedis,
    /// A server is not registered. It waits for its peers, for Redis, or until another process with its name has gone.
    ///
    /// Start what the message names.
    WaitingServer,
    /// A node among `--peers` belongs to another cluster, or has another secret. Or this node is a cluster of one, and
    /// has refused a node of another cluster within the last minute.
    ///
    /// Correct the secret or `--peers`. To merge two clusters, export the rooms of one, and start its nodes with empty
    /// data directories.
    RefusedPeer,
    /// Stated Raft timeouts are too short for the network.
    ///
    /// Remove or raise them.
    ShortTimeouts,
    /// For 10 s, a server has not reached the Raft or relay port of another, although both have a lease.
    ///
    /// Open that UDP port in both directions, or correct the address that the other server advertises. The log of the
    /// first server has the error.
    UnreachableServer,
    /// For 10 s, a server has reached no standby, or that has refused its copies.
    ///
    /// Open the `--relay` port, or add servers.
    NoStandby,
    /// `--fast-failover` is set, but two other servers do not watch this one.
    ///
    /// Open the `--relay` port for TCP.
    NoWitnesses,
    /// A certificate for other servers or for Redis expires soon, or is not valid.
    ///
    /// Renew it.
    ExpiringCertificate,
    /// On some server, a type's `admit` has failed five times in a row, most recently within 30 s.
    ///
    /// Repair what it asks; the log has its errors.
    FailingAdmission,
    /// A room's shared view has not worked since its restore, and a player is connected. A public room refuses joins.
    ///
    /// Fix the view, or roll the release back.
    FailingView,
    /// Under `dev`, an edited script does not load, or a room keeps its former script.
    ///
    /// Fix the script, and save it again.
    FailedEdit,
    /// For about 10 s, a server's threads for rooms have been busy 90% of the time, or it has used that much of its
    /// cores or its CPU quota.
    ///
    /// Add servers, or give it more CPU. By default, it moves rooms to servers that have spare CPU.
    OverloadedServer,
    /// A server with a newer roomraft reports a kind that this one does not know.
    ///
    /// Follow the message.
    #[serde(other)]
    Other,
}

impl ProblemKind {
    pub(crate) const ALL: &[Self] = &[
        Self::UnusableRegistry,
        Self::NoCapacity,
        Self::UnservedType,
        Self::FailedRoom,
        Self::WaitingRoom,
        Self::OverdueTimer,
        Self::FillingStore,
        Self::FullStore,
        Self::SlowStart,
        Self::BlockedHook,
        Self::RefusedSenders,
        Self::UnsavedRoom,
        Self::FailingService,
        Self::WrongClock,
        Self::NoLoginKeys,
        Self::SmallDisk,
        Self::FaultyStorage,
        Self::LostData,
        Self::LostRooms,
        Self::UnsafeRedis,
        Self::WaitingServer,
        Self::RefusedPeer,
        Self::ShortTimeouts,
        Self::UnreachableServer,
        Self::NoStandby,
        Self::NoWitnesses,
        Self::ExpiringCertificate,
        Self::FailingAdmission,
        Self::FailingView,
        Self::FailedEdit,
        Self::OverloadedServer,
        Self::Other,
    ];

    /// Whether `status --check` fails. It must pass if the remedy may be a rollback or an update, which waits for that
    /// check after each node.
    pub(crate) fn fails_check(self) -> bool {
        !matches!(self, Self::FailingView | Self::OverloadedServer)
    }

    /// The section of the manual that says what to do.
    #[must_use]
    pub fn runbook(self) -> &'static str {
        match self {
            Self::WaitingServer | Self::RefusedPeer => "src/guide/runbook.md#a-node-does-not-become-ready",
            Self::UnreachableServer | Self::NoStandby | Self::NoWitnesses | Self::ShortTimeouts => {
                "src/guide/runbook.md#servers-do-not-reach-each-other"
            }
            Self::FillingStore | Self::FullStore | Self::SmallDisk => {
                "src/guide/runbook.md#the-store-or-a-disk-is-full"
            }
            Self::FaultyStorage => "src/guide/runbook.md#storage-is-damaged",
            Self::OverloadedServer => "src/guide/runbook.md#a-server-is-slow",
            Self::UnusableRegistry | Self::UnsafeRedis => "src/guide/runbook.md#redis-fails",
            Self::LostData => "src/guide/runbook.md#redis-has-lost-data",
            Self::LostRooms => "src/guide/runbook.md#rooms-are-kept-as-files",
            Self::WrongClock | Self::ExpiringCertificate => "src/guide/runbook.md#a-clock-or-certificate-is-wrong",
            Self::FailedRoom => "src/guide/runbook.md#a-room-has-failed",
            Self::UnsavedRoom => "src/guide/runbook.md#a-room-cannot-be-saved",
            Self::NoCapacity | Self::WaitingRoom | Self::OverdueTimer => "src/guide/runbook.md#rooms-wait-for-a-server",
            Self::UnservedType => "src/guide/runbook.md#a-type-is-renamed",
            Self::BlockedHook | Self::SlowStart => "src/guide/runbook.md#a-hook-blocks",
            Self::RefusedSenders | Self::FailedEdit => "src/guide/runbook.md#a-hook-panics",
            Self::FailingView => "src/guide/runbook.md#a-view-fails",
            Self::FailingService | Self::FailingAdmission => "src/guide/runbook.md#a-service-fails",
            Self::NoLoginKeys => "src/guide/runbook.md#players-cannot-join",
            Self::Other => "src/guide/runbook.md",
        }
    }
}

impl fmt::Display for ProblemKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(unreachable_pub, reason = "a sealed method of a public trait returns this type")]
pub struct HealthProblem {
    pub(crate) kind: ProblemKind,
    pub(crate) room_id: Option<RoomId>,
    /// The cause and its remedy, for operators. Contains no data of players.
    pub(crate) message: String,
}

impl HealthProblem {
    pub(crate) fn of_server(kind: ProblemKind, message: impl Into<String>) -> Self {
        Self { kind, room_id: None, message: message.into() }
    }
}

/// The current problems of one server. Clones share the same set.
#[derive(Debug, Clone, Default)]
pub(crate) struct Health(Arc<Mutex<BTreeMap<u64, HealthProblem>>>);

impl Health {
    /// Lists a problem until the returned guard is dropped.
    pub(crate) fn report(&self, problem: HealthProblem) -> ProblemGuard {
        let mut problems = self.0.lock();
        let key = problems.last_key_value().map_or(0, |(key, _)| key + 1);
        problems.insert(key, problem);
        ProblemGuard { health: self.clone(), key }
    }

    /// Keeps the current message of a problem listed in `guard`, or nothing.
    pub(crate) fn update(&self, guard: &mut Option<ProblemGuard>, kind: ProblemKind, message: Option<String>) {
        *guard = message.map(|message| self.report(HealthProblem::of_server(kind, message)));
    }

    /// Runs `work`, and lists a problem for as long as it takes more than `limit`.
    pub(crate) async fn report_if_slow<T>(
        &self,
        limit: Duration,
        problem: impl FnOnce() -> HealthProblem,
        mut work: Pin<&mut impl Future<Output = T>>,
    ) -> T {
        if let Ok(output) = timeout(limit, &mut work).await {
            return output;
        }
        let _listed = self.report(problem());
        work.await
    }

    /// Returns the current problems, oldest first.
    pub(crate) fn problems(&self) -> Vec<HealthProblem> {
        self.0.lock().values().cloned().collect()
    }
}

/// Removes a reported problem when dropped.
#[derive(Debug)]
#[must_use]
pub(crate) struct ProblemGuard {
    health: Health,
    key: u64,
}

impl Drop for ProblemGuard {
    fn drop(&mut self) {
        self.health.0.lock().remove(&self.key);
    }
}
