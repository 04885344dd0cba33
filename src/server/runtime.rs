//! The runtime for players and rooms.

use std::io;

use tokio::runtime::{Builder, Runtime};

use crate::platform::process::lower_thread_priority;

/// Amount added to the `nice` value of player and room threads. Under CPU contention, each of them gets about a third
/// of the CPU time of a cluster thread. Without contention, the value has no effect.
const NICENESS: i32 = 5;
/// When more sockets are ready than a thread's own queue holds, Tokio moves half of it to a shared one. By default a busy
/// thread takes five tasks a millisecond from there, so some players would wait several times as long as the others.
const SHARED_QUEUE_INTERVAL: u32 = 2;

/// Builds a multi-threaded runtime for a [`Server`](super::Server) that runs players and rooms at a lower priority.
///
/// Consensus and heartbeats have their own threads, so they still get CPU time on a busy machine. Otherwise the cluster
/// could declare a busy server dead. On Linux the runtime's threads run at nice 5. On other systems, or if the change
/// is denied, they keep their priority.
///
/// The runtime has one thread per core, unless `TOKIO_WORKER_THREADS` is set. If several servers share a machine, use
/// that variable to divide the cores between them.
///
/// Start the server from [`block_on`](Runtime::block_on), not from a spawned task: threads inherit the priority of the
/// thread that starts them.
///
/// ```
/// let runtime = roomraft::server::players_runtime()?;
/// runtime.block_on(async { /* build and start the server, then wait */ });
/// # std::io::Result::Ok(())
/// ```
///
/// # Errors
/// If the operating system cannot create the threads.
pub fn players_runtime() -> io::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    builder.global_queue_interval(SHARED_QUEUE_INTERVAL);
    builder.enable_all().thread_name("players").on_thread_start(lower_priority).build()
}

fn lower_priority() {
    if let Err(error) = lower_thread_priority(NICENESS) {
        tracing::debug!(%error, "the players' threads keep their priority");
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn only_worker_threads_get_lower_priority() {
        let own = || rustix::process::getpriority_process(None).expect("a priority");
        let before = own();
        let runtime = players_runtime().expect("threads");
        let theirs = runtime.block_on(async { tokio::spawn(async move { own() }).await }).expect("no panic");
        assert_eq!((theirs, own()), ((before + NICENESS).min(19), before));
    }
}
