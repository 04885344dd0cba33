//! Counts what quinn sends to silent addresses, and checks that other nodes do not notice the limit.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

use super::{
    Endpoint, Peer,
    test_network::{Echo, Network, SECURITY, Socket, identity},
};

const SECOND: Duration = Duration::from_secs(1);

fn node(network: &Network, port: u16) -> Endpoint {
    let endpoint = Endpoint::on(network.socket(port), identity(port), &SECURITY).unwrap();
    endpoint.serve(Arc::new(Echo));
    endpoint
}

fn peer(from: &Endpoint, port: u16) -> Peer {
    Peer::new(from.clone(), format!("127.0.0.1:{port}"))
}

/// Dials until the peer answers a request, and returns how long that took.
async fn reach(peer: Peer) -> Duration {
    let began = Instant::now();
    while peer.request("word", 10 * SECOND).await.is_err() {
        sleep(Duration::from_millis(10)).await;
    }
    began.elapsed()
}

/// Starts a node on port 1, which has dialled `count` silent ports from 100 on for `time`, and goes on.
async fn dialling(count: u16, time: Duration) -> (Network, Endpoint, Vec<Arc<Socket>>) {
    let network = Network::default();
    let endpoint = node(&network, 1);
    let silent: Vec<_> = (100..100 + count).map(|port| network.socket(port)).collect();
    for socket in &silent {
        tokio::spawn(reach(peer(&endpoint, socket.address.port())));
    }
    sleep(time).await;
    (network, endpoint, silent)
}

#[tokio::test(start_paused = true)]
async fn silent_addresses_share_twenty_packets_a_second() {
    for count in [1, 2, 5, 20] {
        let (_, _, silent) = dialling(count, 6 * SECOND).await;
        let repeated: Vec<_> = silent.iter().map(|socket| socket.unread_packets() - 1).collect();
        assert!(repeated.iter().sum::<usize>() <= 6 * 20, "{repeated:?}");
        assert!(repeated.iter().all(|packets| *packets >= 4), "{repeated:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_of_very_many_addresses_is_still_dialled() {
    let (_, _, silent) = dialling(120, 5 * SECOND).await;
    assert!(silent.iter().all(|socket| socket.unread_packets() == 2));
}

#[tokio::test(start_paused = true)]
async fn live_node_is_reached_at_once_beside_silent_ones() {
    let (network, endpoint, _) = dialling(20, SECOND).await;
    let _live = node(&network, 2);
    for _ in 0..3 {
        assert_eq!(reach(peer(&endpoint, 2)).await, Duration::ZERO);
    }
}

#[tokio::test(start_paused = true)]
async fn second_peer_at_one_address_waits_for_one_retransmission_at_most() {
    let (network, endpoint, _) = dialling(20, SECOND).await;
    let _live = node(&network, 2);
    let (first, second) = tokio::join!(reach(peer(&endpoint, 2)), reach(peer(&endpoint, 2)));
    assert!(first + second < Duration::from_millis(100), "{first:?} and {second:?}");
}

#[tokio::test(start_paused = true)]
async fn silent_node_that_dials_in_is_answered_and_reached_at_once() {
    let (network, endpoint, _) = dialling(20, SECOND / 2).await;
    let returned = node(&network, 100);
    assert_eq!(reach(peer(&returned, 1)).await, Duration::ZERO);
    assert_eq!(reach(peer(&endpoint, 100)).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn silent_node_that_only_listens_is_reached_in_its_turn() {
    for (count, limit_ms) in [(2, 300), (20, 1100)] {
        let (network, endpoint, _) = dialling(count, SECOND / 2).await;
        let _returned = node(&network, 100);
        let took = reach(peer(&endpoint, 100)).await;
        assert!(took.as_millis() <= limit_ms, "{took:?} among {count}");
    }
}

#[tokio::test(start_paused = true)]
async fn retry_is_followed_at_once() {
    let (network, endpoint, _) = dialling(20, SECOND).await;
    let busy = Endpoint::on(network.socket(2), identity(2), &SECURITY).unwrap();
    let took = tokio::spawn(reach(peer(&endpoint, 2)));
    busy.inner.accept().await.unwrap().retry().unwrap();
    busy.serve(Arc::new(Echo));
    assert_eq!(took.await.unwrap(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn established_connection_goes_on_while_a_dial_to_its_address_is_unanswered() {
    let (network, endpoint, _) = dialling(20, SECOND).await;
    let live = node(&network, 2);
    let connected = peer(&endpoint, 2);
    reach(connected.clone()).await;
    endpoint.dial_limit.note_attempt(live.local_addr().unwrap());
    for _ in 0..3 {
        assert_eq!(reach(connected.clone()).await, Duration::ZERO);
    }
}

#[cfg(feature = "gateway")]
#[tokio::test]
async fn limit_holds_on_a_real_socket_after_a_rebind() {
    let endpoint = Endpoint::bind("127.0.0.1:0".parse().unwrap(), identity(1), &SECURITY).unwrap();
    // Dual stack, if this machine has IPv6.
    endpoint.rebind("[::]:0".parse().unwrap()).or_else(|_| endpoint.rebind("0.0.0.0:0".parse().unwrap())).unwrap();
    let silent = [(); 10].map(|()| std::net::UdpSocket::bind("127.0.0.1:0").unwrap());
    let peers = silent.each_ref().map(|socket| peer(&endpoint, socket.local_addr().unwrap().port()));
    let began = Instant::now();
    futures_util::future::join_all(peers.iter().map(Peer::hello)).await;
    let mut packets = 0;
    for socket in &silent {
        socket.set_nonblocking(true).unwrap();
        while socket.recv(&mut [0; 2000]).is_ok() {
            packets += 1;
        }
    }
    assert!((10..=10 + began.elapsed().as_millis() / 50).contains(&packets), "{packets}");
}
