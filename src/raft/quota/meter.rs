//! Measures this node's disk, and logs when the store or the disk fills up.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tracing::{debug, info, warn};

use super::{
    PERIOD,
    pacer::Pacer,
    report::{DiskSpace, SpaceReport},
};
use crate::{
    adapter::StoreStatus,
    platform,
    raft::{
        config::RaftConfig,
        storage::{disk, state::shared_registry::SharedRegistry},
    },
    registry::{Operation, Registry, StoreLevel, StoreQuota},
    util::threads,
};

/// Interval between listings of the data directory while the free space stays the same.
const LISTING_PERIOD: Duration = Duration::from_mins(5);

/// Knows this node's disk, and the quota that applies to its proposals.
#[derive(Debug)]
pub(in crate::raft) struct SpaceMeter {
    registry: SharedRegistry,
    stated_bytes: Option<u64>,
    /// `None` on a simulated machine.
    data_dir: Option<PathBuf>,
    log_bytes: u64,
    latest: Mutex<Option<(Instant, DiskSpace)>>,
    /// The free space of the fullest voter, as the leader last told it.
    least_free_bytes: Mutex<Option<u64>>,
    pacer: Pacer,
}

impl SpaceMeter {
    /// Creates a meter that has its first measurement.
    pub(in crate::raft) async fn new(config: &RaftConfig, stated_bytes: Option<u64>, registry: SharedRegistry) -> Self {
        let data_dir = config.machine.is_none().then(|| config.data_dir.clone());
        let meter = Self {
            registry,
            stated_bytes,
            data_dir,
            log_bytes: config.snapshots.log_bytes,
            latest: Mutex::default(),
            least_free_bytes: Mutex::default(),
            pacer: Pacer::default(),
        };
        meter.measure().await;
        meter
    }

    /// Repeats the measurement. Never returns.
    pub(in crate::raft) async fn run(self: Arc<Self>) {
        let mut level = StoreLevel::Ample;
        let mut was_disk_small = false;
        loop {
            sleep(PERIOD).await;
            self.measure().await;
            let status = self.status();
            match status.quota_warning() {
                _ if status.level() == level => {}
                Some(warning) => warn!("{warning}"),
                None => info!("the store is below 80% of its quota again"),
            }
            let disk_warning = status.disk_warning();
            if let Some(warning) = disk_warning.as_ref().filter(|_| !was_disk_small) {
                warn!("{warning}");
            }
            level = status.level();
            was_disk_small = disk_warning.is_some();
        }
    }

    pub(in crate::raft) fn report(&self) -> SpaceReport {
        SpaceReport { stated_bytes: self.stated_bytes, disk: self.disk() }
    }

    /// Whether the quota refuses an operation, according to this node's copy of the registry.
    pub(in crate::raft) fn refuses(&self, operation: &Operation) -> bool {
        self.registry.read(|registry| self.quota(registry).is_some_and(|quota| quota.refuses(registry, operation)))
    }

    pub(in crate::raft) fn set_least_free(&self, bytes: Option<u64>) {
        *self.least_free_bytes.lock() = bytes;
    }

    /// Delays a save while this node's disk or that of a voter is nearly full.
    pub(in crate::raft) async fn pace(&self, bytes: usize) {
        if self.data_dir.is_some() {
            let free_bytes = || self.registry.dir.free_bytes().min(self.least_free_bytes.lock().unwrap_or(u64::MAX));
            self.pacer.wait(bytes as u64, free_bytes).await;
        }
    }

    pub(in crate::raft) fn status(&self) -> StoreStatus {
        let (bytes, quota) = self.registry.read(|registry| (registry.stored_bytes(), self.quota(registry)));
        let disk = self.disk();
        StoreStatus {
            bytes,
            quota_bytes: quota.map(|quota| quota.bytes),
            quota_is_stated: quota.is_some_and(|quota| quota.is_stated),
            disk_free_bytes: disk.as_ref().map(|disk| disk.free_bytes),
            disk_quota_bytes: disk.map(|disk| disk.quota_bytes(&[])),
            problems: self.registry.storage_problems(),
            repaired_rooms: self.registry.repaired_rooms(),
        }
    }

    /// The log's quota, or this node's own while the log has none.
    fn quota(&self, registry: &Registry) -> Option<StoreQuota> {
        registry.quota().or_else(|| self.own_quota())
    }

    fn own_quota(&self) -> Option<StoreQuota> {
        let bytes = self.stated_bytes.or_else(|| Some(self.disk()?.quota_bytes(&[])))?;
        Some(StoreQuota { bytes, is_stated: self.stated_bytes.is_some() })
    }

    fn disk(&self) -> Option<DiskSpace> {
        self.latest.lock().as_ref().map(|(_, disk)| disk.clone())
    }

    /// Keeps the former measurement if this one fails.
    async fn measure(&self) {
        let Some(data_dir) = self.data_dir.clone() else { return };
        let recent = self.latest.lock().clone().filter(|(at, _)| at.elapsed() < LISTING_PERIOD);
        let known_free = recent.map(|(_, disk)| disk.free_bytes);
        let log_bytes = self.log_bytes;
        let measured = threads::blocking(move || measure_change(&data_dir, known_free, log_bytes)).await;
        match measured.unwrap_or_else(|error| Err(io::Error::other(error))) {
            Ok(Some(disk)) => *self.latest.lock() = Some((Instant::now(), disk)),
            Ok(None) => {}
            Err(error) => debug!(%error, "the disk could not be measured"),
        }
    }
}

/// Returns `None` if the free space is within 1% of `known_free`, which saves listing the files. Blocks on I/O.
fn measure_change(data_dir: &Path, known_free: Option<u64>, log_bytes: u64) -> io::Result<Option<DiskSpace>> {
    let free_bytes = platform::files::free_bytes(data_dir)?;
    if known_free.is_some_and(|known| known.abs_diff(free_bytes) <= known / 100) {
        return Ok(None);
    }
    let own_bytes = disk::own_bytes(data_dir)?;
    let id = platform::files::disk_id(data_dir);
    // If files were written or deleted during the listing, the two figures do not add up. The next attempt may succeed.
    let drift = platform::files::free_bytes(data_dir)?.abs_diff(free_bytes);
    let is_usable = known_free.is_none() || drift <= free_bytes.saturating_add(own_bytes) / 100;
    Ok(is_usable.then_some(DiskSpace { id, free_bytes, own_bytes, log_bytes }))
}
