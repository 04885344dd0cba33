//! Resources of this process, and control of child processes.

use std::{io, time::Duration};

use rustix::{
    process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, setrlimit},
    time::ClockId,
};
use tokio::process::Command;

/// Fallback limit on open files for macOS, which reports no hard limit but may refuse a soft limit above `OPEN_MAX`.
const MACOS_OPEN_MAX: u64 = 10_240;

/// The CPU time that this process has used.
#[expect(clippy::unnecessary_wraps, reason = "it is unknown on Windows")]
pub(crate) fn cpu_time() -> Option<Duration> {
    Some(super::read_clock(ClockId::ProcessCPUTime))
}

/// The CPU time that the calling thread has used.
#[allow(dead_code, reason = "only for scripts, which some builds lack")]
pub(crate) fn thread_cpu_time() -> Duration {
    super::read_clock(ClockId::ThreadCPUTime)
}

/// How many files and sockets this process may open; `None` if there is no limit.
pub(crate) fn open_files_limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// Raises the soft limit on open files to the allowed maximum.
pub(crate) fn raise_open_files_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.or(cfg!(target_vendor = "apple").then_some(MACOS_OPEN_MAX));
    if current.unwrap_or(u64::MAX) < wanted.unwrap_or(u64::MAX)
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: wanted, maximum })
    {
        tracing::debug!(%error, ?current, ?maximum, "the limit of open files stays as it is");
    }
}

/// Lowers the priority of the calling thread, on Linux only: elsewhere `nice` affects the whole process.
/// `niceness` is relative to the main thread, so it does not add up when one lowered thread starts another.
pub(crate) fn lower_thread_priority(niceness: i32) -> io::Result<()> {
    if cfg!(target_os = "linux") {
        let wanted = rustix::process::getpriority_process(Some(rustix::process::getpid()))? + niceness;
        rustix::process::nice((wanted - rustix::process::getpriority_process(None)?).max(0))?;
    }
    Ok(())
}

/// Keeps the terminal's Ctrl-C from reaching the child.
pub(crate) fn use_own_group(command: &mut Command) {
    command.process_group(0);
}

/// Asks a process to stop gracefully.
pub(crate) fn terminate(id: u32) -> io::Result<()> {
    let id = i32::try_from(id).ok().and_then(Pid::from_raw).ok_or(io::ErrorKind::InvalidInput)?;
    Ok(kill_process(id, Signal::TERM)?)
}
