//! The TCP port on which a server accepts its witnesses. Each connection must present a nonce issued over QUIC.

use std::{collections::VecDeque, net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use super::{
    connection::WatchConnection,
    messages::{ACCEPTED, CONNECT_MAX, Nonce, OTHER_PROCESS, SAME_PROCESS},
    tcp::{Listener, Socket},
};

use crate::{
    partners::{Attribute, Partners},
    util::task::spawn,
};

/// Limit on connections that have not sent a nonce yet. At the limit, a new connection evicts the oldest.
const PENDING_MAX: usize = 16;
/// Delay after an accept error, such as running out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Issues nonces to witnesses, and checks the nonce of each incoming TCP connection.
pub(super) struct Port {
    process: [u8; 8],
    issued: Mutex<Vec<(Nonce, oneshot::Sender<WatchConnection>)>>,
}

/// A port that is accepting connections.
#[derive(Clone)]
pub(in crate::partners) struct OpenPort {
    pub(super) port: Arc<Port>,
    /// The address (`host:port`) that partners connect to.
    pub(super) address: String,
}

impl Partners {
    /// Returns this server's TCP port, which the first call opens.
    pub(super) async fn port(&self, listen: SocketAddr) -> Result<&OpenPort, &String> {
        self.inner.port.get_or_init(|| self.open_port(listen)).await.as_ref()
    }

    async fn open_port(&self, listen: SocketAddr) -> Result<OpenPort, String> {
        let own = Attribute::of(&self.inner.manager.attributes()).ok_or("this server has no relay")?;
        let listener = self.tcp().listen(listen).await.map_err(|error| error.to_string())?;
        let address = match own.address.rsplit_once(':') {
            Some((host, _)) if listen.port() == 0 => format!("{host}:{}", listener.port()),
            _ => own.address,
        };
        let port = Port::new();
        self.spawn(Arc::clone(&port).serve(listener));
        Ok(OpenPort { port, address })
    }
}

impl Port {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self { process: rand::random(), issued: Mutex::default() })
    }

    /// Returns a new nonce and a receiver for the connection that presents it. The nonce is single-use, and expires
    /// when the receiver is dropped.
    pub(super) fn issue(&self) -> (Nonce, oneshot::Receiver<WatchConnection>) {
        let mut nonce = rand::random::<Nonce>();
        let (sender, connection) = oneshot::channel();
        nonce[..self.process.len()].copy_from_slice(&self.process);
        let mut issued = self.issued.lock();
        issued.retain(|(_, sender)| !sender.is_closed());
        issued.push((nonce, sender));
        (nonce, connection)
    }

    /// Accepts connections forever.
    pub(super) async fn serve(self: Arc<Self>, mut listener: Box<dyn Listener>) {
        let mut pending: VecDeque<AbortOnDropHandle<_>> = VecDeque::new();
        loop {
            let Ok(socket) = listener.accept().await else {
                sleep(ACCEPT_PAUSE).await;
                continue;
            };
            pending.retain(|task| !task.is_finished());
            if pending.len() == PENDING_MAX
                && let Some(oldest) = pending.pop_front()
            {
                // Wait for the aborted task to close its socket, or open sockets would pile up.
                oldest.abort();
                let _ = oldest.await;
            }
            let admitted = timeout(CONNECT_MAX, Arc::clone(&self).admit(socket));
            pending.push_back(AbortOnDropHandle::new(spawn(admitted)));
        }
    }

    async fn admit(self: Arc<Self>, mut socket: Box<dyn Socket>) {
        let mut nonce = Nonce::default();
        for byte in &mut nonce {
            let Ok(received) = socket.receive().await else { return };
            *byte = received;
        }
        let issued = self.issued.lock().extract_if(.., |(issued, _)| *issued == nonce).next();
        match issued.map(|(_, sender)| sender).filter(|sender| !sender.is_closed()) {
            Some(sender) => {
                socket.send_now(ACCEPTED);
                drop(sender.send(WatchConnection(socket)));
            }
            None if nonce.starts_with(&self.process) => socket.send_now(SAME_PROCESS),
            None => socket.send_now(OTHER_PROCESS),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::{
            connection::ConnectionEnd,
            tcp::{SystemTcp, Tcp},
        },
        *,
    };

    async fn open() -> (Arc<Port>, String) {
        let port = Port::new();
        let listener = SystemTcp.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let address = format!("127.0.0.1:{}", listener.port());
        tokio::spawn(Arc::clone(&port).serve(listener));
        (port, address)
    }

    async fn present(address: &str, nonce: &Nonce) -> (u8, WatchConnection) {
        let mut socket = SystemTcp.connect(address).await.unwrap();
        socket.send(nonce).await.unwrap();
        (socket.receive().await.unwrap(), WatchConnection(socket))
    }

    #[tokio::test]
    async fn used_or_withdrawn_nonces_are_rejected() {
        let (port, address) = open().await;
        let (nonce, _connection) = port.issue();
        let (withdrawn, _) = port.issue();
        assert_eq!(present(&address, &nonce).await.0, ACCEPTED);
        assert_eq!(present(&address, &nonce).await.0, SAME_PROCESS);
        assert_eq!(present(&address, &withdrawn).await.0, SAME_PROCESS);
        let (answer, mut refused) = present(&address, &Port::new().issue().0).await;
        assert_eq!((answer, refused.ended().await), (OTHER_PROCESS, ConnectionEnd::Closed));
    }

    #[tokio::test]
    async fn panicking_task_still_sends_the_close_notice() {
        let (port, address) = open().await;
        let (nonce, connection) = port.issue();
        let (_, mut witness) = present(&address, &nonce).await;
        let holder = tokio::spawn(async move {
            let _connection = connection.await;
            panic!("a bug");
        });
        assert!(holder.await.is_err());
        assert_eq!(witness.ended().await, ConnectionEnd::Released);
    }

    #[tokio::test]
    async fn idle_connections_cannot_lock_out_a_witness() {
        let (port, address) = open().await;
        let mut silent = Vec::new();
        for _ in 0..PENDING_MAX {
            silent.push(SystemTcp.connect(&address).await.unwrap());
        }
        let (nonce, _connection) = port.issue();
        assert_eq!(present(&address, &nonce).await.0, ACCEPTED);
        let _ = silent[0].send(&nonce).await;
        assert!(silent[0].receive().await.is_err(), "the oldest one has made room");
        let newest = timeout(CONNECT_MAX * 10, silent[PENDING_MAX - 1].receive()).await;
        assert!(newest.expect("its deadline closes it").is_err());
    }
}
