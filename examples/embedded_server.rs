//! A server with its own configuration and lifecycle that operators treat like `roomraft node`.
//!
//! It reads the file of the manual's page on three machines:
//! `cargo run --example embedded_server -- node.toml`

use std::{error::Error, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use roomraft::{prelude::*, relay::RelayOptions, server::OpsOptions};
use tokio::signal;

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Config {
    server_id: ServerId,
    gateway: SocketAddr,
    secret_file: PathBuf,
    #[serde(default)]
    peers: Vec<String>,
    redis_url: Option<String>,
}

fn adapter(config: Config, security: ClusterSecurity) -> Result<Arc<dyn DistributedAdapter>, Box<dyn Error>> {
    if let Some(url) = config.redis_url {
        let mut redis = RedisOptions::new([url]);
        // Suits matches. If Redis loses data in a longer outage, running rooms may be kept only as files. For lasting
        // rooms, keep the default of 30 s and give Redis an append-only file.
        redis.server_ttl = Duration::from_secs(2);
        return Ok(Arc::new(RedisAdapter::with_data_dir(redis, "data")?));
    }
    let mut raft = RaftConfig::new(config.server_id, "data".into(), security);
    raft.listen = (config.gateway.ip(), 7400).into();
    raft.peers = config.peers;
    Ok(Arc::new(RaftAdapter::new(RaftOptions::new(raft))))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let file = std::env::args().nth(1).ok_or("usage: embedded_server FILE")?;
    let config: Config = toml::from_str(&std::fs::read_to_string(file)?)?;
    let security = ClusterSecurity::Secret(ClusterSecret::read(&config.secret_file)?);
    #[cfg(unix)]
    let mut terminate = signal::unix::signal(signal::unix::SignalKind::terminate())?;
    #[cfg(windows)]
    let mut terminate = signal::windows::ctrl_close()?;

    let server = Server::builder()
        .bind_address(config.gateway.ip())
        .port(config.gateway.port())
        // Without a public address, players whose room is on another server are relayed.
        .distributed(ManagerOptions::new(config.server_id.as_str(), "", config.gateway.port())?)
        .relay(RelayOptions::new((config.gateway.ip(), 7401).into(), security.clone()))
        .adapter(adapter(config, security)?)
        .ops(OpsOptions::new("127.0.0.1:9400".parse()?))
        .wait_for_cluster(true)
        .build()
        .await?;
    server.define("world", RoomConfig { auto_dispose: false, ..RoomConfig::default() }, RelayRoom::default)?;
    server.manager().detect_aborts();

    let ended = tokio::select! {
        ended = async { server.start().await?; server.ended().await } => ended,
        _ = terminate.recv() => Ok(()),
        _ = signal::ctrl_c() => Ok(()),
    };
    // The data directory must be closed after an error too.
    let stopped = server.stop(true).await;
    let disconnected = server.manager().adapter().disconnect().await;
    ended.and(stopped)?;
    Ok(disconnected?)
}
