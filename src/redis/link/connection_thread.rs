//! The thread on which a handle's connections to Redis are read and written.
//!
//! A connection belongs to the runtime that opened it. On the runtime of the rooms it would stand still while hooks
//! compute, and the server's heartbeats with it.

use tokio::runtime::{Builder, Handle, Runtime};

use crate::adapter::{AdapterError, AdapterResult};

/// Ends, with its connections, when it is dropped.
#[derive(Debug)]
pub(in crate::redis) struct ConnectionThread {
    handle: Handle,
    /// `None` only during the drop.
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
            // Does not wait, so a task may drop it.
            runtime.shutdown_background();
        }
    }
}
