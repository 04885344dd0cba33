//! Carries a server's crash markers to one partner, which reports them when the process has ended.
//!
//! The connection is opened like a witness's, but with or without fast failover, and its end expires no server. It
//! stays open while no room is on probation, so that a takeover need not wait for it.

use std::{io::ErrorKind, net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use quinn::{RecvStream, SendStream};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info};

use super::{liveness_check::Evidence, messages::Nonce, port::OpenPort};
use crate::{
    host::{
        CrashMarkers,
        crash_markers::{PartnerSocket, reports::report, table::MarkerTable},
    },
    partners::{Kind, Partner, Partners, stream},
    quic::{Hello, QuicError},
    util::backoff::Backoff,
};

/// Backoff between rounds in which no partner stayed connected.
const RETRY: Backoff = Backoff { first: Duration::from_millis(100), max: Duration::from_secs(30) };
/// The backoff is reset once a partner has stayed connected this long.
const STEADY: Duration = Duration::from_secs(2);
/// Time between two checks that the partner keeps up.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a process has to show that it outlived its connection.
const PROBE_MAX: Duration = Duration::from_secs(1);

impl Partners {
    /// Keeps sending this server's crash markers to a partner, until `close` is called. `listen` is as in
    /// [`request_watches`](Self::request_watches).
    pub fn send_crash_markers(&self, listen: SocketAddr) {
        let partners = self.clone();
        let markers = Arc::clone(self.inner.manager.crash_markers());
        if !self.inner.manager.adapter().outlives_process() {
            return;
        }
        markers.set_connecting(true);
        self.spawn(async move {
            match partners.port(listen).await {
                Ok(port) => partners.keep_sending(port).await,
                Err(error) => info!(%error, "partners get no crash markers, because TCP {listen} is not available"),
            }
            markers.set_connecting(false);
        });
    }

    async fn keep_sending(&self, port: &OpenPort) {
        let mut chosen = self.chosen();
        let mut failures = 0_u32;
        let mut has_logged = false;
        drop(self.inner.manager.registrations().wait_for(Option::is_some).await);
        // Choose the partners now: a restarted server claims rooms at once. After an error, the next read chooses them.
        let _ = self.read_servers().await;
        loop {
            let partners = chosen.borrow_and_update().clone();
            for partner in &partners {
                let outcome = tokio::select! {
                    biased;
                    () = partner.dismissed() => continue,
                    outcome = self.send_to(partner, port) => outcome,
                };
                let partner = &partner.server().server_id;
                match outcome {
                    Ok(Ok(lasted)) if lasted >= STEADY => failures = 0,
                    Ok(Err(reason)) if !std::mem::replace(&mut has_logged, true) => {
                        info!(%partner, reason, "a partner gets no crash markers: open TCP {} for it", port.address);
                    }
                    outcome => debug!(%partner, ?outcome, "a partner gets no crash markers"),
                }
            }
            if !chosen.has_changed().unwrap_or(false) {
                self.inner.manager.crash_markers().set_connecting(false);
                let _ = timeout(RETRY.pause(failures), chosen.changed()).await;
            }
            failures = failures.saturating_add(1);
        }
    }

    /// Sends markers until the connection ends. Returns how long it lasted, or why it could not be opened.
    async fn send_to(&self, partner: &Partner, port: &OpenPort) -> Result<Result<Duration, String>, QuicError> {
        let (mut send, mut receive) = partner.open(Kind::CrashMarkers).await?;
        let (nonce, connection) = port.port.issue();
        stream::write(&mut send, &(port.address.clone(), nonce)).await?;
        let mut refusal = pin!(stream::expect::<String>(&mut receive));
        let mut connection = tokio::select! {
            biased;
            Ok(connection) = connection => connection,
            reason = &mut refusal => return reason.map(Err),
        };
        let markers = self.inner.manager.crash_markers();
        let began = Instant::now();
        let stream = connection.0.duplicate().ok();
        let socket = connection.0.writer().ok().map(|writer| PartnerSocket { writer, stream });
        let _sending = Sending::start(markers, socket);
        let fell_behind = async {
            while markers.is_sending() {
                sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            _ = connection.ended() => {}
            _ = refusal => {}
            () = fell_behind => {}
        }
        Ok(Ok(began.elapsed()))
    }

    /// Keeps the markers of the server that has opened this stream, and reports them if its process ends.
    pub(in crate::partners) async fn keep_crash_markers(
        &self,
        from: &Hello,
        send: &mut SendStream,
        receive: &mut RecvStream,
    ) -> Result<(), QuicError> {
        let (address, nonce): (String, Nonce) = stream::expect(receive).await?;
        let mut connection = match self.connect_to_watched(&address, &nonce).await {
            Ok(connection) => connection,
            Err(reason) => return stream::write(send, &reason).await,
        };
        let mut table = MarkerTable::default();
        let mut stream_ended = pin!(stream::read::<()>(receive));
        let mut was_closed = false;
        while !table.has_aborted {
            tokio::select! {
                biased;
                received = connection.0.receive_available() => match received {
                    Ok(bytes) => table.receive(&bytes),
                    Err(error) => {
                        was_closed = matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset);
                        break;
                    }
                },
                _ = &mut stream_ended => break,
            }
        }
        let has_died = async {
            match timeout(PROBE_MAX, self.probe(connection.0.peer().to_string(), &nonce)).await {
                Ok(Evidence::Answered) => false,
                Ok(Evidence::PortLost) => true,
                // A container's address can vanish with its process. Silence alone may be a partition or a pause.
                Ok(Evidence::PortUnknown) | Err(_) => was_closed,
            }
        };
        if !table.evidence().is_empty() && (table.has_aborted || has_died.await) {
            self.spawn(report(Arc::clone(self.inner.manager.adapter()), from.server_id.clone(), table));
        }
        Ok(())
    }
}

/// Disconnects the markers from a partner when dropped.
struct Sending<'a>(&'a CrashMarkers);

impl<'a> Sending<'a> {
    fn start(markers: &'a CrashMarkers, socket: Option<PartnerSocket>) -> Self {
        markers.send_to(socket);
        markers.set_connecting(false);
        Self(markers)
    }
}

impl Drop for Sending<'_> {
    fn drop(&mut self) {
        self.0.send_to(None);
        self.0.set_connecting(true);
    }
}
