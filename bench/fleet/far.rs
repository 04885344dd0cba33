//! Three servers with high latency between the Raft nodes, or between the servers and Redis.

use std::time::Duration;

use test_support::{process::Cluster, redis::RedisServer};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::mpsc,
    time::{Instant, sleep_until},
};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    Rows,
    players::{ARENA, Crowd},
    processes::on_redis,
};

/// Joins per second.
const RATE: usize = 3;

pub async fn run(backend: &str, round_trip: Duration, seconds: usize) -> Rows {
    if backend == "raft" {
        let (mut cluster, _network) = Cluster::far_apart(3, round_trip, &ARENA).await;
        cluster.start().await;
        let leader = cluster.leader().await;
        return play(&mut cluster, leader, seconds).await;
    }
    let redis = RedisServer::start(&[]);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("redis://{}", listener.local_addr().expect("its address"));
    let _proxy = AbortOnDropHandle::new(tokio::spawn(proxy(listener, redis.port, round_trip / 2)));
    play(&mut Cluster::started(3, &on_redis(&url)).await, 0, seconds).await
}

async fn play(cluster: &mut Cluster, victim: usize, seconds: usize) -> Rows {
    let mut crowd = Crowd::join(cluster, RATE, seconds, false).await;
    let mut rows = vec![("median join", crowd.median_ms, "ms"), ("refused joins", crowd.refused, "in all runs")];
    rows.extend(crowd.survive(cluster, victim).await);
    rows
}

async fn proxy(listener: TcpListener, port: u16, delay: Duration) {
    while let Ok((client, _)) = listener.accept().await {
        let redis = TcpStream::connect(("127.0.0.1", port)).await.expect("Redis listens");
        let [(from_client, to_client), (from_redis, to_redis)] = [client, redis].map(|stream| {
            stream.set_nodelay(true).expect("an open socket");
            stream.into_split()
        });
        tokio::spawn(forward(from_client, to_redis, delay));
        tokio::spawn(forward(from_redis, to_client, delay));
    }
}

async fn forward(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) {
    let (sender, mut chunks) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let mut buffer = vec![0; 64 * 1024];
        while let Ok(length @ 1..) = from.read(&mut buffer).await
            && sender.send((Instant::now() + delay, buffer[..length].to_vec())).is_ok()
        {}
    });
    while let Some((due, chunk)) = chunks.recv().await {
        sleep_until(due).await;
        if to.write_all(&chunk).await.is_err() {
            return;
        }
    }
}
