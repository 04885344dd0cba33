//! The idle connection of one watch.

use std::io::ErrorKind;

use super::{messages::FAREWELL, tcp::Socket};

/// Says farewell when it is dropped, also by a panic or with its runtime. So only the kernel closes it without a word.
pub(super) struct Line(pub(super) Box<dyn Socket>);

/// How a connection has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LineEnd {
    /// The other side has said farewell.
    Released,
    /// It was closed or reset without a word, as when the other process ends.
    Closed,
    /// It failed in a way that says nothing about the other process, such as a timeout.
    Failed,
}

impl Line {
    /// Cancel safe.
    pub(super) async fn ended(&mut self) -> LineEnd {
        match self.0.receive().await.map_err(|error| error.kind()) {
            Ok(FAREWELL) => LineEnd::Released,
            Err(ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => LineEnd::Closed,
            Ok(_) | Err(_) => LineEnd::Failed,
        }
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        self.0.send_now(FAREWELL);
    }
}
