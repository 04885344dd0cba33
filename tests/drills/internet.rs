//! The network between players and gateways: TCP proxies that add a round trip, and can be interrupted.

use std::{io, net::SocketAddr, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::{mpsc, watch},
    time::{Instant, sleep, sleep_until},
};

use crate::links::listen;

/// Those of TCP and TLS.
const HANDSHAKE_ROUND_TRIPS: u32 = 2;
/// A quarter of the players' grace.
const INTERRUPTION: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct Internet {
    round_trip: Duration,
    /// The end of the last interruption.
    back_at: watch::Sender<Instant>,
}

impl Internet {
    pub fn new(round_trip: Duration) -> Self {
        Self { round_trip, back_at: watch::Sender::new(Instant::now()) }
    }

    /// Returns the address of a new proxy, which ends with the runtime. It calls `gateway` for each connection.
    pub fn proxy(&self, gateway: impl Fn() -> String + Send + 'static) -> SocketAddr {
        let (internet, (listener, address)) = (self.clone(), listen());
        tokio::spawn(async move {
            while let Ok((player, _)) = listener.accept().await {
                tokio::spawn(internet.clone().connect(player, gateway()));
            }
        });
        address
    }

    /// Drops about half of the connections, and holds new ones for [`INTERRUPTION`].
    pub fn interrupt(&self) {
        self.back_at.send_replace(Instant::now() + INTERRUPTION);
    }

    async fn connect(self, mut near: TcpStream, gateway: String) -> io::Result<()> {
        let mut interruptions = self.back_at.subscribe();
        let back_at = *interruptions.borrow();
        sleep_until(back_at).await;
        sleep(self.round_trip * HANDSHAKE_ROUND_TRIPS).await;
        let mut far = TcpStream::connect(gateway).await?;
        near.set_nodelay(true).and(far.set_nodelay(true))?;
        let ((from_near, to_near), (from_far, to_far)) = (near.split(), far.split());
        tokio::select! {
            _ = async { tokio::join!(self.forward(from_near, to_far), self.forward(from_far, to_near)) } => {}
            _ = interruptions.changed(), if rand::random::<bool>() => {}
        }
        Ok(())
    }

    async fn forward(&self, mut from: ReadHalf<'_>, mut to: WriteHalf<'_>) -> io::Result<()> {
        let (sender, mut under_way) = mpsc::unbounded_channel();
        let reading = async move {
            let mut buffer = vec![0; 1 << 14];
            while let Ok(length @ 1..) = from.read(&mut buffer).await {
                sender.send((Instant::now() + self.round_trip / 2, buffer[..length].to_vec())).unwrap();
            }
            Ok(())
        };
        let writing = async {
            while let Some((arrival, bytes)) = under_way.recv().await {
                sleep_until(arrival).await;
                to.write_all(&bytes).await?;
            }
            to.shutdown().await
        };
        tokio::try_join!(reading, writing).map(drop)
    }
}
