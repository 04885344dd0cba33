//! Connects to a host that has several addresses, of which some may never answer (RFC 8305).

use std::{collections::VecDeque, io, net::SocketAddr, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::{
    net::{TcpStream, lookup_host},
    time::sleep,
};

/// How long an attempt runs before the next one starts beside it.
const HEAD_START: Duration = Duration::from_millis(250);

/// Resolves `host:port` anew, and returns the first connection that opens.
pub(super) async fn connect(authority: &str) -> io::Result<TcpStream> {
    first_to_open(alternating(lookup_host(authority).await?.collect())).await
}

/// Lets IPv6 and IPv4 take turns, so that a network that drops one of them costs one wait.
fn alternating(mut addresses: VecDeque<SocketAddr>) -> Vec<SocketAddr> {
    let mut ordered: Vec<SocketAddr> = Vec::new();
    loop {
        let differs = |address: &SocketAddr| ordered.last().is_some_and(|last| last.is_ipv6() != address.is_ipv6());
        let Some(next) = addresses.remove(addresses.iter().position(differs).unwrap_or(0)) else { return ordered };
        ordered.push(next);
    }
}

/// Earlier attempts continue, since the network may only be slow. If all fail, returns the last error.
async fn first_to_open(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut waiting = addresses.into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut failure = io::Error::new(io::ErrorKind::NotFound, "the host name has no address");
    loop {
        attempts.extend(waiting.next().map(TcpStream::connect));
        tokio::select! {
            biased;
            outcome = attempts.next() => match outcome {
                Some(Ok(stream)) => return Ok(stream),
                Some(Err(error)) => failure = error,
                None => return Err(failure),
            },
            () = sleep(HEAD_START), if !waiting.as_slice().is_empty() => {}
        }
    }
}

// Only Linux is known to ignore connections to a listener whose queue is full.
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use tokio::{
        net::{TcpListener, TcpSocket},
        time::{Instant, timeout},
    };

    use super::*;

    /// A port that refuses connections.
    fn bound() -> (TcpSocket, SocketAddr) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = socket.local_addr().unwrap();
        (socket, address)
    }

    /// A port that takes one connection.
    fn listening() -> (TcpListener, SocketAddr) {
        let (socket, address) = bound();
        (socket.listen(0).unwrap(), address)
    }

    /// A port that does not answer until its listener has accepted a connection.
    async fn silent() -> (TcpListener, SocketAddr) {
        let (listener, address) = listening();
        TcpStream::connect(address).await.unwrap();
        (listener, address)
    }

    async fn winner(addresses: &[SocketAddr]) -> io::Result<SocketAddr> {
        timeout(Duration::from_secs(20), first_to_open(addresses.to_vec())).await.expect("an outcome")?.peer_addr()
    }

    #[tokio::test]
    async fn next_address_starts_after_the_head_start_of_a_silent_one() {
        let silent = silent().await;
        let refusing = bound();
        let working = listening();
        let started = Instant::now();
        assert_eq!(winner(&[silent.1, refusing.1, working.1]).await.unwrap(), working.1);
        assert!(started.elapsed() >= HEAD_START);
    }

    #[tokio::test]
    async fn slow_address_still_wins_after_later_ones_have_started() {
        let slow = silent().await;
        let refusing = bound();
        let silent = silent().await;
        let addresses = [slow.1, refusing.1, silent.1];
        // The first attempt is ignored, and the system repeats it after a second.
        let (winner, _) = tokio::join!(biased; winner(&addresses), slow.0.accept());
        assert_eq!(winner.unwrap(), slow.1);
    }

    #[tokio::test]
    async fn refusal_is_reported_if_no_address_is_left() {
        let first = bound();
        let second = bound();
        assert_eq!(winner(&[first.1, second.1]).await.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
    }

    #[test]
    fn families_take_turns_in_the_order_of_the_resolver() {
        let v6 = |port| SocketAddr::from(([0, 0, 0, 0, 0, 0, 0, 1], port));
        let v4 = |port| SocketAddr::from(([127, 0, 0, 1], port));
        assert_eq!(alternating([v6(1), v6(2), v6(3), v4(1), v4(2)].into()), [v6(1), v4(1), v6(2), v4(2), v6(3)]);
        assert_eq!(alternating([v4(1), v4(2), v6(1)].into()), [v4(1), v6(1), v4(2)]);
    }
}
