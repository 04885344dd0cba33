//! Process helpers for Windows, mostly stubs. Windows has no limit on open files and no SIGTERM. Reading CPU time and
//! setting thread priorities would need unsafe code.

use std::{io, time::Duration};

use tokio::process::Command;

const CREATE_NEW_PROCESS_GROUP: u32 = 0x200;

pub(crate) fn cpu_time() -> Option<Duration> {
    None
}

/// Stands in for the thread's CPU time. It also counts the time in which the thread waits.
#[allow(dead_code, reason = "only for scripts, which some builds lack")]
pub(crate) fn thread_cpu_time() -> Duration {
    super::boot_time()
}

pub(crate) fn open_files_limit() -> Option<u64> {
    None
}

pub(crate) fn raise_open_files_limit() {}

pub(crate) fn lower_thread_priority(_: i32) -> io::Result<()> {
    Ok(())
}

pub(crate) fn use_own_group(command: &mut Command) {
    command.creation_flags(CREATE_NEW_PROCESS_GROUP);
}

pub(crate) fn terminate(_: u32) -> io::Result<()> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "Windows has no SIGTERM"))
}
