//! The signals that stop a process.

use std::{
    future::pending,
    io,
    time::{Duration, Instant},
};

use futures_util::{
    StreamExt,
    stream::{self, BoxStream, Fuse},
};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    platform::signals::{hangups, stop_requests},
    util::task::spawn,
};

/// A signal within this time is the first one again: `timeout`, for example, sends it to the process and to its group.
const SAME_REQUEST: Duration = Duration::from_millis(500);

type Names = BoxStream<'static, &'static str>;

/// Listens for stop signals, and buffers those that arrive while no task is waiting.
///
/// Create this early: the kernel discards unhandled signals sent to PID 1 of a container.
pub(crate) struct StopSignals {
    requests: Fuse<Names>,
    hangups: Fuse<Names>,
    first_request_at: Option<Instant>,
    has_second_request: bool,
}

impl StopSignals {
    /// Handles SIGTERM and Ctrl-C. Must be called within a Tokio runtime.
    pub(crate) fn listen() -> Self {
        Self {
            requests: or_none(stop_requests()),
            hangups: stream::empty().boxed().fuse(),
            first_request_at: None,
            has_second_request: false,
        }
    }

    /// Handles SIGHUP too, unless the process already ignores or handles it.
    pub(crate) fn with_hangup(self) -> Self {
        Self { hangups: or_none(hangups()), ..self }
    }

    /// Waits for a signal and returns its name. Cancel safe.
    pub(crate) async fn next(&mut self) -> &'static str {
        tokio::select! {
            Some(name) = self.requests.next() => {
                self.has_second_request = self.first_request_at.get_or_insert_with(Instant::now).elapsed() > SAME_REQUEST;
                name
            }
            Some(name) = self.hangups.next() => name,
            else => pending().await,
        }
    }

    /// Waits for the second SIGTERM or Ctrl-C. SIGHUP does not count: a closing terminal can send it twice, and systemd
    /// sends it together with SIGTERM when a session ends.
    pub(crate) async fn second(&mut self) -> &'static str {
        loop {
            let name = self.next().await;
            if self.has_second_request {
                return name;
            }
        }
    }

    /// Spawns a task that exits the process on the second signal. Dropping the handle cancels the task.
    pub(super) fn exit_on_second(mut self) -> AbortOnDropHandle<()> {
        AbortOnDropHandle::new(spawn(async move {
            let signal = self.second().await;
            tracing::error!("stopped at once by a second {signal}");
            super::logs::flush();
            std::process::exit(1);
        }))
    }
}

/// Returns the stream of signals, or an empty stream if the handler could not be installed. Without a handler, a signal
/// keeps its default action.
fn or_none(names: io::Result<Names>) -> Fuse<Names> {
    names.unwrap_or_else(|_| stream::empty().boxed()).fuse()
}
