//! What the ops listener knows of its node, and can order it to do.

use std::{io, sync::Arc};

use async_trait::async_trait;
use axum::http::{HeaderMap, StatusCode};
use bytes::Bytes;
use tokio::sync::mpsc;

use super::{ClusterStatus, OpsToken, token};
use crate::{manager::DistributedRoomManager, room::DrainReport};

/// Provides the node's local state, which is not in the registry.
#[async_trait]
pub trait NodeView: Send + Sync + 'static {
    /// Returns the node's cluster status. Must return promptly even if the backend is unreachable.
    async fn cluster(&self) -> ClusterStatus;
    /// Checks whether this node can accept players. The error is a human-readable reason.
    async fn readiness(&self) -> Result<(), String>;

    /// Returns a configuration warning that `/readyz` always includes.
    fn configuration_warning(&self) -> Option<String> {
        None
    }
    /// How many of this gateway's players are in rooms of other servers.
    fn relayed_players(&self) -> usize {
        0
    }
}

/// The actions that operators can trigger on a node.
#[async_trait]
pub trait NodeControl: Send + Sync + 'static {
    /// Accepts no more players and moves every room to other servers. The node keeps running, without rooms.
    async fn drain(&self) -> DrainReport;
    /// Drains the node and permanently removes it from its cluster. The process exits shortly after.
    ///
    /// # Errors
    /// A human-readable reason why the node is still a member. The call can be retried.
    async fn leave(&self) -> Result<DrainReport, String>;
    /// Removes a member that is gone, by its server id or node id. Returns whether it was a member. By default it refuses.
    ///
    /// # Errors
    /// A human-readable reason why the member was not removed. The call can be retried.
    async fn remove_member(&self, name: &str) -> Result<bool, String> {
        Err(format!("this node cannot remove members: ask another one to remove {name}"))
    }
    /// Streams a backup of the cluster's state in chunks. The backup is invalid if any item is an error. A partial one
    /// may leave out damaged rooms.
    ///
    /// # Errors
    /// A human-readable reason why the backup could not be started.
    async fn backup(&self, is_partial: bool) -> Result<mpsc::Receiver<io::Result<Bytes>>, String>;
}

/// State shared by the listener's request handlers.
#[derive(Clone)]
pub struct OpsState {
    /// The room manager, which provides access to this server's rooms and to the registry.
    pub manager: DistributedRoomManager,
    /// The state of the node.
    pub node: Arc<dyn NodeView>,
    /// Executes the operators' actions.
    pub control: Arc<dyn NodeControl>,
    /// The token that `POST /admin/*` and reads from other machines require; without one, every such request is refused.
    pub token: Option<OpsToken>,
    /// The key that authorizes the game's web backend to call `POST /roomraft/*`. If `None`, these routes require
    /// the operator token.
    pub backend_key: Option<OpsToken>,
    /// Host names that the listener accepts, besides IP addresses and `localhost`.
    pub hosts: Vec<String>,
}

impl OpsState {
    pub(super) fn authorize_operator(&self, headers: &HeaderMap) -> Result<(), (StatusCode, &'static str)> {
        if self.manager.is_dev() {
            token::authorize_in_dev(headers)
        } else {
            token::authorize(self.token.as_ref(), headers)
        }
    }
}

impl std::fmt::Debug for OpsState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OpsState").field("manager", &self.manager).finish_non_exhaustive()
    }
}
