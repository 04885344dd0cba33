//! Simulated latency for `dev`: a TCP proxy in front of the gateway that delays data without reordering it.

use std::{io, net::SocketAddr, time::Duration};

use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::{Instant, sleep_until},
};

use super::config::Dev;
use crate::{
    gateway::GatewayError,
    util::{open_files::pause_after, task::spawn},
};

/// Size of the read buffer.
const PIECE_BYTES_MAX: usize = 16 * 1024;
/// Maximum chunks queued per direction before backpressure applies.
const PIECES_MAX: usize = 1024;

/// A TCP proxy between players and the gateway that adds simulated latency.
pub(super) struct DelayingProxy {
    listener: TcpListener,
    pub(super) address: SocketAddr,
    dev: Dev,
}

impl DelayingProxy {
    /// Binds the proxy. Returns `None` if no latency or jitter is configured.
    pub(super) async fn bind(address: SocketAddr, dev: Option<Dev>) -> Result<Option<Self>, GatewayError> {
        let Some(dev) = dev.filter(|dev| !(dev.latency + dev.jitter).is_zero()) else { return Ok(None) };
        let bound = TcpListener::bind(address).await.and_then(|listener| Ok((listener.local_addr()?, listener)));
        let (address, listener) = bound.map_err(|source| GatewayError::Bind { address, source })?;
        Ok(Some(Self { listener, address, dev }))
    }

    pub(super) async fn serve(self, gateway: SocketAddr) {
        loop {
            match self.listener.accept().await {
                // Errors need no handling: they close the player's connection.
                Ok((player, _)) => _ = spawn(connect(player, gateway, self.dev)),
                Err(error) => pause_after(&error, "the gateway").await,
            }
        }
    }
}

async fn connect(player: TcpStream, gateway: SocketAddr, dev: Dev) -> io::Result<()> {
    let gateway = TcpStream::connect(gateway).await?;
    player.set_nodelay(true)?;
    gateway.set_nodelay(true)?;
    // Dropping a write half shuts down only that direction of the connection.
    let (from_player, to_player) = player.into_split();
    let (from_gateway, to_gateway) = gateway.into_split();
    tokio::join!(carry(from_player, to_gateway, dev), carry(from_gateway, to_player, dev));
    Ok(())
}

/// Copies data from `from` to `to` with the simulated delay, until EOF. The EOF is delayed too.
async fn carry(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, dev: Dev) {
    let (sender, mut pieces) = mpsc::channel(PIECES_MAX);
    let read = async move {
        let mut buffer = vec![0; PIECE_BYTES_MAX];
        loop {
            let length = from.read(&mut buffer).await.unwrap_or(0);
            let piece = (Instant::now() + one_way(dev), buffer[..length].to_vec());
            if sender.send(piece).await.is_err() || length == 0 {
                return;
            }
        }
    };
    let write = async move {
        while let Some((due, bytes)) = pieces.recv().await {
            sleep_until(due).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(read, write);
}

fn one_way(dev: Dev) -> Duration {
    (dev.latency + dev.jitter.mul_f64(rand::random())) / 2
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use tokio::{io::duplex, time::sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn proxy_adds_one_way_delay_and_preserves_order() {
        let (mut player, from) = duplex(1024);
        let (to, mut gateway) = duplex(1024);
        let dev = Dev { latency: Duration::from_millis(200), jitter: Duration::from_millis(100) };
        let began = Instant::now();
        let send = async move {
            for number in 0..=u8::MAX {
                player.write_u8(number).await.unwrap();
                sleep(Duration::from_millis(10)).await;
            }
        };
        let receive = async {
            let mut delays_ms = BTreeSet::new();
            for number in 0..=u8::MAX {
                assert_eq!(gateway.read_u8().await.unwrap(), number);
                delays_ms.insert(began.elapsed().as_millis() - 10 * u128::from(number));
            }
            assert!(gateway.read_u8().await.is_err(), "the end arrives too");
            delays_ms
        };
        let ((), (), delays_ms) = tokio::join!(send, carry(from, to, dev), receive);
        assert!(delays_ms.len() > 10 && delays_ms.iter().all(|ms| (100..=151).contains(ms)), "{delays_ms:?}");
    }
}
