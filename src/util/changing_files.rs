//! Polls files for changes, so that secrets, certificates and scripts can be reloaded at runtime.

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

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum bytes compared per file. Secrets and certificate chains are far smaller.
const BYTES_MAX: u64 = 1024 * 1024;

/// The content of each file; `None` if it cannot be read.
type Contents = Vec<Option<Vec<u8>>>;

/// Detects changes in a few small files.
#[derive(Clone)]
pub(crate) struct ChangingFiles {
    paths: Arc<[PathBuf]>,
    interval: Duration,
    bytes_max: u64,
    known: Contents,
}

impl ChangingFiles {
    /// Records the current contents. Call this before loading the files, so that no change is missed.
    pub(crate) fn new(paths: impl IntoIterator<Item = PathBuf>) -> Self {
        Self::with_limits(paths.into_iter().collect(), POLL_INTERVAL, BYTES_MAX)
    }

    pub(crate) fn with_limits(paths: Arc<[PathBuf]>, interval: Duration, bytes_max: u64) -> Self {
        Self { known: contents(&paths, bytes_max), paths, interval, bytes_max }
    }

    /// Waits for a change. The new contents must be equal in two consecutive polls, to skip partial writes.
    pub(crate) async fn changed(&mut self) {
        let mut last = None;
        loop {
            sleep(self.interval).await;
            let paths = Arc::clone(&self.paths);
            let bytes_max = self.bytes_max;
            // This only fails while the runtime shuts down.
            let Ok(found) = threads::blocking(move || contents(&paths, bytes_max)).await else { continue };
            if found != self.known && last.as_ref() == Some(&found) {
                self.known = found;
                return;
            }
            last = Some(found);
        }
    }
}

impl fmt::Debug for ChangingFiles {
    /// Omits the contents, which may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ChangingFiles").field(&self.paths).finish()
    }
}

fn contents(paths: &[PathBuf], bytes_max: u64) -> Contents {
    let read = |path: &PathBuf| -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        File::open(path)?.take(bytes_max).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    // Skip pipes: reading one here would consume its data.
    paths.iter().map(|path| path.is_file().then(|| read(path).ok()).flatten()).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn change_is_reported_once_after_writes_settle() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("secret");
        fs::write(&path, "one").expect("written");
        let mut files = ChangingFiles::new([path.clone()]);
        assert!(timeout(POLL_INTERVAL * 5, files.changed()).await.is_err(), "nothing has changed");

        let changing = tokio::spawn(async move {
            files.changed().await;
            files
        });
        // Write halfway between two polls.
        sleep(POLL_INTERVAL / 2).await;
        for part in ["t", "tw", "two"] {
            fs::write(&path, part).expect("written");
            assert!(!changing.is_finished());
            sleep(POLL_INTERVAL).await;
        }
        let mut files = timeout(POLL_INTERVAL * 5, changing).await.expect("told").expect("no panic");
        assert_eq!(files.known, [Some(b"two".to_vec())]);
        assert!(timeout(POLL_INTERVAL * 5, files.changed()).await.is_err(), "it is told once");
    }
}
