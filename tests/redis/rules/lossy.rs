//! A Redis proxy that drops replies, so that a caller cannot know whether its script has run.

use std::net::Ipv4Addr;

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    task::JoinHandle,
};

/// On average, one in this many script replies is dropped.
const LOST_ONE_IN: u32 = 10;

/// A TCP proxy that randomly discards Redis script replies. It stops when dropped.
pub struct LossyProxy {
    pub url: String,
    listening: JoinHandle<()>,
}

impl Drop for LossyProxy {
    fn drop(&mut self) {
        self.listening.abort();
    }
}

impl LossyProxy {
    pub async fn to(redis_port: u16) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let url = format!("redis://{}", listener.local_addr().unwrap());
        let listening = tokio::spawn(async move {
            loop {
                let (client, _) = listener.accept().await.unwrap();
                tokio::spawn(pass_on(client, redis_port));
            }
        });
        Self { url, listening }
    }
}

/// Proxies one connection until either side closes it, or a reply is dropped.
async fn pass_on(client: TcpStream, redis_port: u16) {
    let Ok(redis) = TcpStream::connect((Ipv4Addr::LOCALHOST, redis_port)).await else { return };
    client.set_nodelay(true).unwrap();
    redis.set_nodelay(true).unwrap();
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_redis, mut to_redis) = redis.into_split();
    let mut runs_scripts = false;
    loop {
        let carried = tokio::select! {
            sent = read(&mut from_client) => {
                runs_scripts |= sent.windows(7).any(|word| word == b"EVALSHA");
                write(&mut to_redis, sent).await
            }
            replied = read(&mut from_redis) => {
                let lost = runs_scripts && rand::random_ratio(1, LOST_ONE_IN);
                !lost && write(&mut to_client, replied).await
            }
        };
        if !carried {
            return;
        }
    }
}

/// Reads the available bytes; empty if the peer has closed the connection. Cancel-safe.
async fn read(side: &mut OwnedReadHalf) -> Vec<u8> {
    let mut buffer = vec![0; 64 * 1024];
    let length = side.read(&mut buffer).await.unwrap_or(0);
    buffer.truncate(length);
    buffer
}

/// Writes all of `bytes`. Returns `false` if `bytes` is empty or the write fails.
async fn write(side: &mut OwnedWriteHalf, bytes: Vec<u8>) -> bool {
    !bytes.is_empty() && side.write_all(&bytes).await.is_ok()
}
