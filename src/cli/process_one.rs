//! Signal handling for commands that run as PID 1 of a container, such as a backup job.

use std::{process, thread};

use super::{Failure, output};
use crate::node::StopSignals;

/// Exits on SIGTERM or Ctrl-C when running as PID 1, for which the kernel ignores unhandled signals.
pub(super) fn exit_on_signal() -> Result<(), Failure> {
    if process::id() != 1 {
        return Ok(());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::Fault(format!("cannot handle signals ({error})")))?;
    let mut signals = runtime.block_on(async { StopSignals::listen() });
    thread::spawn(move || {
        let signal = runtime.block_on(signals.next());
        output::error(&format!("stopped by {signal}"));
        process::exit(1)
    });
    Ok(())
}
