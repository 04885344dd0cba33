//! Validates a node's own PEM certificate with the same checks that its peers apply.

use crate::{
    certificate::{CertificateFile, ExpiryMonitor, Usage, warn_once_a_day},
    model::ServerId,
};

/// The TLS server name used to dial any node, which every certificate must contain. The identity in the hello is
/// checked against the certificate's other names.
pub(super) const COMMON_NAME: &str = "roomraft";

/// The content of `--ca` and `--cert`.
pub(super) struct OwnCertificate {
    pub(super) authorities: CertificateFile,
    pub(super) chain: CertificateFile,
}

impl OwnCertificate {
    /// Logs any problems with the certificate files, and starts monitoring their expiry.
    pub(super) fn monitor(&self, server_id: &ServerId) -> [ExpiryMonitor; 2] {
        if let Some(warning) = certificate_flaw(&self.chain, server_id).or_else(|| self.distrust()) {
            warn_once_a_day(&warning);
        }
        [&self.authorities, &self.chain].map(ExpiryMonitor::start)
    }

    /// Returns a warning if this node's certificate does not verify against its own `--ca` file. This is not an error,
    /// because peers may trust other authorities.
    fn distrust(&self) -> Option<String> {
        let Self { authorities, chain } = self;
        let verify = |usage| chain.verify(authorities.certificates(), usage);
        let reason = match verify(Usage::Server).and(verify(Usage::Client)).err()? {
            webpki::Error::UnknownIssuer | webpki::Error::InvalidSignatureForPublicKey => {
                "another authority issued it, or an intermediate certificate is missing".to_owned()
            }
            webpki::Error::CaUsedAsEndEntity => "it is the certificate of an authority (CA:TRUE)".to_owned(),
            error => error.to_string(),
        };
        Some(format!("{chain} is refused by nodes that have {authorities}: {reason}"))
    }
}

/// Describes a missing name or key usage that would make incoming or outgoing connections fail.
pub(crate) fn certificate_flaw(chain: &CertificateFile, server_id: &ServerId) -> Option<String> {
    // Peers compare the server id exactly, without wildcards.
    let missing_id = (!chain.dns_names().contains(&server_id.to_string()))
        .then(|| format!("{chain} lacks the server id {server_id} in its subjectAltName"));
    let missing_usage = || [Usage::Server, Usage::Client].into_iter().find_map(|usage| chain.missing_usage(usage));
    let flaw = chain.missing_name(COMMON_NAME).or(missing_id).or_else(missing_usage)?;
    Some(format!(
        "{flaw}, so other nodes refuse it: issue it with subjectAltName=DNS:{COMMON_NAME},DNS:{server_id} and \
         extendedKeyUsage=serverAuth,clientAuth"
    ))
}
