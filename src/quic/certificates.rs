//! The certificates of an endpoint, which may change while it runs.

use std::sync::{Arc, Weak};

use parking_lot::{Mutex, RwLock};
use quinn::{ClientConfig, ServerConfig, TransportConfig};
use rustls::pki_types::CertificateDer;
use tokio::sync::watch;

use super::{
    ClusterSecurity, Identity, TlsError,
    dial_limit::first_id,
    link::Link,
    own_certificate::certificate_flaw,
    tls::{SecuritySource, TlsConfigs},
};
use crate::{
    certificate::ExpiryMonitor,
    model::{NodeId, ServerId},
};

/// An endpoint's own certificate and trusted authorities.
pub(super) struct Certificates {
    endpoint: quinn::Endpoint,
    node_id: NodeId,
    server_id: ServerId,
    transports: Transports,
    present: RwLock<Present>,
    /// Incremented when a trusted authority is removed. Existing connections are then closed, because the peer's
    /// certificate may come from that authority.
    revocations: watch::Sender<u64>,
    /// The connections that this node has dialled.
    links: Mutex<Vec<Weak<Link>>>,
}

/// An endpoint's settings for each role in a connection.
pub(super) struct Transports {
    pub(super) dialling: Arc<TransportConfig>,
    pub(super) accepting: Arc<TransportConfig>,
}

struct Present {
    client: ClientConfig,
    server: Arc<ServerConfig>,
    authorities: Vec<CertificateDer<'static>>,
    is_flawed: bool,
    expiry: Option<[ExpiryMonitor; 2]>,
}

impl Present {
    fn new(configs: TlsConfigs, server_id: &ServerId, transports: &Transports) -> Self {
        let is_flawed = flaw(&configs, server_id).is_some();
        let TlsConfigs { client, server, authorities, own, .. } = configs;
        let mut client = ClientConfig::new(client);
        let mut server = ServerConfig::with_crypto(server);
        client.transport_config(Arc::clone(&transports.dialling)).initial_dst_cid_provider(Arc::new(first_id));
        server.transport_config(Arc::clone(&transports.accepting)).migration(false);
        Self { client, server: Arc::new(server), authorities, is_flawed, expiry: own.map(|own| own.monitor(server_id)) }
    }
}

impl Certificates {
    /// Lets `endpoint` accept connections with these certificates.
    pub(super) fn new(
        endpoint: quinn::Endpoint,
        identity: &Identity,
        configs: TlsConfigs,
        transports: Transports,
    ) -> Self {
        let node_id = identity.node_id();
        let server_id = identity.server_id().clone();
        let present = Present::new(configs, &server_id, &transports);
        endpoint.set_server_config(Some((*present.server).clone()));
        let revocations = watch::Sender::new(0);
        let links = Mutex::default();
        Self { endpoint, node_id, server_id, transports, present: RwLock::new(present), revocations, links }
    }

    #[cfg(feature = "gateway")]
    pub(super) fn expiry_warning(&self) -> Option<String> {
        self.present.read().expiry.iter().flatten().find_map(ExpiryMonitor::warning)
    }

    /// The current config for outgoing connections.
    pub(super) fn client(&self) -> ClientConfig {
        self.present.read().client.clone()
    }

    /// The current config for incoming connections.
    pub(super) fn server(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.present.read().server)
    }

    /// Returns a receiver that is notified when existing connections must close.
    pub(super) fn revocations(&self) -> watch::Receiver<u64> {
        self.revocations.subscribe()
    }

    /// Registers `link`, so that its connection is closed when an authority is removed.
    pub(super) fn include(&self, link: &Arc<Link>) {
        let mut links = self.links.lock();
        links.retain(|known| known.strong_count() > 0);
        links.push(Arc::downgrade(link));
    }

    /// Reloads the certificates from `security` for all new connections.
    fn renew(&self, security: &ClusterSecurity) -> Result<(), TlsError> {
        let configs = security.configs(self.node_id)?;
        if let Some(flaw) = flaw(&configs, &self.server_id)
            && !self.present.read().is_flawed
        {
            return Err(TlsError::Unusable(flaw));
        }
        let new = Present::new(configs, &self.server_id, &self.transports);
        self.endpoint.set_server_config(Some((*new.server).clone()));
        let former = {
            let mut present = self.present.write();
            std::mem::replace(&mut *present, new).authorities
        };
        let accepted = &self.present.read().authorities;
        if former.iter().any(|authority| !accepted.contains(authority)) {
            // Increment first, so that a concurrent dial sees the revocation when it completes.
            self.revocations.send_modify(|count| *count += 1);
            self.links.lock().iter().filter_map(Weak::upgrade).for_each(|link| link.revoke());
        }
        Ok(())
    }
}

fn flaw(configs: &TlsConfigs, server_id: &ServerId) -> Option<String> {
    certificate_flaw(&configs.own.as_ref()?.chain, server_id)
}

/// Reloads the certificates on every change, until the source or the endpoint is dropped.
pub(super) async fn follow(security: ClusterSecurity, mut source: SecuritySource, certificates: Weak<Certificates>) {
    while source.changed().await {
        let Some(certificates) = certificates.upgrade() else { return };
        match certificates.renew(&security) {
            Ok(()) => tracing::info!("new certificates are used between the nodes from now on"),
            // Some of the files may not have been replaced yet.
            Err(error) => tracing::warn!(%error, "the new certificates cannot be used: the former ones stay"),
        }
    }
}
