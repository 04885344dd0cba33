//! The `roomraft` command.

use std::{process::ExitCode, thread, time::Duration};

use mimalloc::MiMalloc;

/// How long freed memory stays with the process at most.
const PURGE_PERIOD: Duration = Duration::from_secs(10);

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    // mimalloc gives free pages back only while it frees others, so a node would keep them after a rush.
    let _ = thread::Builder::new().name("purge".to_owned()).spawn(|| {
        loop {
            thread::sleep(PURGE_PERIOD);
            mimalloc::collect(true);
        }
    });
    roomraft::cli::run()
}
