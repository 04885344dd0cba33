//! Divides the file descriptor limit among the listeners, and reports descriptor exhaustion.

use std::io;

/// Advice for operators when file descriptors run out.
pub(crate) const ADVICE: &str = "raise the limit of open files (ulimit -n, or LimitNOFILE of systemd)";
/// `EMFILE` and `ENFILE`: the process, or the whole system, has no file descriptor left.
const CODES: [i32; 2] = [24, 23];

/// Recovers an `EMFILE` or `ENFILE` error from a message, since some libraries keep the text but drop the code.
pub(crate) fn shortage(text: &str) -> Option<io::Error> {
    let is_named = |error: &io::Error| error.to_string().split(" (").next().is_some_and(|words| text.contains(words));
    CODES.into_iter().map(io::Error::from_raw_os_error).find(|error| cfg!(unix) && is_named(error))
}

/// The connection limits derived from the open-file limit. The remaining descriptors are reserved for storage, peers,
/// witnesses and the game.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Shares {
    /// The process's limit on open files.
    pub(crate) limit: usize,
    /// Maximum number of gateway connections. A connection counts as soon as it is accepted.
    pub(crate) players: usize,
    /// Maximum number of rejections that the gateway sends at once. Further connections are closed without a response.
    pub(crate) refusals: usize,
    /// Maximum connections to the ops listener.
    pub(crate) operators: usize,
}

impl Shares {
    pub(crate) fn of_this_process() -> Self {
        let limit = crate::platform::process::open_files_limit();
        Self::of(limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX))
    }

    fn of(limit: usize) -> Self {
        Self {
            limit,
            players: (limit - (limit / 2).min(512)).max(1),
            refusals: (limit / 16).clamp(1, 64),
            operators: (limit / 16).clamp(1, 256),
        }
    }
}

/// Backs off after a failed `accept`. Logs a warning if file descriptors are exhausted.
pub(crate) async fn pause_after(error: &io::Error, listener: &str) {
    if shortage(&error.to_string()).is_some() {
        super::log_limit::log_limited!(warn, %error, "{listener} cannot accept connections: {ADVICE}");
    } else {
        tracing::debug!(%error, "{listener} could not accept a connection");
    }
    tokio::time::sleep(std::time::Duration::from_millis(50)).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_limit_reserves_file_descriptors() {
        for (limit, players) in [(1024, 512), (20_000, 19_488), (256, 128), (0, 1)] {
            assert_eq!(Shares::of(limit).players, players, "{limit} files");
        }
    }

    #[test]
    fn combined_listener_limits_leave_spare_descriptors() {
        for limit in 16..20_000 {
            let Shares { players, refusals, operators, .. } = Shares::of(limit);
            assert!(limit - players - refusals - operators >= (limit / 3).min(192), "{limit} files");
        }
    }

    #[cfg(unix)]
    #[test]
    fn emfile_is_detected_in_wrapped_error_messages() {
        let error = io::Error::from(rustix::io::Errno::MFILE);
        for text in [format!("{error}; when opening a file"), format!("{error:?}")] {
            assert_eq!(shortage(&text).and_then(|found| found.raw_os_error()), error.raw_os_error());
        }
        assert!(shortage(&io::Error::from(rustix::io::Errno::NOSPC).to_string()).is_none());
    }
}
