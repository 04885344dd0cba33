//! A node's simulated socket and disk. The disk can be slow, hung or full, and can lose unsynced data.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs, io,
    net::SocketAddr,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use futures_util::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;
use quinn::AsyncUdpSocket;
use rand::{RngExt, rngs::StdRng};
use roomraft::internals::Machine as Seam;

use crate::network::{Network, address};

/// The unit of atomic disk writes, in bytes.
const SECTOR: usize = 512;
/// How often a sync looks whether its disk still hangs.
const HANG_POLL: Duration = Duration::from_millis(10);

/// A disk's current fault settings.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Condition {
    /// The longest time that a sync takes, in milliseconds.
    pub(crate) sync_ms: u64,
    /// Whether the disk is full, which makes every sync fail.
    pub(crate) full: bool,
    /// Whether the disk hangs, so that no sync ends.
    pub(crate) hung: bool,
}

pub(crate) const HEALTHY: Condition = Condition { sync_ms: 3, full: false, hung: false };

/// The simulated socket and disk of one process. A node gets a new `Machine` each time it restarts.
#[derive(Debug)]
pub(crate) struct Machine {
    node: usize,
    network: Arc<Network>,
    folder: PathBuf,
    disk: Arc<Mutex<Disk>>,
}

#[derive(Debug)]
struct Disk {
    condition: Condition,
    dice: StdRng,
    /// Durable length of each log file.
    synced: BTreeMap<OsString, u64>,
    /// The checksum of the newest checkpoint seen.
    checkpoint: Option<[u8; 4]>,
    /// The length of each pack when that checkpoint was first seen. It refers to no later bytes.
    packs: BTreeMap<OsString, u64>,
}

impl Disk {
    fn note_checkpoint(&mut self, folder: &Path) {
        let checkpoint = checkpoint_checksum(folder);
        if checkpoint != self.checkpoint {
            (self.checkpoint, self.packs) = (checkpoint, lengths(&folder.join("packs")));
        }
    }
}

impl Machine {
    pub(crate) fn new(
        node: usize,
        network: Arc<Network>,
        folder: PathBuf,
        condition: Condition,
        dice: StdRng,
    ) -> Arc<Self> {
        let synced = lengths(&folder.join("log"));
        let disk = Arc::new(Mutex::new(Disk { condition, dice, synced, checkpoint: None, packs: BTreeMap::new() }));
        Arc::new(Self { node, network, folder, disk })
    }

    pub(crate) fn set_condition(&self, condition: Condition) {
        self.disk.lock().condition = condition;
    }

    /// Copies the disk contents left by a crash to `folder`. If `power` is set, simulates a power cut, which may lose
    /// any unsynced part of the log, and whatever was written to the packs since the checkpoint.
    pub(crate) fn crash(&self, power: bool, folder: &Path) -> io::Result<()> {
        copy(&self.folder, folder, &["lock"])?;
        if !power {
            return Ok(());
        }
        let disk = &mut *self.disk.lock();
        disk.note_checkpoint(folder);
        tear_files(&folder.join("log"), &disk.synced, &mut disk.dice)?;
        tear_files(&folder.join("packs"), &disk.packs, &mut disk.dice)
    }
}

/// Tears each file in `folder` that is longer than its `synced` length.
fn tear_files(folder: &Path, synced: &BTreeMap<OsString, u64>, dice: &mut StdRng) -> io::Result<()> {
    for (name, length) in lengths(folder) {
        let synced = synced.get(&name).copied().unwrap_or_default();
        if length > synced {
            let path = folder.join(name);
            let mut bytes = fs::read(&path)?;
            tear(&mut bytes, usize::try_from(synced).unwrap_or(usize::MAX), dice);
            fs::write(&path, bytes)?;
        }
    }
    Ok(())
}

/// Randomly truncates and zeroes the data after the first `synced` bytes.
fn tear(bytes: &mut Vec<u8>, synced: usize, dice: &mut StdRng) {
    let kept = dice.random_range(synced..=bytes.len());
    bytes.truncate(kept);
    let lost = if dice.random_bool(0.5) { 0.0 } else { dice.random_range(0.0..1.0) };
    let mut from = synced;
    while from < kept {
        let to = kept.min((from / SECTOR + 1) * SECTOR);
        if dice.random_bool(lost) {
            bytes[from..to].fill(0);
        }
        from = to;
    }
}

/// Returns the lengths of the files in a directory.
fn lengths(folder: &Path) -> BTreeMap<OsString, u64> {
    let Ok(entries) = fs::read_dir(folder) else { return BTreeMap::new() };
    let length = |entry: fs::DirEntry| Some((entry.file_name(), entry.metadata().ok()?.len()));
    entries.filter_map(Result::ok).filter_map(length).collect()
}

/// Returns the checksum at the end of a data directory's checkpoint.
fn checkpoint_checksum(folder: &Path) -> Option<[u8; 4]> {
    let (file, mut checksum) = (fs::File::open(folder.join("checkpoint")).ok()?, [0; 4]);
    file.read_exact_at(&mut checksum, file.metadata().ok()?.len().checked_sub(4)?).ok()?;
    Some(checksum)
}

fn copy(from: &Path, to: &Path, left_out: &[&str]) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        if left_out.iter().any(|name| entry.file_name() == *name) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            copy(&source, &target, &[])?;
        } else {
            fs::copy(&source, &target)?;
        }
    }
    Ok(())
}

impl Seam for Machine {
    fn socket(&self, _: SocketAddr) -> Arc<dyn AsyncUdpSocket> {
        // Opening the log has just synced every log file.
        self.disk.lock().synced = lengths(&self.folder.join("log"));
        self.network.socket(address(self.node))
    }

    fn sync_log(&self) -> BoxFuture<'static, io::Result<()>> {
        let (written, disk) = (lengths(&self.folder.join("log")), Arc::clone(&self.disk));
        disk.lock().note_checkpoint(&self.folder);
        let longest = disk.lock().condition.sync_ms;
        let takes = disk.lock().dice.random_range(longest / 4..=longest);
        async move {
            tokio::time::sleep(Duration::from_millis(takes)).await;
            while disk.lock().condition.hung {
                tokio::time::sleep(HANG_POLL).await;
            }
            let mut disk = disk.lock();
            if disk.condition.full {
                return Err(io::ErrorKind::StorageFull.into());
            }
            disk.synced = written;
            Ok(())
        }
        .boxed()
    }
}
