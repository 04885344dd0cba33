//! Keeps the states that a recovery has not stored, as files for `roomraft import`. Only operators delete them.

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::{sync::Mutex, task::spawn_blocking};

use crate::{
    adapter::LostRoom,
    model::RoomFile,
    util::private_files::{create_file, create_folder},
};

/// Size limit of all files.
const BYTES_MAX: u64 = 256 << 20;
/// Each file counts as at least this size, which limits their number.
const FILE_BYTES_MIN: u64 = 16 << 10;
/// How long a measurement of the folder is used. Thousands of rooms may be lost at once.
const MEASURED_FOR: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct LostRooms(Option<Arc<Mutex<Folder>>>);

impl LostRooms {
    pub(crate) fn new(data_dir: Option<&Path>) -> Self {
        Self(data_dir.map(|data_dir| Arc::new(Mutex::new(Folder { path: data_dir.join("lost-rooms"), used: None }))))
    }

    /// Returns the path of the new file.
    pub(crate) async fn keep(&self, lost: LostRoom) -> io::Result<PathBuf> {
        let folder = self.0.as_ref().ok_or_else(|| io::Error::other("this server has no data directory"))?;
        let mut folder = Arc::clone(folder).lock_owned().await;
        spawn_blocking(move || folder.add(&file_name(&lost), &exported(lost)?)).await?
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
        let (partial, path) = (self.path.join("partial"), self.path.join(name));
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

/// Players choose keys, so only letters and digits of the id are used. Its checksum keeps the names apart.
fn file_name(lost: &LostRoom) -> String {
    let id = lost.snapshot.room_id.as_str();
    let plain = id.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    format!("{plain}-{:08x}-{}.json", crc32fast::hash(id.as_bytes()), lost.epoch.0)
}

fn exported(lost: LostRoom) -> io::Result<Vec<u8>> {
    let snapshot = lost.snapshot.parse().map_err(io::Error::other)?;
    let file = RoomFile::of_parts(&lost.record.room_type, lost.is_locked, lost.record.spec.metadata, snapshot);
    Ok(serde_json::to_vec(&file)?)
}
