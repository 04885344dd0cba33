//! Logs the warnings about the settings, and checks the certificates.

use std::path::Path;

use super::config::{Backend, ConfigError, NodeConfig};
use crate::util::raft_folder::has_raft_node;
use crate::{
    certificate::CertificateFile,
    quic::{ClusterSecurity, certificate_flaw},
};

/// Must run before anything is written to the data directory.
pub(super) fn check(config: &NodeConfig) -> Result<(), ConfigError> {
    for warning in config.findings.warnings.iter().chain(&public_address_mismatch(config)) {
        tracing::warn!("{warning}");
    }
    cluster_certificate_flaw(config).map_or(Ok(()), |flaw| Err(ConfigError::new(&flaw)))
}

/// Describes a flaw in the certificate of a new node with peers. For other nodes, the QUIC endpoint logs it.
fn cluster_certificate_flaw(config: &NodeConfig) -> Option<String> {
    let Backend::Raft(raft, _) = &config.backend else { return None };
    let ClusterSecurity::Pem { cert, .. } = &raft.security else { return None };
    let is_joining = !raft.peers.is_empty() && !has_raft_node(&raft.data_dir);
    certificate_flaw(&read_ahead("cert", cert)?, &raft.server_id).filter(|_| is_joining)
}

fn public_address_mismatch(config: &NodeConfig) -> Option<String> {
    let host = config.manager.server_address.strip_prefix("wss://")?.trim_matches(['[', ']']);
    let flaw = read_ahead("gateway-tls-cert", &config.gateway.tls.as_ref()?.certificate)?.missing_name(host)?;
    Some(format!("{flaw}: players who are redirected to --public-address refuse it, unless a proxy terminates TLS"))
}

/// Reads a certificate for an early check. Skips pipes, and ignores errors, which are reported when the file is used.
fn read_ahead(flag: &'static str, path: &Path) -> Option<CertificateFile> {
    path.is_file().then(|| CertificateFile::chain(flag, path).ok())?
}
