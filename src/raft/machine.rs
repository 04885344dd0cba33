//! The interface through which a cluster simulation replaces the network and the disk.
//!
//! All higher layers run unchanged: QUIC with its encryption, consensus, log files, leases and rooms.

use std::{fmt::Debug, io, net::SocketAddr, sync::Arc};

use futures_util::future::BoxFuture;
use quinn::AsyncUdpSocket;

/// A simulated machine. By default a node has none, and runs on the real one.
pub trait Machine: Debug + Send + Sync + 'static {
    /// Creates the simulated UDP socket for connections to peers.
    fn socket(&self, listen: SocketAddr) -> Arc<dyn AsyncUdpSocket>;

    /// Syncs everything written to the log files before the call. Until it completes, a crash may lose that data.
    fn sync_log(&self) -> BoxFuture<'static, io::Result<()>>;
}
