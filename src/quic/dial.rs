//! Connects to another node and exchanges hellos with it.

use std::{net::SocketAddr, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use quinn::Connection;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::{
    Endpoint, Hello, QuicError, Refusal,
    frame::{read_frame, write_message},
    hello::{HANDSHAKE_MAX, HELLO_BYTES_MAX},
    name::Name,
    own_certificate::COMMON_NAME,
    tls::peer_names,
};
use crate::codec;

/// Delay before starting a parallel attempt to the same address. QUIC's retransmissions back off, so a single attempt
/// would be slow to reach a restarted node, or a distant one after packet loss.
const NEXT_ATTEMPT_AFTER: Duration = Duration::from_millis(400);

pub(super) const FIREWALL_ADVICE: &str = "check that the node runs, and that no firewall blocks this UDP port";

impl Endpoint {
    /// Dials a node and exchanges hellos with it.
    ///
    /// # Errors
    /// [`QuicError`] if the node is unreachable, or either node rejects the other.
    pub(super) async fn dial(&self, address: &str, name: &Name) -> Result<(Connection, Hello), QuicError> {
        let local = self.local_addr().map_err(|error| unreachable(address, &error))?;
        let mut dial = Dial { endpoint: self, address, name, local, tried: Vec::new(), failed: Vec::new() };
        dial.run().await
    }

    async fn handshake(&self, address: &str, target: SocketAddr) -> Result<Connection, QuicError> {
        self.dial_limit.note_attempt(target);
        let connecting = self.inner.connect_with(self.certificates().client(), target, COMMON_NAME);
        let connecting = connecting.map_err(|error| unreachable(address, &error))?;
        connecting.await.map_err(|error| match error {
            // Report QUIC's idle timeout as a missed deadline, since it fires before the dial's own timeout.
            quinn::ConnectionError::TimedOut => QuicError::Deadline { address: address.to_owned() },
            error => connection_error(address, &error),
        })
    }

    async fn greet(&self, address: &str, connection: Connection) -> Result<(Connection, Hello), QuicError> {
        let answer = self.exchange(&connection).await.map_err(|error| refine(address, &connection, error))?;
        let hello = answer.map_err(|refusal| refused(address, refusal))?;
        let checked = self.identity().check(&hello, &peer_names(&connection));
        checked.map_err(|refusal| refused(address, refusal))?;
        Ok((connection, hello))
    }

    async fn exchange(&self, connection: &Connection) -> Result<Result<Hello, Refusal>, QuicError> {
        let (mut send, mut receive) = connection.open_bi().await.map_err(|error| QuicError::malformed(&error))?;
        write_message(&mut send, &self.identity().hello()).await?;
        let answer = read_frame(&mut receive, HELLO_BYTES_MAX).await?;
        let answer = answer.ok_or_else(|| QuicError::Malformed("no hello came back".to_owned()))?;
        codec::decode(&answer).map_err(|error| QuicError::malformed(&error))
    }
}

/// A dial in progress. Tries a host's addresses in turn, with overlapping attempts (as in RFC 8305). The first attempt
/// that receives a [`Hello`] wins.
struct Dial<'a> {
    endpoint: &'a Endpoint,
    address: &'a str,
    name: &'a Name,
    local: SocketAddr,
    /// The target of each attempt so far.
    tried: Vec<SocketAddr>,
    /// Addresses that failed and are not retried.
    failed: Vec<(SocketAddr, QuicError)>,
}

