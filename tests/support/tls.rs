//! Creates self-signed gateway certificates, and TLS connectors that trust them.

use std::{path::PathBuf, sync::Arc};

use rustls::{
    ClientConfig, RootCertStore,
    crypto::{CryptoProvider, ring},
};
use tempfile::TempDir;
use tokio_tungstenite::Connector;

/// A certificate for 127.0.0.1.
pub struct SelfSigned {
    pub file: PathBuf,
    pub key: PathBuf,
    pub der: Vec<u8>,
    _folder: TempDir,
}

impl SelfSigned {
    pub fn generate() -> Self {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
        let (file, key) = (folder.path().join("certificate.pem"), folder.path().join("key.pem"));
        std::fs::write(&file, made.cert.pem()).expect("written");
        std::fs::write(&key, made.signing_key.serialize_pem()).expect("written");
        Self { file, key, der: made.cert.der().to_vec(), _folder: folder }
    }
}

/// Builds a TLS connector that trusts only this certificate.
pub fn trust(der: Vec<u8>) -> Connector {
    let mut roots = RootCertStore::empty();
    roots.add(der.into()).expect("a certificate");
    let config = ClientConfig::builder_with_provider(provider());
    let config = config.with_safe_default_protocol_versions().expect("versions").with_root_certificates(roots);
    Connector::Rustls(Arc::new(config.with_no_client_auth()))
}

#[expect(deprecated, reason = "the library uses ring too")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
