//! A server's ops listener.

use std::{net::SocketAddr, sync::Arc};

use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{Parts, ServerError};
use crate::{
    ops::{OpsListener, OpsState, OpsToken},
    quic::ClusterSecurity,
    util::task::spawn,
};

/// The settings of a server's [ops listener](super::ServerBuilder::ops).
#[derive(Debug, Clone)]
pub struct OpsOptions {
    pub(super) listen: SocketAddr,
    token: Option<OpsToken>,
    backend_key: Option<OpsToken>,
    hosts: Vec<String>,
}

impl OpsOptions {
    /// Listens on `listen`; port 0 picks a free one. Other machines get only the probes and metrics without the token.
    pub fn new(listen: SocketAddr) -> Self {
        Self { listen, token: None, backend_key: None, hosts: Vec::new() }
    }

    /// The token for backups, changes, and reads of rooms and players. By default it is derived from the relay's secret, so that the commands work
    /// with `--secret-file`. Without either, they are refused.
    #[must_use]
    pub fn token(self, token: OpsToken) -> Self {
        Self { token: Some(token), ..self }
    }

    /// The key of the game's [web backend](crate::guide::services). By default its routes take the token.
    #[must_use]
    pub fn backend_key(self, key: OpsToken) -> Self {
        Self { backend_key: Some(key), ..self }
    }

    /// Host names that the listener accepts, besides IP addresses and `localhost`.
    #[must_use]
    pub fn hosts(self, hosts: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { hosts: hosts.into_iter().map(Into::into).collect(), ..self }
    }

    pub(super) fn check(&self) -> Result<(), ServerError> {
        for (option, token) in [("token", &self.token), ("backend_key", &self.backend_key)] {
            if let Some(problem) = token.as_ref().and_then(OpsToken::flaw) {
                return Err(ServerError::Token { option, problem });
            }
        }
        Ok(())
    }
}

pub(super) struct Operators {
    pub(super) address: SocketAddr,
    stop: CancellationToken,
    task: TaskTracker,
}

impl Operators {
    pub(super) fn start(
        (listener, address): (OpsListener, SocketAddr),
        options: OpsOptions,
        security: Option<&ClusterSecurity>,
        server: &Arc<Parts>,
    ) -> Self {
        let derived = || match security? {
            ClusterSecurity::Secret(secret) => Some(OpsToken::any_of(&secret.accepted_ops_tokens())),
            ClusterSecurity::Pem { .. } => None,
        };
        let state = OpsState {
            manager: server.manager.clone(),
            node: Arc::clone(server) as _,
            control: Arc::clone(server) as _,
            token: options.token.or_else(derived),
            backend_key: options.backend_key,
            hosts: options.hosts,
        };
        let stop = CancellationToken::new();
        let task = TaskTracker::new();
        spawn(task.track_future(listener.serve(state, stop.clone())));
        task.close();
        Self { address, stop, task }
    }

    pub(super) async fn stop(&self) {
        self.stop.cancel();
        self.task.wait().await;
    }
}
