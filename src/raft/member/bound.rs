//! Opens a node's socket.

use std::sync::Arc;

use super::parts::RaftNodeError;
use crate::{
    model::NodeId,
    quic::{Endpoint, Identity},
    raft::{
        config::RaftConfig,
        membership::bootstrap::decide::Own,
        storage::{
            binding::{Binding, RecordFile},
            rejection::Rejection,
        },
        types::{Member, NodeNumber},
    },
};

/// The parts created before Raft starts: the socket, and the record of which cluster this node belongs to.
pub(super) struct Bound {
    pub(super) record: Arc<RecordFile>,
    pub(super) endpoint: Endpoint,
    pub(super) own: Own,
    pub(super) address: std::net::SocketAddr,
}

impl Bound {
    /// `shown` is the node id that the others see.
    pub(super) fn new(
        config: &RaftConfig,
        node: NodeNumber,
        shown: NodeId,
        former: Option<&Rejection>,
    ) -> Result<Self, RaftNodeError> {
        let binding = |source| RaftNodeError::Binding { path: config.data_dir.clone(), source };
        let record = Arc::new(RecordFile::open(&config.data_dir, node).map_err(binding)?);
        if let Binding::Left { cluster_id } = record.binding() {
            return Err(RaftNodeError::Left { cluster_id, path: config.data_dir.clone() });
        }
        if let Some(&Rejection { cluster_id, .. }) = former {
            // After discarding an outdated data directory, rejoin the same cluster instead of creating a second one.
            record
                .update(|now| (*now == Binding::Fresh).then_some(Binding::Joining { cluster_id }))
                .map_err(binding)?;
        }
        let cluster_id = record.binding().firm_cluster_id();
        let identity = Identity::new(shown, config.server_id.clone(), cluster_id);
        let endpoint = match &config.machine {
            None => Endpoint::bind(config.listen, identity, &config.security)?,
            Some(machine) => Endpoint::on(machine.socket(config.listen), identity, &config.security)?,
        };
        let address = endpoint.local_addr().map_err(binding)?;
        let advertised = config.advertise.clone().unwrap_or_else(|| address.to_string());
        let expect = config.expected_nodes(&advertised)?;
        let member = Member { addr: advertised, server_id: config.server_id.to_string() };
        let own = Own { node, member, expect };
        Ok(Self { record, endpoint, own, address })
    }
}
