//! Handlers for console events, the Windows equivalent of stop signals.

use std::io;

use futures_util::{
    StreamExt,
    stream::{BoxStream, poll_fn, select},
};
use tokio::signal::windows::{ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown};

pub(crate) fn stop_requests() -> io::Result<BoxStream<'static, &'static str>> {
    let mut interrupt = ctrl_c()?;
    let mut stop = ctrl_break()?;
    let interrupt = poll_fn(move |context| interrupt.poll_recv(context)).map(|()| "Ctrl-C");
    let stop = poll_fn(move |context| stop.poll_recv(context)).map(|()| "Ctrl-Break");
    Ok(select(interrupt, stop).boxed())
}

/// Returns a stream of console-close and shutdown events. Windows ends the process a few seconds after either event.
pub(crate) fn hangups() -> io::Result<BoxStream<'static, &'static str>> {
    let mut close = ctrl_close()?;
    let mut shutdown = ctrl_shutdown()?;
    let close = poll_fn(move |context| close.poll_recv(context)).map(|()| "CTRL_CLOSE_EVENT");
    let shutdown = poll_fn(move |context| shutdown.poll_recv(context)).map(|()| "CTRL_SHUTDOWN_EVENT");
    Ok(select(close, shutdown).boxed())
}
