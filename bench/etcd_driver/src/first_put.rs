//! Measures the time from a leader kill until puts succeed again.

use std::{
    io::BufRead,
    time::{Duration, Instant},
};

use etcd_client::Client;
use tokio::{
    task::JoinSet,
    time::{interval, timeout},
};

use crate::Outcome;

/// Interval between overlapping puts. A put that was forwarded to the dead leader takes seconds to fail.
const EVERY: Duration = Duration::from_millis(10);
/// How long to wait for a successful put before giving up.
const PATIENCE: Duration = Duration::from_secs(30);

/// Prints `"connected"`, waits for a line on stdin, then prints each endpoint's recovery time in milliseconds.
pub async fn run(clients: Vec<Client>) -> Outcome<()> {
    println!("\"connected\"");
    std::io::stdin().lock().read_line(&mut String::new())?;
    let began = Instant::now();
    let mut endpoints = JoinSet::new();
    for client in clients {
        endpoints.spawn(async move {
            until_accepted(client).await;
            began.elapsed().as_secs_f64() * 1000.0
        });
    }
    let times = timeout(PATIENCE, endpoints.join_all()).await?;
    println!("{}", serde_json::json!(times));
    Ok(())
}

/// Sends puts until one succeeds.
async fn until_accepted(client: Client) {
    let (mut puts, mut turns) = (JoinSet::new(), interval(EVERY));
    loop {
        tokio::select! {
            Some(put) = puts.join_next() => {
                if matches!(put, Ok(true)) {
                    return;
                }
            }
            _ = turns.tick() => {
                let mut client = client.kv_client();
                puts.spawn(async move { client.put("first", "put", None).await.is_ok() });
            }
        }
    }
}
