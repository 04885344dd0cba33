//! Decides whether a node starts with a flawed setting or certificate.
//!
//! A new node rejects serious flaws. A node that may have run before only warns, so that upgrades keep working.

use std::path::Path;

use super::{
    NodeFault,
    config::{Backend, ConfigError, NodeConfig, SettingFlaw},
    secret_check,
};
use crate::{
    certificate::CertificateFile,
    quic::{ClusterSecurity, certificate_flaw},
};

/// Checks the settings, the cluster certificate and the secret for flaws. Must run before anything is written to the
/// data directory or to Redis.
pub(super) async fn check(config: &NodeConfig) -> Result<(), NodeFault> {
    for warning in config.findings.warnings.iter().chain(&public_address_mismatch(config)) {
        tracing::warn!("{warning}");
    }
    let serious = config.findings.flaws.iter().find(|flaw| flaw.stops_new_node(&config.backend));
    let refusal = serious.map(SettingFlaw::refusal).or_else(|| cluster_certificate_flaw(config));
    let may_start = if refusal.is_some() { secret_check::may_have_run(&config.backend).await } else { Ok(true) };
    if let Some(refusal) = &refusal
        && let Ok(false) = &may_start
    {
        return Err(ConfigError::new(refusal).into());
    }
    // Log flawed settings first, since they may explain a Redis error in `may_start`. Certificate flaws are logged by
    // the QUIC endpoint.
    for flaw in &config.findings.flaws {
        tracing::warn!("{}", flaw.warning());
    }
    may_start?;
    secret_check::check(config).await
}

/// Describes a flaw in the cluster certificate. Returns `None` for a node without peers, where flaws do not matter.
fn cluster_certificate_flaw(config: &NodeConfig) -> Option<String> {
    let Backend::Raft(raft, _) = &config.backend else { return None };
    let ClusterSecurity::Pem { cert, .. } = &raft.security else { return None };
    certificate_flaw(&read_ahead("cert", cert)?, &raft.server_id).filter(|_| !raft.peers.is_empty())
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
