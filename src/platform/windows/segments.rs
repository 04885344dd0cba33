//! Stubs: the TCP maximum segment size is not used on Windows.

use tokio::net::{TcpSocket, TcpStream};

pub(crate) const CAN_LIMIT: bool = false;

pub(crate) fn limit(_: &TcpSocket, _: u32) {}

pub(crate) fn size(_: &TcpStream) -> Option<u32> {
    None
}
