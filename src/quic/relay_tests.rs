//! The streams of connections and the acknowledgements of relay connections, in virtual time on a link without delay.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures_util::FutureExt;
use quinn::{Connection, RecvStream, SendStream};
use tokio::time::{Instant, sleep};

use super::{
    Endpoint, LinkLimits,
    certificates::Transports,
    endpoint::{relay_transports, transports},
    own_certificate::COMMON_NAME,
    test_network::{Network, SECURITY, Socket, identity},
};

struct End {
    connection: Connection,
    socket: Arc<Socket>,
    stream: (SendStream, RecvStream),
}

/// Returns the dialling and the accepting end of a connection with one stream, on which nothing is in flight.
async fn connect(transports: fn(LinkLimits) -> Transports) -> [End; 2] {
    let network = Network::default();
    let [gateway, host] = [1, 2].map(|port| {
        let socket = network.socket(port);
        let transports = transports(LinkLimits::default());
        let runtime = Arc::new(quinn::TokioRuntime);
        let endpoint = Endpoint::build(transports, runtime, Arc::<Socket>::clone(&socket), identity(port), &SECURITY);
        (endpoint.unwrap(), socket)
    });
    let dialling =
        gateway.0.inner.connect_with(gateway.0.certificates().client(), host.1.address, COMMON_NAME).unwrap();
    let accepted = host.0.inner.accept().await.unwrap().await.unwrap();
    let dialled = dialling.await.unwrap();
    let mut outgoing = dialled.open_bi().await.unwrap();
    outgoing.0.write_all(&[0]).await.unwrap();
    let mut incoming = accepted.accept_bi().await.unwrap();
    incoming.1.read_exact(&mut [0]).await.unwrap();
    sleep(Duration::from_millis(100)).await;
    [
        End { connection: dialled, socket: gateway.1, stream: outgoing },
        End { connection: accepted, socket: host.1, stream: incoming },
    ]
}

/// Sends one packet, and returns how long it took to arrive.
async fn send(from: &mut End, to: &mut End) -> Duration {
    let start = Instant::now();
    from.stream.0.write_all(b"frame").await.unwrap();
    to.stream.1.read_exact(&mut [0; 5]).await.unwrap();
    start.elapsed()
}

#[tokio::test(start_paused = true)]
async fn only_the_dialling_side_may_open_streams() {
    for transports in [transports, relay_transports] {
        let ends = connect(transports).await;
        assert_eq!(ends.each_ref().map(|end| end.connection.open_bi().now_or_never().is_some()), [true, false]);
    }
}

#[tokio::test(start_paused = true)]
async fn last_packet_of_a_burst_is_soon_repeated_if_it_is_lost() {
    for (sender, before) in (0..2).flat_map(|sender| [0, 1, 6, 9].map(|before| (sender, before))) {
        let mut ends = connect(relay_transports).await;
        ends.rotate_left(sender);
        let [from, to] = &mut ends;
        for _ in 0..before {
            send(from, to).await;
        }
        from.socket.loses_next.store(true, Ordering::Relaxed);
        let stall = send(from, to).await;
        let limit_ms = if from.connection.side().is_server() { 5 } else { 14 };
        assert!((1..=limit_ms).contains(&stall.as_millis()), "{stall:?} from end {sender} after {before} packets");
    }
}

#[tokio::test(start_paused = true)]
async fn inputs_are_acknowledged_together() {
    let [mut gateway, mut host] = connect(relay_transports).await;
    let before = host.connection.stats().udp_tx.datagrams;
    for _ in 0..7 {
        send(&mut gateway, &mut host).await;
    }
    sleep(Duration::from_millis(50)).await;
    // quinn skips a random one of its first 64 packet numbers, and that gap is reported at once.
    let acknowledgements = host.connection.stats().udp_tx.datagrams - before;
    assert!((1..=2).contains(&acknowledgements), "{acknowledgements}");
}

#[tokio::test(start_paused = true)]
async fn patch_is_acknowledged_without_a_timer() {
    let [mut gateway, mut host] = connect(relay_transports).await;
    let before = gateway.connection.stats().udp_tx.datagrams;
    let took = send(&mut host, &mut gateway).await;
    assert_eq!((took, gateway.connection.stats().udp_tx.datagrams - before), (Duration::ZERO, 1));
}
