//! Measures round-trip times by sending a few heartbeats to all servers concurrently, on separate connections.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::{ClientConfig, address::without_query, net::socket::Socket};
use crate::{model::RoundTrips, protocol::Packet, util::task::join_all};

/// The number of heartbeats per server. With three, one outlier does not affect the median.
const SAMPLES: usize = 3;

/// Measures the round-trip time to each URL. Omits servers that do not respond within `limit`.
pub(crate) async fn round_trips(urls: Vec<String>, config: &ClientConfig, limit: Duration) -> RoundTrips {
    let measured = urls.into_iter().map(|url| async move {
        let mut samples = Vec::new();
        let end = timeout(limit, sample(&url, config, &mut samples)).await;
        let url = without_query(&url).to_owned();
        if let Ok(Err(problem)) = end {
            tracing::debug!(url, problem, "a round trip was not measured");
        }
        RoundTrips::median(samples).map(|time| (url, time))
    });
    join_all(measured).await.into_iter().flatten().collect()
}

/// Connects to `url` and appends the round-trip time of each heartbeat to `samples`. Samples taken before an error are
/// kept.
async fn sample(url: &str, config: &ClientConfig, samples: &mut Vec<Duration>) -> Result<(), String> {
    let mut socket = Socket::connect(url, config, &[]).await?;
    for _ in 0..SAMPLES {
        let sent = Instant::now();
        socket.send(Packet::Heartbeat.encode()).await?;
        while !matches!(socket.next().await?, Packet::Heartbeat) {}
        samples.push(sent.elapsed());
    }
    Ok(())
}
