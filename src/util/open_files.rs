//! The files and sockets that the system lets this process open: who may take how many, and what to say when none is left.

use std::io;

/// What an operator can do about it.
pub(crate) const ADVICE: &str = "raise the limit of open files (ulimit -n, or LimitNOFILE of systemd)";
/// `EMFILE` and `ENFILE`: the process, or the whole system, has no file descriptor left.
const CODES: [i32; 2] = [24, 23];

/// The lack of file descriptors, if an error's text tells of that. Libraries pass on the text and drop the code.
pub(crate) fn shortage(text: &str) -> Option<io::Error> {
    let is_named = |error: &io::Error| error.to_string().split(" (").next().is_some_and(|words| text.contains(words));
    CODES.into_iter().map(io::Error::from_raw_os_error).find(|error| cfg!(unix) && is_named(error))
}

/// The most connections of each kind. What they leave is for the data folder, peers, witnesses and the game.
#[cfg(feature = "gateway")]
#[derive(Debug, Clone, Copy)]
pub(crate) struct Shares {
    /// The limit of the process.
    pub(crate) limit: usize,
    /// To the gateway, from the moment when they are accepted.
    pub(crate) players: usize,
    /// To the gateway, while they are told why they are refused. Further ones are closed without a word.
    pub(crate) refusals: usize,
    /// To the ops listener.
    pub(crate) operators: usize,
}

#[cfg(feature = "gateway")]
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

/// Waits after a listener has failed to accept a connection, and says why if descriptors are the reason.
#[cfg(feature = "gateway")]
pub(crate) async fn pause_after(error: &io::Error, listener: &str) {
    if shortage(&error.to_string()).is_some() {
        super::log_limit::log_limited!(warn, %error, "{listener} cannot accept connections: {ADVICE}");
    } else {
        tracing::debug!(%error, "{listener} could not accept a connection");
    }
    tokio::time::sleep(std::time::Duration::from_millis(50)).await;
}

#[cfg(all(test, feature = "gateway"))]
mod tests {
    use super::*;

    #[test]
    fn players_leave_enough_for_the_log() {
        for (limit, players) in [(1024, 512), (20_000, 19_488), (256, 128), (0, 1)] {
            assert_eq!(Shares::of(limit).players, players, "{limit} files");
        }
    }

    #[test]
    fn all_listeners_together_leave_a_third_of_a_small_limit() {
        for limit in 16..20_000 {
            let Shares { players, refusals, operators, .. } = Shares::of(limit);
            assert!(limit - players - refusals - operators >= (limit / 3).min(192), "{limit} files");
        }
    }

    #[cfg(unix)]
    #[test]
    fn a_shortage_is_recognised_in_the_texts_of_libraries() {
        let error = io::Error::from(rustix::io::Errno::MFILE);
        for text in [format!("{error}; when opening a file"), format!("{error:?}")] {
            assert_eq!(shortage(&text).and_then(|found| found.raw_os_error()), error.raw_os_error());
        }
        assert!(shortage(&io::Error::from(rustix::io::Errno::NOSPC).to_string()).is_none());
    }
}
