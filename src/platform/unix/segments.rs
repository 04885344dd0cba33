//! The maximum segment size (MSS) of TCP connections. On Linux only: macOS cannot set it before the handshake.

use socket2::SockRef;
use tokio::net::{TcpSocket, TcpStream};

/// Whether [`limit`] has an effect.
pub(crate) const CAN_LIMIT: bool = cfg!(target_os = "linux");

/// Has a socket that is not connected yet announce this size in its handshake.
pub(crate) fn limit(socket: &TcpSocket, bytes: u32) {
    if CAN_LIMIT && let Err(error) = SockRef::from(socket).set_tcp_mss(bytes) {
        tracing::debug!(%error, "cannot set the TCP segment size");
    }
}

/// The size in use, if it is known. It is at most what the other end has announced.
pub(crate) fn size(stream: &TcpStream) -> Option<u32> {
    SockRef::from(stream).tcp_mss().ok().filter(|_| CAN_LIMIT)
}
