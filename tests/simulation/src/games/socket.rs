//! A player's connection to one server, in place of the WebSocket and gateway. Closes when the process exits.

use std::{sync::Arc, time::Duration};

use futures_util::{FutureExt, future::BoxFuture};
use roomraft::room::{Connection, Outgoing, SendQueue};
use serde_json::Value;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

use super::Shared;
use crate::{node::Node, server::Server};

/// Timeout for a server's response.
const PATIENCE: Duration = Duration::from_secs(5);

type Call = Box<dyn FnOnce(Arc<Server>, Connection) -> BoxFuture<'static, ()> + Send>;

/// The player's end of a simulated connection. Dropping it closes the connection.
pub(super) struct Socket {
    calls: mpsc::UnboundedSender<Call>,
    inbox: SendQueue,
}

/// The server's end of a simulated player connection.
pub(super) struct Incoming {
    node: usize,
    connection: Connection,
    calls: mpsc::UnboundedReceiver<Call>,
}

impl Socket {
    pub(super) fn connect(shared: &Shared, node: usize) -> Self {
        let ((connection, inbox), (calls, received)) = (Connection::new(1_024), mpsc::unbounded_channel());
        // Sending fails only after the simulation has ended.
        let _ = shared.connections.send(Incoming { node, connection, calls: received });
        Self { calls, inbox }
    }

    /// Runs `call` on the server. Returns `None` if the connection is lost.
    pub(super) async fn call<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &mut self,
        call: impl FnOnce(Arc<Server>, Connection) -> F + Send + 'static,
    ) -> Option<T> {
        let (reply, replied) = oneshot::channel();
        let call: Call = Box::new(|server, connection| call(server, connection).map(|it| drop(reply.send(it))).boxed());
        self.calls.send(call).ok()?;
        timeout(PATIENCE, replied).await.ok()?.ok()
    }

    /// Receives the next message from a room or queue, as (type, data). Returns `None` if the connection is lost.
    pub(super) async fn receive(&mut self) -> Option<(String, Value)> {
        let message = tokio::select! {
            biased;
            message = timeout(PATIENCE, self.inbox.recv()) => message.ok()??,
            () = self.calls.closed() => return None,
        };
        let Outgoing::Text(text) = message else { panic!("no game sends binary messages") };
        let (_, name, mut data): (u8, String, Value) = serde_json::from_str(&text).expect("a message");
        if name != "RoomMessage" {
            return Some((name, data));
        }
        Some((data["type"].as_str().expect("a type").to_owned(), data["data"].take()))
    }
}

impl Incoming {
    /// Accepts the connection, unless the node is down or paused.
    pub(super) fn accept(self, nodes: &[Node]) {
        let node = &nodes[self.node];
        if let Some(server) = node.server() {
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
