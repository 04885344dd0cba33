//! The certificates of an endpoint, which may change while it runs.

use std::sync::{Arc, Weak};

use parking_lot::{Mutex, RwLock};
use quinn::{ClientConfig, ServerConfig, TransportConfig};
use rustls::pki_types::CertificateDer;
use tokio::sync::watch;

use super::{
    ClusterSecurity, Identity, TlsError,
    link::Link,
    own_certificate::certificate_flaw,
    tls::{SecuritySource, TlsConfigs},
};
use crate::{
    certificate::ExpiryMonitor,
    model::{NodeId, ServerId},
};

/// What an endpoint shows to other nodes, and accepts from them.
pub(super) struct Certificates {
    endpoint: quinn::Endpoint,
    node_id: NodeId,
    server_id: ServerId,
    transport: Arc<TransportConfig>,
    present: RwLock<Present>,
    /// Counts how often an authority was dropped from those that are accepted. Connections from before are ended then,
    /// since the other side may have a certificate of that authority.
    revocations: watch::Sender<u64>,
    /// The connections that this node has dialled.
    links: Mutex<Vec<Weak<Link>>>,
}

struct Present {
    client: ClientConfig,
    server: Arc<ServerConfig>,
    authorities: Vec<CertificateDer<'static>>,
    is_flawed: bool,
    _expiry: Option<[ExpiryMonitor; 2]>,
}

impl Present {
    fn new(configs: TlsConfigs, server_id: &ServerId, transport: &Arc<TransportConfig>) -> Self {
        let is_flawed = flaw(&configs, server_id).is_some();
        let TlsConfigs { client, server, authorities, own, .. } = configs;
        let (mut client, mut server) = (ClientConfig::new(client), ServerConfig::with_crypto(server));
        client.transport_config(Arc::clone(transport));
        server.transport_config(Arc::clone(transport)).migration(false);
        Self {
            client,
            server: Arc::new(server),
            authorities,
            is_flawed,
            _expiry: own.map(|own| own.monitor(server_id)),
        }
    }
}

impl Certificates {
    /// Lets `endpoint` accept connections with these certificates.
    pub(super) fn new(
        endpoint: quinn::Endpoint,
        identity: &Identity,
        configs: TlsConfigs,
        transport: Arc<TransportConfig>,
    ) -> Self {
        let (node_id, server_id) = (identity.node_id(), identity.server_id().clone());
        let present = Present::new(configs, &server_id, &transport);
        endpoint.set_server_config(Some((*present.server).clone()));
        let (revocations, links) = (watch::Sender::new(0), Mutex::default());
        Self { endpoint, node_id, server_id, transport, present: RwLock::new(present), revocations, links }
    }

    /// For a connection that is dialled now.
    pub(super) fn client(&self) -> ClientConfig {
        self.present.read().client.clone()
    }

    /// For a connection that is accepted now.
    pub(super) fn server(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.present.read().server)
    }

    /// Changes when connections that began before must end.
    pub(super) fn revocations(&self) -> watch::Receiver<u64> {
        self.revocations.subscribe()
    }

    /// Ends the connection of `link` too when an authority is dropped.
    pub(super) fn include(&self, link: &Arc<Link>) {
        let mut links = self.links.lock();
        links.retain(|known| known.strong_count() > 0);
        links.push(Arc::downgrade(link));
    }

    /// Uses the present certificates of `security` for all connections from now on.
    fn renew(&self, security: &ClusterSecurity) -> Result<(), TlsError> {
        let configs = security.configs(self.node_id)?;
        if let Some(flaw) = flaw(&configs, &self.server_id)
            && !self.present.read().is_flawed
        {
            return Err(TlsError::Unusable(flaw));
        }
        let new = Present::new(configs, &self.server_id, &self.transport);
        self.endpoint.set_server_config(Some((*new.server).clone()));
        let former = {
            let mut present = self.present.write();
            std::mem::replace(&mut *present, new).authorities
        };
        let accepted = &self.present.read().authorities;
        if former.iter().any(|authority| !accepted.contains(authority)) {
            // First the count: who dials meanwhile sees it once the connection stands.
            self.revocations.send_modify(|count| *count += 1);
            self.links.lock().iter().filter_map(Weak::upgrade).for_each(|link| link.revoke());
        }
        Ok(())
    }
}

fn flaw(configs: &TlsConfigs, server_id: &ServerId) -> Option<String> {
    certificate_flaw(&configs.own.as_ref()?.chain, server_id)
}

/// Follows the changes of `security` until there can be none any more.
pub(super) async fn follow(security: ClusterSecurity, mut source: SecuritySource, certificates: Weak<Certificates>) {
    while source.changed().await {
        let Some(certificates) = certificates.upgrade() else { return };
        match certificates.renew(&security) {
            Ok(()) => tracing::info!("new certificates are used between the nodes from now on"),
            // Of several files perhaps not all are written yet.
            Err(error) => tracing::warn!(%error, "the new certificates cannot be used: the former ones stay"),
        }
    }
}
