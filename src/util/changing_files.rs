//! Notices that files have changed, so that secrets and certificates are taken up while a node runs.

use std::{
    fmt,
    fs::File,
    io::{self, Read},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use tokio::time::sleep;

use crate::util::threads;

/// Time between two looks.
const LOOK_AGAIN: Duration = Duration::from_secs(2);
/// The most bytes of a file that are looked at. Secrets and chains of certificates are far smaller.
const BYTES_MAX: u64 = 1024 * 1024;

/// What each file holds; `None` if it cannot be read.
type Contents = Vec<Option<Vec<u8>>>;

/// A few small files that may change.
#[derive(Clone)]
pub(crate) struct ChangingFiles {
    paths: Arc<[PathBuf]>,
    known: Contents,
}

impl ChangingFiles {
    /// Remembers what the files hold now. To miss no change, call this before the files are read for use.
    pub(crate) fn new(paths: impl IntoIterator<Item = PathBuf>) -> Self {
        let paths: Arc<[PathBuf]> = paths.into_iter().collect();
        Self { known: contents(&paths), paths }
    }

    /// Waits until the files hold something else than before, for two looks in a row: who writes them may still be at it.
    pub(crate) async fn changed(&mut self) {
        let mut last = None;
        loop {
            sleep(LOOK_AGAIN).await;
            let paths = Arc::clone(&self.paths);
            // The error means that the runtime ends.
            let Ok(found) = threads::blocking(move || contents(&paths)).await else { continue };
            if found != self.known && last.as_ref() == Some(&found) {
                self.known = found;
                return;
            }
            last = Some(found);
        }
    }
}

impl fmt::Debug for ChangingFiles {
    /// Without what they hold, which may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ChangingFiles").field(&self.paths).finish()
    }
}

fn contents(paths: &[PathBuf]) -> Contents {
    let read = |path: &PathBuf| -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        File::open(path)?.take(BYTES_MAX).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    // A pipe can be read only once, and that is left to its user.
    paths.iter().map(|path| path.is_file().then(|| read(path).ok()).flatten()).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_change_is_told_once_and_only_when_it_is_complete() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("secret");
        fs::write(&path, "one").expect("written");
        let mut files = ChangingFiles::new([path.clone()]);
        assert!(timeout(LOOK_AGAIN * 5, files.changed()).await.is_err(), "nothing has changed");

        let changing = tokio::spawn(async move {
            files.changed().await;
            files
        });
        // Halfway between two looks.
        sleep(LOOK_AGAIN / 2).await;
        for part in ["t", "tw", "two"] {
            fs::write(&path, part).expect("written");
            assert!(!changing.is_finished());
            sleep(LOOK_AGAIN).await;
        }
        let mut files = timeout(LOOK_AGAIN * 5, changing).await.expect("told").expect("no panic");
        assert_eq!(files.known, [Some(b"two".to_vec())]);
        assert!(timeout(LOOK_AGAIN * 5, files.changed()).await.is_err(), "it is told once");
    }
}
