//! Allocates free ports for test nodes.

use std::{
    net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket},
    os::{
        linux::net::SocketAddrExt,
        unix::net::{SocketAddr as UnixAddress, UnixListener},
    },
    sync::Mutex,
};

/// System-wide locks on the ports reserved by this process. Each lock is an abstract Unix socket, held until exit.
static RESERVED: Mutex<Vec<UnixListener>> = Mutex::new(Vec::new());

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Returns a loopback port that is free for both TCP and UDP, reserved against all tests until this process exits. The
/// port is below the ephemeral range, so an outgoing connection cannot take it first.
pub fn free_port() -> u16 {
    raise_open_file_limit();
    loop {
        let port = rand::random_range(10_000..32_000);
        let address = (Ipv4Addr::LOCALHOST, port);
        let name = UnixAddress::from_abstract_name(format!("roomraft-test-port-{port}")).expect("a short name");
        let Ok(reserved) = UnixListener::bind_addr(&name) else { continue };
        if TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok() {
            RESERVED.lock().expect("nobody panics with it").push(reserved);
            return port;
        }
    }
}

/// Returns a loopback address with a port from `free_port`.
pub fn free_address() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, free_port()).into()
}

/// The usual 1,024 are too few for the reserved ports, or for the runtimes of many servers.
pub fn raise_open_file_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    // A test that needs more files fails by itself.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}
