//! Proxies between an adapter and Redis.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use test_support::redis::RedisServer;
use tokio::{
    io::{self, AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::{mpsc, oneshot, watch},
    time::{Instant, sleep_until},
};

/// Works like a DNS name: new connections go to the current target, and open connections are unaffected.
pub struct Address {
    pub port: u16,
    target: watch::Sender<u16>,
}

impl Address {
    pub async fn of(port: u16) -> Self {
        let (listener, (target, current)) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), watch::channel(port));
        let address = Self { port: listener.local_addr().unwrap().port(), target };
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let port = *current.borrow();
                tokio::spawn(async move {
                    io::copy_bidirectional(&mut client, &mut TcpStream::connect(("127.0.0.1", port)).await?).await
                });
            }
        });
        address
    }

    pub fn url(&self) -> String {
        format!("redis://127.0.0.1:{}", self.port)
    }

    pub fn pass_to(&self, port: u16) {
        self.target.send_replace(port);
    }
}

/// Returns the URL of a proxy that holds requests back once one has `word` as a JSON string, until the receiver is dropped.
pub async fn holding(word: &str, redis: &RedisServer) -> (String, mpsc::UnboundedReceiver<Held>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("redis://{}", listener.local_addr().unwrap());
    let (word, port, (report, reports)) = (format!("{word:?}"), redis.port, mpsc::unbounded_channel());
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(forward(client, port, word.clone(), report.clone()));
        }
    });
    (url, reports)
}

/// All that a client has sent, and the means to forward the rest.
type Held = (String, oneshot::Sender<()>);

async fn forward(client: TcpStream, port: u16, word: String, report: mpsc::UnboundedSender<Held>) -> io::Result<()> {
    let (mut requests, mut to_client) = client.into_split();
    let (mut replies, mut to_redis) = TcpStream::connect(("127.0.0.1", port)).await?.into_split();
    tokio::spawn(async move { io::copy(&mut replies, &mut to_client).await });
    let (mut sent, mut chunk) = (String::new(), vec![0; 1 << 16]);
    while let length @ 1.. = requests.read(&mut chunk).await? {
        sent += &String::from_utf8_lossy(&chunk[..length]);
        let (resume, resumed) = oneshot::channel();
        if sent.contains(&word) && report.send((sent.clone(), resume)).is_ok() && resumed.await.is_err() {
            break;
        }
        to_redis.write_all(&chunk[..length]).await?;
    }
    Ok(())
}

/// Returns the URL of a proxy whose connections together carry at most 64 KiB to Redis in each `period`.
pub async fn throttled(redis: &RedisServer, period: Duration) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("redis://{}", listener.local_addr().unwrap());
    let port = redis.port;
    let free_at = Arc::new(Mutex::new(Instant::now()));
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(throttle(client, port, period, Arc::clone(&free_at)));
        }
    });
    url
}

async fn throttle(client: TcpStream, port: u16, period: Duration, free_at: Arc<Mutex<Instant>>) -> io::Result<()> {
    let redis = TcpStream::connect(("127.0.0.1", port)).await?;
    client.set_nodelay(true).and(redis.set_nodelay(true))?;
    let (mut requests, mut to_client) = client.into_split();
    let (mut replies, mut to_redis) = redis.into_split();
    tokio::spawn(async move { io::copy(&mut replies, &mut to_client).await });
    let mut chunk = vec![0; 1 << 16];
    while let length @ 1.. = requests.read(&mut chunk).await? {
        let due = {
            let mut free_at = free_at.lock();
            *free_at = Instant::now().max(*free_at) + period * u32::try_from(length).unwrap() / (1 << 16);
            *free_at
        };
        sleep_until(due).await;
        to_redis.write_all(&chunk[..length]).await?;
    }
    Ok(())
}

/// What a [`counting`] proxy has passed on.
#[derive(Debug, Default)]
pub struct Traffic {
    /// The length of the longest chain of requests in which each was sent after the one before had reached Redis.
    pub round_trips: usize,
    pub commands: Vec<String>,
}

/// Returns the URL of a proxy that delays all requests, so that concurrent ones count as one round trip.
pub async fn counting(redis: &RedisServer) -> (String, Arc<Mutex<Traffic>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("redis://{}", listener.local_addr().unwrap());
    let (port, traffic) = (redis.port, Arc::default());
    let shared = Arc::clone(&traffic);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(delay(client, port, Arc::clone(&shared)));
        }
    });
    (url, traffic)
}

async fn delay(client: TcpStream, port: u16, traffic: Arc<Mutex<Traffic>>) -> io::Result<()> {
    let redis = TcpStream::connect(("127.0.0.1", port)).await?;
    client.set_nodelay(true).and(redis.set_nodelay(true))?;
    let ((mut requests, mut to_client), (mut replies, mut to_redis)) = (client.into_split(), redis.into_split());
    tokio::spawn(async move { io::copy(&mut replies, &mut to_client).await });
    let (queue, mut queued) = mpsc::unbounded_channel();
    let shared = Arc::clone(&traffic);
    tokio::spawn(async move {
        let mut chunk = vec![0; 1 << 16];
        while let Ok(length @ 1..) = requests.read(&mut chunk).await {
            let due = Instant::now() + Duration::from_millis(25);
            let _ = queue.send((due, shared.lock().round_trips + 1, chunk[..length].to_vec()));
        }
    });
    while let Some((due, round_trip, bytes)) = queued.recv().await {
        sleep_until(due).await;
        {
            let mut traffic = traffic.lock();
            traffic.round_trips = traffic.round_trips.max(round_trip);
            traffic.commands.extend(String::from_utf8_lossy(&bytes).split("\r\n*").map(str::to_owned));
        }
        to_redis.write_all(&bytes).await?;
    }
    Ok(())
}
