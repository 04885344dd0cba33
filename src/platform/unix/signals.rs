//! Signal handlers. Installing one requires a Tokio runtime, and it stays installed until the process exits.

use std::{fs, io, process::Command, sync::LazyLock};

use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use tokio::signal::unix::{SignalKind, signal};

/// Returns a stream that yields the signal's name for each SIGTERM or SIGINT.
pub(crate) fn stop_requests() -> io::Result<BoxStream<'static, &'static str>> {
    Ok(stream::select(named(SignalKind::terminate(), "SIGTERM")?, named(SignalKind::interrupt(), "Ctrl-C")?).boxed())
}

/// Returns a stream of SIGHUP signals. Empty if the process ignores SIGHUP (`nohup`) or, on Linux, already handles it.
pub(crate) fn hangups() -> io::Result<BoxStream<'static, &'static str>> {
    // Check only once: later checks would find the handler installed here.
    static IS_TAKEN: LazyLock<bool> = LazyLock::new(|| {
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        ignores_or_handles_hangup(&status).unwrap_or_else(child_survives_hangup)
    });
    if *IS_TAKEN { Ok(stream::empty().boxed()) } else { named(SignalKind::hangup(), "SIGHUP") }
}

fn named(kind: SignalKind, name: &'static str) -> io::Result<BoxStream<'static, &'static str>> {
    let mut signal = signal(kind)?;
    Ok(stream::poll_fn(move |context| signal.poll_recv(context)).map(move |()| name).boxed())
}

fn ignores_or_handles_hangup(status: &str) -> Option<bool> {
    let mask = |name| u128::from_str_radix(status.lines().find_map(|line| line.strip_prefix(name))?.trim(), 16).ok();
    // The lowest bit is signal 1, SIGHUP.
    Some((mask("SigIgn:")? | mask("SigCgt:")?) & 1 == 1)
}

/// Whether this process ignores SIGHUP. A child process inherits ignored signals, so this function checks whether a
/// child survives SIGHUP. The check needs neither `/proc` nor an unsafe `sigaction` call.
fn child_survives_hangup() -> bool {
    Command::new("/bin/sh").args(["-c", "kill -HUP $$"]).output().is_ok_and(|output| output.status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_or_handled_sighup_is_detected() {
        for (ignored, caught, taken) in [(0x1000, 0x4442, false), (0x1001, 0x4442, true), (0x1000, 0x4443, true)] {
            let status = format!("SigBlk:\t0000000000000001\nSigIgn:\t{ignored:016x}\nSigCgt:\t{caught:016x}\n");
            assert_eq!(ignores_or_handles_hangup(&status), Some(taken), "{status}");
        }
        assert_eq!(ignores_or_handles_hangup(""), None);
    }
}
