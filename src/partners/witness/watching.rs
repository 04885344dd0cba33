//! The witness's side of watching one server.

use std::{
    io::{self, ErrorKind},
    pin::pin,
    time::Duration,
};

use futures_util::{FutureExt, Stream, StreamExt, stream::unfold};
use metrics::counter;
use quinn::{RecvStream, SendStream};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{info, warn};

use super::{
    connection::{ConnectionEnd, WatchConnection},
    liveness_check::{Evidence, LivenessCheck, Verdict},
    messages::{ACCEPTED, CONNECT_MAX, FromWitness, Nonce, OTHER_PROCESS, SAME_PROCESS, ToWitness, WatchRequest},
    tcp::Socket,
};
use crate::{
    adapter::{DeathReport, REPORT_LIFETIME},
    model::ServerEpoch,
    partners::{Partners, stream},
    quic::{Hello, QuicError},
};

/// Maximum number of attempts to probe a port. Retries are needed because an exiting process closes its sockets one by
/// one, so its port may still accept a connection and then close it.
const PROBES_MAX: usize = 4;

impl Partners {
    /// Watches the server that has opened this stream, until either side ends the watch.
    pub(in crate::partners) async fn witness(
        &self,
        from: &Hello,
        send: &mut SendStream,
        receive: &mut RecvStream,
    ) -> Result<(), QuicError> {
        let WatchRequest { server, address, nonce, mut round_trip_us } = stream::expect(receive).await?;
        if server.server_id != from.server_id {
            return Err(QuicError::Malformed(format!("it requests a watch for {}", server.server_id)));
        }
        let mut connection = match self.connect_to_watched(&address, &nonce).await {
            Ok(connection) => connection,
            Err(reason) => return stream::write(send, &FromWitness::Unreachable(reason)).await,
        };
        let mut incoming = pin!(messages(receive));
        loop {
            tokio::select! {
                biased;
                end = connection.ended() => if end == ConnectionEnd::Closed { break } else { return Ok(()) },
                message = incoming.next() => match message {
                    Some(ToWitness::RoundTrip(measured)) => round_trip_us = measured,
                    Some(ToWitness::Alive) | None => return Ok(()),
                },
            }
        }
        let _suspicion = self.inner.manager.suspect(&server.server_id);
        let round_trip = Duration::from_micros(round_trip_us.into());
        // A failed write is treated like a missing answer.
        let _ = stream::write(send, &FromWitness::Question).await;
        let verdict = check_liveness(round_trip, incoming, self.probe(connection.0.peer().to_string(), &nonce)).await;
        self.conclude(verdict, server, round_trip).await;
        Ok(())
    }

    pub(super) async fn connect_to_watched(&self, address: &str, nonce: &Nonce) -> Result<WatchConnection, String> {
        match timeout(CONNECT_MAX, self.present(address, nonce)).await {
            Ok(Ok((ACCEPTED, socket))) => Ok(WatchConnection(socket)),
            Ok(Ok(_)) => Err("another process answers there".to_owned()),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("no answer".to_owned()),
        }
    }

    /// Connects, sends the nonce and reads the answer.
    async fn present(&self, address: &str, nonce: &Nonce) -> io::Result<(u8, Box<dyn Socket>)> {
        let mut socket = self.tcp().connect(address).await?;
        socket.send(nonce).await?;
        Ok((socket.receive().await?, socket))
    }

    /// Checks which process listens on the port. If the listening process is paused, the kernel accepts the connection
    /// but no answer arrives, so this call keeps waiting.
    pub(super) async fn probe(&self, address: String, nonce: &Nonce) -> Evidence {
        for _ in 0..PROBES_MAX {
            match self.present(&address, nonce).await.map_err(|error| error.kind()) {
                Ok((OTHER_PROCESS, _)) | Err(ErrorKind::ConnectionRefused) => return Evidence::PortLost,
                Ok((SAME_PROCESS, _)) => return Evidence::Answered,
                Ok(_) | Err(_) => {}
            }
        }
        Evidence::PortUnknown
    }

    async fn conclude(&self, verdict: Verdict, server: ServerEpoch, round_trip: Duration) {
        let name = server.server_id.clone();
        if verdict != Verdict::Ended {
            counter!("roomraft_witness_false_alarms_total").increment(1);
            return info!(server = %name, ?verdict, "the TCP connection to a watched server was closed: its lease decides");
        }
        counter!("roomraft_deaths_reported_total").increment(1);
        let manager = &self.inner.manager;
        let report = DeathReport { server, witness: manager.options().server_id.clone(), round_trip };
        warn!(server = %name, "the process of a watched server has ended: reporting it");
        if let Err(error) = manager.adapter().node().report_death(report).await {
            warn!(server = %name, %error, "the report was not taken: the server's lease decides");
        }
        // Wait, because a second witness may still confirm the death. Meanwhile the watched server stays marked as
        // suspect, so players are routed elsewhere. After this function returns, the caller removes the mark, unless
        // the watched server has gone offline.
        sleep(REPORT_LIFETIME).await;
    }
}

/// The watched server's messages, until its stream ends or fails. Reading is cancel-safe.
fn messages(receive: &mut RecvStream) -> impl Stream<Item = ToWitness> {
    unfold(receive, |receive| async { Some((stream::read(receive).await.ok()??, receive)) }).fuse()
}

/// Gathers evidence until there is a verdict.
async fn check_liveness(
    round_trip: Duration,
    incoming: impl Stream<Item = ToWitness> + Unpin,
    probe: impl Future<Output = Evidence>,
) -> Verdict {
    let asked = Instant::now();
    let mut check = LivenessCheck::new(round_trip);
    let answers = incoming.filter(|message| std::future::ready(*message == ToWitness::Alive));
    let mut evidence = pin!(futures_util::stream::select(answers.map(|_| Evidence::Answered), probe.into_stream()));
    loop {
        let until = match check.verdict(asked.elapsed()) {
            Verdict::Pending(until) => asked + until,
            verdict => return verdict,
        };
        tokio::select! {
            biased;
            Some(learnt) = evidence.next() => check.learn(learnt, asked.elapsed()),
            () = sleep_until(until) => {}
        }
    }
}
