//! The acknowledgements of relay connections, in virtual time on a link without delay.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use quinn::{Connection, RecvStream, SendStream};
use tokio::time::{Instant, sleep};

use super::{
    Endpoint, LinkLimits,
    endpoint::relay_transports,
    own_certificate::COMMON_NAME,
    test_network::{Network, SECURITY, Socket, identity},
};

/// Returns both ends of a connection on which nothing is in flight.
async fn connect() -> [(Connection, Arc<Socket>); 2] {
    let network = Network::default();
    let [gateway, host] = [1, 2].map(|port| {
        let socket = network.socket(port);
        let transports = relay_transports(LinkLimits::default());
        (Endpoint::build(transports, Arc::<Socket>::clone(&socket), identity(port), &SECURITY).unwrap(), socket)
    });
    let dialling =
        gateway.0.inner.connect_with(gateway.0.certificates().client(), host.1.address, COMMON_NAME).unwrap();
    let accepted = host.0.inner.accept().await.unwrap().await.unwrap();
    sleep(Duration::from_millis(100)).await;
    [(dialling.await.unwrap(), gateway.1), (accepted, host.1)]
}

/// Sends one packet, and returns how long it took to arrive.
async fn send(from: &Connection, to: &Connection, streams: &mut Vec<(SendStream, RecvStream)>) -> Duration {
    let start = Instant::now();
    let mut stream = from.open_bi().await.unwrap();
    stream.0.write_all(b"frame").await.unwrap();
    // Closing a stream would send more packets.
    streams.extend([stream, to.accept_bi().await.unwrap()]);
    start.elapsed()
}

#[tokio::test(start_paused = true)]
async fn last_packet_of_a_burst_is_soon_repeated_if_it_is_lost() {
    for (sender, before) in (0..2).flat_map(|sender| [0, 1, 6, 9].map(|before| (sender, before))) {
        let ends = connect().await;
        let mut streams = Vec::new();
        let (from, socket) = &ends[sender];
        let (to, _) = &ends[1 - sender];
        for _ in 0..before {
            send(from, to, &mut streams).await;
        }
        socket.loses_next.store(true, Ordering::Relaxed);
        let stall = send(from, to, &mut streams).await;
        let limit_ms = if from.side().is_server() { 5 } else { 14 };
        assert!((1..=limit_ms).contains(&stall.as_millis()), "{stall:?} from end {sender} after {before} packets");
    }
}

#[tokio::test(start_paused = true)]
async fn inputs_are_acknowledged_together() {
    let [(gateway, _), (host, _)] = connect().await;
    let mut streams = Vec::new();
    let before = host.stats().udp_tx.datagrams;
    for _ in 0..7 {
        send(&gateway, &host, &mut streams).await;
    }
    sleep(Duration::from_millis(50)).await;
    // quinn skips a random one of its first 64 packet numbers, and that gap is reported at once.
    let acknowledgements = host.stats().udp_tx.datagrams - before;
    assert!((1..=2).contains(&acknowledgements), "{acknowledgements}");
}

#[tokio::test(start_paused = true)]
async fn patch_is_acknowledged_without_a_timer() {
    let [(gateway, _), (host, _)] = connect().await;
    let mut streams = Vec::new();
    let before = gateway.stats().udp_tx.datagrams;
    let took = send(&host, &gateway, &mut streams).await;
    assert_eq!((took, gateway.stats().udp_tx.datagrams - before), (Duration::ZERO, 1));
}
