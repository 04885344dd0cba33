//! A TCP balancer: one address for several servers.

use std::time::Duration;

use tokio::{
    io::{AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
    time::timeout,
};
use tokio_util::task::AbortOnDropHandle;

const CONNECT_MAX: Duration = Duration::from_secs(1);

/// A TCP load balancer that forwards connections until it is dropped.
pub struct Balancer {
    /// The address that players connect to.
    pub address: String,
    _accepting: AbortOnDropHandle<()>,
}

impl Balancer {
    /// Distributes connections round-robin, skipping servers that refuse them or do not answer.
    pub async fn start(servers: Vec<String>) -> Self {
        Self::with_header(servers, "").await
    }

    /// Begins each connection to a server with a line of the PROXY protocol.
    pub async fn with_header(servers: Vec<String>, header: &'static str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let accepting = tokio::spawn(async move {
            for number in 0.. {
                let (player, _) = listener.accept().await.expect("a connection");
                let (later, sooner) = servers.split_at(number % servers.len());
                tokio::spawn(pass_on(player, [sooner, later].concat(), header));
            }
        });
        Self { address, _accepting: AbortOnDropHandle::new(accepting) }
    }
}

async fn pass_on(mut player: TcpStream, servers: Vec<String>, header: &str) {
    for address in servers {
        if let Ok(Ok(mut server)) = timeout(CONNECT_MAX, TcpStream::connect(address)).await
            && server.write_all(header.as_bytes()).await.is_ok()
        {
            // Copy until the connection closes or fails.
            let _ = copy_bidirectional(&mut player, &mut server).await;
            return;
        }
    }
}
