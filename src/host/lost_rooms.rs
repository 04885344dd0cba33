//! Keeps the states that a recovery or a last save has not stored, as files for `roomraft import`. Only operators delete them.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    sync::{Arc, atomic::AtomicBool},
    time::{Duration, Instant},
};

use tokio::{
    sync::Mutex,
    time::{sleep, timeout},
};

use crate::{
    adapter::RawSnapshot,
    calls::health_finding::HealthFinding,
    health::ProblemKind,
    model::{Epoch, Metadata, RoomFile, RoomId, RoomType},
    util::{
        private_files::{create_file, create_folder},
        threads,
    },
};

/// Size limit of all files.
const BYTES_MAX: u64 = 256 << 20;
/// Each file counts as at least this size, which limits their number.
const FILE_BYTES_MIN: u64 = 16 << 10;
/// How long a measurement of the folder is used. Thousands of rooms may be lost at once.
const MEASURED_FOR: Duration = Duration::from_secs(10);
/// Time between two counts of the files. Operators remove them without telling the server.
const COUNT_PERIOD: Duration = Duration::from_secs(5);
/// How long a file is a problem. Files that nobody wants must not fail every later health check.
const SHOWN_FOR: Duration = Duration::from_hours(24);
/// How long a stop waits for each file, since the disk may be why the room was not saved.
const WRITE_MAX: Duration = Duration::from_secs(5);

/// What a file holds.
#[derive(Debug)]
pub(crate) struct UnstoredRoom {
    pub(crate) room_type: RoomType,
    pub(crate) is_locked: bool,
    pub(crate) metadata: Metadata,
    pub(crate) epoch: Epoch,
    pub(crate) snapshot: RawSnapshot,
}

#[derive(Debug)]
pub(crate) struct LostRooms {
    /// The last saves that the backend has not acknowledged. They outlast their rooms' tasks, which a stop may abort.
    last_states: parking_lot::Mutex<BTreeMap<RoomId, UnstoredRoom>>,
    /// Set while a drain has not reached the backend, so that its rooms may never get to their last saves.
    pub(crate) is_outage: AtomicBool,
    folder: Option<Arc<Mutex<Folder>>>,
    /// The last count, if it has found a recent file.
    shown: parking_lot::Mutex<Option<HealthFinding>>,
}

impl LostRooms {
    pub(crate) fn new(data_dir: Option<&Path>) -> Self {
        let folder = data_dir.map(|data_dir| Folder { path: data_dir.join("lost-rooms"), used: None });
        Self {
            last_states: parking_lot::Mutex::default(),
            is_outage: AtomicBool::new(false),
            folder: folder.map(|folder| Arc::new(Mutex::new(folder))),
            shown: parking_lot::Mutex::default(),
        }
    }

    pub(crate) fn finding(&self) -> Option<HealthFinding> {
        self.shown.lock().clone()
    }

    /// Keeps the [finding](Self::finding) up to date. Logs the files of earlier processes once, whatever their age.
    pub(crate) async fn keep_counting(&self) {
        let Some(folder) = &self.folder else { return };
        let path = folder.lock().await.path.clone();
        let mut is_first = true;
        loop {
            let folder = path.clone();
            let ages = threads::blocking(move || file_ages(&folder)).await.unwrap_or_default();
            let finding = finding(&path, ages.len());
            if std::mem::take(&mut is_first) && !ages.is_empty() {
                tracing::warn!("{}", finding.message);
            }
            *self.shown.lock() = ages.iter().any(|age| *age < SHOWN_FOR).then_some(finding);
            sleep(COUNT_PERIOD).await;
        }
    }

    pub(crate) fn note_last_state(&self, room: UnstoredRoom) {
        self.last_states.lock().insert(room.snapshot.room_id.clone(), room);
    }

    pub(crate) fn forget_last_state(&self, room_id: &RoomId) {
        self.last_states.lock().remove(room_id);
    }

