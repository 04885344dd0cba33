//! The directory `DATA/sled`, which holds one database. The functions block on I/O.

use std::{
    fs, io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    time::Duration,
};

use super::{
    clean_mark::{self, CleanMark},
    loader::Loader,
    store::{AppliedState, Store},
    view::StateView,
};
use crate::{
    raft::storage::{
        files::sync_folder,
        packs::{Packs, SavedRooms},
    },
    util::private_files::create_folder,
};

pub(in crate::raft) const FOLDER: &str = "sled";
/// Releases up to 0.1.1 name their databases by a number alone, and keep room snapshots in them. So neither they nor
/// this release opens a database of the other.
const PREFIX: &str = "records-";
/// The timeout for opening and scanning a database: with a damaged one sled may never finish.
const OPEN_DEADLINE: Duration = Duration::from_mins(1);

/// Deletes all databases, and the marker of a clean shutdown.
pub(in crate::raft) fn clear(data_dir: &Path) -> io::Result<()> {
    clean_mark::remove(data_dir)?;
    match fs::remove_dir_all(data_dir.join(FOLDER)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => create_folder(&data_dir.join(FOLDER)),
    }
}

/// Creates an empty database. It gets a new name, since the threads of a deleted one may still open files by path.
pub(super) fn create(data_dir: &Path) -> io::Result<Store> {
    let folder = data_dir.join(FOLDER).join(format!("{PREFIX}{:016x}", rand::random::<u64>()));
    create_folder(&folder)?;
    Store::open(&folder, &mut |_| Ok(())).map(|(store, _)| store)
}

/// Closes the database, which holds `state`, and marks the shutdown as clean.
pub(super) fn close(data_dir: &Path, store: Store, state: &StateView) -> io::Result<()> {
    store.close()?;
    sync_folder(&data_dir.join(FOLDER))?;
    clean_mark::save(data_dir, &CleanMark::of(state))
}

/// Loads the state that a clean shutdown has left.
pub(super) fn load_clean(
    data_dir: &Path,
    mark: Option<CleanMark>,
    packs: Arc<Packs>,
) -> io::Result<(StateView, Store)> {
    let mut entries = fs::read_dir(data_dir.join(FOLDER))?.filter_map(Result::ok);
    let database = entries.find(|entry| entry.file_name().to_string_lossy().starts_with(PREFIX));
    let database = database.ok_or_else(|| io::Error::other("it has no database of this release"))?;
    let mark = mark.ok_or_else(|| io::Error::other("the last shutdown was not clean"))?;
    let (store, applied, loader) = scan(database.path(), Loader::new(packs, SavedRooms::default()))?;
    let state = loader.finish(applied)?;
    if CleanMark::of(&state) != mark {
        return Err(io::Error::other("its records do not match the clean-shutdown marker"));
    }
    Ok((state, store))
}

/// Opens and scans a database on a separate thread: sled may panic or hang.
fn scan(folder: PathBuf, mut loader: Loader) -> io::Result<(Store, AppliedState, Loader)> {
    let (done, outcome) = mpsc::channel();
    let work = move || {
        let opened = catch_unwind(AssertUnwindSafe(|| Store::open(&folder, &mut |item| loader.take(item))));
        let opened = opened.unwrap_or_else(|_| Err(io::Error::other("sled panicked")));
        // Sending fails only if the caller has timed out.
        let _ = done.send(opened.map(|(store, applied)| (store, applied, loader)));
    };
    std::thread::Builder::new().name("sled-open".to_owned()).spawn(work)?;
    let late = |_| io::Error::other(format!("it was not open after {} s", OPEN_DEADLINE.as_secs()));
    outcome.recv_timeout(OPEN_DEADLINE).map_err(late)?
}