impl Dial<'_> {
    async fn run(&mut self) -> Result<(Connection, Hello), QuicError> {
        let endpoint = self.endpoint;
        let address = self.address;
        let mut handshakes = FuturesUnordered::new();
        let mut greetings = FuturesUnordered::new();
        let began = Instant::now();
        let mut first_handshake = None;
        let mut next_attempt = began;
        loop {
            // Restart the timeout when the first QUIC handshake completes. After an outage, the handshake often takes
            // almost the whole timeout, which would leave no time to exchange hellos.
            let deadline = first_handshake.unwrap_or(began) + HANDSHAKE_MAX;
            let (target, error) = tokio::select! {
                biased;
                Some((target, greeted)) = greetings.next() => match greeted {
                    Ok(link) => return Ok(link),
                    Err(error) => (target, error),
                },
                Some((target, connected)) = handshakes.next() => match connected {
                    Ok(connection) => {
                        first_handshake.get_or_insert_with(Instant::now);
                        greetings.push(async move { (target, endpoint.greet(address, connection).await) });
                        continue;
                    }
                    Err(error) => (target, error),
                },
                () = sleep_until(deadline) => return Err(self.error()),
                () = sleep_until(next_attempt) => {
                    let (target, pause) = timeout_at(deadline, self.next_target()).await.map_err(|_| self.error())??;
                    self.tried.push(target);
                    handshakes.push(async move { (target, endpoint.handshake(address, target).await) });
                    next_attempt = Instant::now() + pause;
                    continue;
                }
            };
            // An address that only timed out may be retried.
            if !matches!(error, QuicError::Deadline { .. }) {
                self.failed.push((target, error));
                next_attempt = Instant::now();
            }
        }
    }

    /// Returns the least-tried address, and the delay until the next attempt.
    async fn next_target(&self) -> Result<(SocketAddr, Duration), QuicError> {
        let found = self.name.addresses(self.address, self.local).await;
        let mut targets = found.map_err(|error| unreachable(self.address, &error))?;
        targets.retain(|target| self.failed.iter().all(|(failed, _)| failed != target));
        let attempts = |target: &&SocketAddr| self.tried.iter().filter(|tried| tried == target).count();
        let target = targets.iter().min_by_key(attempts).ok_or_else(|| self.error())?;
        Ok((*target, NEXT_ATTEMPT_AFTER / u32::try_from(targets.len()).unwrap_or(u32::MAX)))
    }

    fn error(&self) -> QuicError {
        match self.failed.first() {
            Some((_, error)) => error.clone(),
            None => unreachable(self.address, &explain_timeout(self.local, &self.tried)),
        }
    }
}

/// Infers the cause of a timeout from the addresses, because quinn does not report send errors.
fn explain_timeout(local: SocketAddr, tried: &[SocketAddr]) -> String {
    if tried.is_empty() {
        return "the DNS lookup timed out".to_owned();
    }
    let advice = if local.ip().is_loopback() && !tried.iter().any(|target| target.ip().is_loopback()) {
        format!("this node listens on {local}, from where no other machine can be reached")
    } else {
        FIREWALL_ADVICE.to_owned()
    };
    let mut targets: Vec<_> = tried.iter().map(ToString::to_string).collect();
    targets.sort_unstable();
    targets.dedup();
    format!("no response from {}: {advice}", targets.join(", "))
}

fn unreachable(address: &str, reason: &(impl ToString + ?Sized)) -> QuicError {
    QuicError::Unreachable { address: address.to_owned(), reason: reason.to_string() }
}

fn refused(address: &str, refusal: Refusal) -> QuicError {
    QuicError::Refused { address: address.to_owned(), refusal }
}

/// Converts a quinn error, and reports TLS alerts as certificate errors. TLS alerts arrive as transport errors with
/// codes in the crypto range (RFC 9001, section 4.8).
fn connection_error(address: &str, error: &quinn::ConnectionError) -> QuicError {
    let crypto = |code: quinn::TransportErrorCode| (0x100..0x200).contains(&u64::from(code));
    let certificate = match error {
        quinn::ConnectionError::TransportError(inner) => crypto(inner.code),
        quinn::ConnectionError::ConnectionClosed(close) => crypto(close.error_code),
        _ => false,
    };
    let address = address.to_owned();
    let reason = error.to_string();
    if certificate { QuicError::Certificate { address, reason } } else { QuicError::Unreachable { address, reason } }
}

/// Replaces `error` with the connection's close reason, if there is one. This reveals a rejected client certificate,
/// which a TLS 1.3 server reports only after the client has finished its handshake.
fn refine(address: &str, connection: &Connection, error: QuicError) -> QuicError {
    match connection.close_reason() {
        Some(reason) => connection_error(address, &reason),
        None => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_error_includes_the_addresses_and_the_likely_cause() {
        let [near, far] = ["127.0.0.1:1", "192.0.2.1:1"].map(|text| text.parse().unwrap());
        assert!(explain_timeout(near, &[]).contains("DNS"));
        assert!(explain_timeout(near, &[far]).contains("listens on 127.0.0.1:1"));
        assert!(explain_timeout(near, &[far, near, far]).contains("from 127.0.0.1:1, 192.0.2.1:1: check"));
    }
}