    /// Writes the noted states of these rooms, and names each file in the log.
    pub(crate) async fn keep_last_states(&self, rooms: Vec<RoomId>) {
        for room in rooms {
            let Some(last) = self.last_states.lock().remove(&room).filter(|_| self.folder.is_some()) else { continue };
            match timeout(WRITE_MAX, self.keep(last)).await {
                Ok(Ok(file)) => {
                    let file = file.display();
                    tracing::warn!(%room, %file, "a room's last state is kept for `roomraft import --replace`");
                }
                Ok(Err(error)) => tracing::error!(%room, %error, "a room's last state was not written to a file"),
                Err(_) => return tracing::error!("the disk does not answer: no more last states are written to files"),
            }
        }
    }

    /// Returns the path of the new file.
    pub(crate) async fn keep(&self, lost: UnstoredRoom) -> io::Result<PathBuf> {
        let folder = self.folder.as_ref().ok_or_else(|| io::Error::other("this server has no data directory"))?;
        let mut folder = Arc::clone(folder).lock_owned().await;
        threads::blocking(move || folder.add(&file_name(&lost), &exported(lost)?)).await?
    }
}

#[derive(Debug)]
struct Folder {
    path: PathBuf,
    /// The size of all files, and when it was last measured.
    used: Option<(u64, Instant)>,
}

impl Folder {
    fn add(&mut self, name: &str, bytes: &[u8]) -> io::Result<PathBuf> {
        create_folder(&self.path)?;
        let (used, _) = match &mut self.used {
            Some(known) if known.1.elapsed() < MEASURED_FOR => known,
            outdated => outdated.insert((measure(&self.path)?, Instant::now())),
        };
        let needed = *used + FILE_BYTES_MIN.max(bytes.len() as u64);
        if needed > BYTES_MAX {
            return Err(io::Error::other(format!("{} is full: remove its files", self.path.display())));
        }
        let partial = self.path.join("partial");
        let path = self.path.join(name);
        let mut file = create_file(&partial)?;
        let written = file.write_all(bytes).and_then(|()| file.sync_all()).and_then(|()| fs::rename(&partial, &path));
        written.inspect_err(|_| drop(fs::remove_file(&partial)))?;
        *used = needed;
        Ok(path)
    }
}

fn measure(folder: &Path) -> io::Result<u64> {
    let files = fs::read_dir(folder)?.flatten().filter_map(|entry| entry.metadata().ok());
    Ok(files.map(|file| file.len().max(FILE_BYTES_MIN)).sum())
}

/// The age of each complete file.
fn file_ages(folder: &Path) -> Vec<Duration> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let files = entries.filter(|entry| entry.path().extension().is_some_and(|extension| extension == "json"));
    files.filter_map(|file| Some(file.metadata().ok()?.modified().ok()?.elapsed().unwrap_or_default())).collect()
}

fn finding(folder: &Path, count: usize) -> HealthFinding {
    let message = format!(
        "rooms whose last state could not be stored are kept as files, {count} of them in {}: where a file has the better \
         state, run `roomraft import --replace FILE`, and then remove the files",
        folder.display()
    );
    HealthFinding { count: count as u64, ..HealthFinding::new(ProblemKind::LostRooms, message) }
}

/// Players choose keys, so only letters and digits of the id are used. Its checksum keeps the names apart.
fn file_name(lost: &UnstoredRoom) -> String {
    let id = lost.snapshot.room_id.as_str();
    let plain = id.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    format!("{plain}-{:08x}-{}-{}.json", crc32fast::hash(id.as_bytes()), lost.epoch.0, lost.snapshot.version)
}

fn exported(lost: UnstoredRoom) -> io::Result<Vec<u8>> {
    let snapshot = lost.snapshot.parse_with_order().map_err(io::Error::other)?;
    let file = RoomFile::of_parts(&lost.room_type, lost.is_locked, lost.metadata, snapshot);
    Ok(serde_json::to_vec(&file)?)
}
