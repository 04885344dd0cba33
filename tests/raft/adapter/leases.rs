//! Tests nodes with different lease lengths, as during a rolling configuration change.

use std::time::Duration;

use futures_util::future::join_all;
use roomraft::{
    adapter::{DistributedAdapter, Lease},
    model::{NewServer, ServerEpoch, ServerId},
};
use test_support::wait::until;

use super::three_nodes::place;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_sets_the_lease_length_for_all_servers() {
    let nodes = place(|options| {
        let seconds = match options.node.server_id.as_str() {
            "s0" => 10,
            "s1" => 20,
            _ => 30,
        };
        options.node.lease = Duration::from_secs(seconds);
    });
    nodes.connect().await;
    let mut servers = Vec::new();
    for (at, handle) in nodes.handles.iter().enumerate() {
        let server_id = ServerId::new(format!("games-{at}")).unwrap();
        let server = NewServer::new(server_id.clone(), "127.0.0.1".to_owned(), 4000);
        servers.push(ServerEpoch { server_id, epoch: handle.register_server(server).await.unwrap() });
    }
    for leaders_gone in 0..2 {
        if leaders_gone > 0 {
            let leader = nodes.leader().expect("it leads");
            nodes.handles[leader].disconnect().await.unwrap();
        }
        until("the leader's lease for everybody", async || {
            let leader = nodes.leader().ok_or("no leader")?;
            let running: Vec<_> =
                nodes.handles.iter().zip(&servers).filter(|(handle, _)| handle.is_connected()).collect();
            let granted: Vec<Option<Lease>> =
                join_all(running.iter().map(async |(handle, server)| handle.heartbeat(server).await.ok())).await;
            let wanted = nodes.handles[leader].lease();
            if granted.iter().all(|lease| *lease == Some(wanted)) { Ok(()) } else { Err(format!("{granted:?}")) }
        })
        .await;
    }
}
