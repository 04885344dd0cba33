//! The maximum segment size (MSS) of TCP connections. On Linux only: macOS cannot set it before the handshake.

use socket2::SockRef;
use tokio::net::{TcpSocket, TcpStream};

/// Whether [`limit`] has an effect.
pub(crate) const CAN_LIMIT: bool = cfg!(target_os = "linux");

/// Sets the MSS that `socket` advertises in its handshake. Call this before connecting.
pub(crate) fn limit(socket: &TcpSocket, bytes: u32) {
    if CAN_LIMIT && let Err(error) = SockRef::from(socket).set_tcp_mss(bytes) {
        tracing::debug!(%error, "cannot set the TCP segment size");
    }
}

/// Returns the effective MSS, if known. It never exceeds the value that the peer advertised.
pub(crate) fn size(stream: &TcpStream) -> Option<u32> {
    SockRef::from(stream).tcp_mss().ok().filter(|_| CAN_LIMIT)
}
