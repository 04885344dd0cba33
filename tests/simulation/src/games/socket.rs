//! A player's connection to one server, in place of the WebSocket and gateway. Closes when the process exits.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures_util::{FutureExt, future::BoxFuture};
use roomraft::room::{Connection, Outgoing, SendQueue};
use serde_json::Value;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

use super::Shared;
use crate::{kill_switch::KillSwitch, node::Node, server::Server};

/// Timeout for a server's response.
const PATIENCE: Duration = Duration::from_secs(5);

type Call = Box<dyn FnOnce(Arc<Server>, Connection) -> BoxFuture<'static, ()> + Send>;
/// The process that has accepted a connection.
type Process = Arc<OnceLock<Arc<KillSwitch>>>;

/// The player's end of a simulated connection. Dropping it closes the connection.
pub(super) struct Socket {
    calls: mpsc::UnboundedSender<Call>,
    inbox: SendQueue,
    process: Process,
}

/// The server's end of a simulated player connection.
pub(super) struct Incoming {
    node: usize,
    connection: Connection,
    process: Process,
    calls: mpsc::UnboundedReceiver<Call>,
}

impl Socket {
    pub(super) fn connect(shared: &Shared, node: usize) -> Self {
        let ((connection, inbox), (calls, received)) = (Connection::new(1_024), mpsc::unbounded_channel());
        let process = Process::default();
        // Sending fails only after the simulation has ended.
        let _ = shared.connections.send(Incoming { node, connection, process: Arc::clone(&process), calls: received });
        Self { calls, inbox, process }
    }

    /// Runs `call` on the server. Returns `None` if the connection is lost.
    pub(super) async fn call<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &mut self,
        call: impl FnOnce(Arc<Server>, Connection) -> F + Send + 'static,
    ) -> Option<T> {
        let (reply, replied) = oneshot::channel();
        let call: Call = Box::new(|server, connection| call(server, connection).map(|it| drop(reply.send(it))).boxed());
        self.calls.send(call).ok()?;
        timeout(PATIENCE, replied).await.ok()?.ok().filter(|_| !self.is_dead())
    }

    /// Receives the next message from a room or queue, as (type, data). Returns `None` if the connection is lost.
    pub(super) async fn receive(&mut self) -> Option<(String, Value)> {
        let message = tokio::select! {
            biased;
            message = timeout(PATIENCE, self.inbox.recv()) => message.ok()??,
            () = self.calls.closed() => return None,
        };
        if self.is_dead() {
            return None;
        }
        let Outgoing::Text(text) = message else { panic!("no game sends binary messages") };
        let (_, name, mut data): (u8, String, Value) = serde_json::from_str(&text).expect("a message");
        if name != "RoomMessage" {
            return Some((name, data));
        }
        Some((data["type"].as_str().expect("a type").to_owned(), data["data"].take()))
    }

    fn is_dead(&self) -> bool {
        self.process.get().is_some_and(|process| process.is_dead())
    }
}

impl Incoming {
    /// Accepts the connection, unless the node is down or paused.
    pub(super) fn accept(self, nodes: &[Node]) {
        let node = &nodes[self.node];
        if let Some(server) = node.server() {
            self.process.get_or_init(|| Arc::clone(&server.kill_switch));
            node.spawn(self.serve(Arc::clone(server)));
        }
    }

    async fn serve(mut self, server: Arc<Server>) {
        loop {
            let call = tokio::select! {
                biased;
                () = self.connection.closed() => return,
                call = self.calls.recv() => call,
            };
            let Some(call) = call else { return self.connection.close() };
            tokio::spawn(call(Arc::clone(&server), self.connection.clone()));
        }
    }
}
