//! A dedicated I/O thread for an adapter's Redis connections.
//!
//! A connection is driven by the runtime that opened it. On the rooms' runtime, CPU-heavy hooks would stall the
//! connection and delay the server's heartbeats.

use tokio::runtime::{Builder, Handle, Runtime};

use crate::adapter::{AdapterError, AdapterResult};

/// The thread that drives the Redis connections. Dropping this value stops the thread and closes the connections.
#[derive(Debug)]
pub(in crate::redis) struct ConnectionThread {
    handle: Handle,
    /// The thread's runtime; `None` only during `drop`.
    runtime: Option<Runtime>,
}

impl ConnectionThread {
    pub(in crate::redis) fn start() -> AdapterResult<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).thread_name("redis").enable_all().build();
        let no_thread = |error| AdapterError::Startup(format!("no thread for the connections to Redis ({error})"));
        let runtime = runtime.map_err(no_thread)?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    pub(super) fn handle(&self) -> Handle {
        self.handle.clone()
    }
}

impl Drop for ConnectionThread {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // Shut down without blocking, so that dropping is safe inside an async task.
            runtime.shutdown_background();
        }
    }
}
