//! Configures mutual TLS 1.3 between nodes: the trusted authorities and this node's own certificate.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use rcgen::{
    CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair, KeyUsagePurpose, PKCS_ED25519,
};
use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer},
    server::WebPkiClientVerifier,
};
use sha2::{Digest, Sha256};
use tokio::sync::watch;

use super::{
    ClusterSecret,
    hello::node_name,
    own_certificate::{COMMON_NAME, OwnCertificate},
    secret::Keys,
};
use crate::{
    certificate::{CertificateFile, FileError},
    model::NodeId,
    util::changing_files::ChangingFiles,
};

/// The ALPN protocol id. Must change whenever the format of the `Hello` message changes.
const ALPN: &[u8] = b"roomraft/1";

/// Where a node's certificates come from.
#[derive(Debug, Clone)]
pub enum ClusterSecurity {
    /// A secret that all nodes share. Each derives the same authority from it and issues its own certificate.
    Secret(ClusterSecret),
    /// PEM files, which are read again when they change. The certificate needs the DNS names `roomraft` and the
    /// server's id, and must be usable by both TLS servers and clients.
    Pem {
        /// The authorities whose certificates are accepted.
        ca: PathBuf,
        /// This node's certificate, and the intermediate ones up to the authority.
        cert: PathBuf,
        /// This node's key.
        key: PathBuf,
    },
}

/// Why there is no usable certificate.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read as PEM.
    #[error("cannot read {what} from {path}: {reason}")]
    Unreadable {
        /// The expected content of the file.
        what: &'static str,
        /// The file.
        path: String,
        /// A human-readable cause.
        reason: String,
    },
    /// The certificate could not be issued.
    #[error("cannot issue this node's certificate: {0}")]
    Issue(#[from] rcgen::Error),
    /// Certificates that TLS does not accept.
    #[error("TLS does not accept these certificates: {0}")]
    Unusable(String),
}

/// TLS configuration for outgoing and incoming connections.
pub(super) struct TlsConfigs {
    pub(super) client: Arc<QuicClientConfig>,
    pub(super) server: Arc<QuicServerConfig>,
    pub(super) reset_key: [u8; 32],
    /// The authorities whose certificates are accepted.
    pub(super) authorities: Vec<CertificateDer<'static>>,
    /// This node's PEM certificate files; `None` if its certificate is derived from a cluster secret.
    pub(super) own: Option<OwnCertificate>,
}

struct Material {
    authorities: Vec<CertificateDer<'static>>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    reset_key: [u8; 32],
    own: Option<OwnCertificate>,
}

impl ClusterSecurity {
    pub(super) fn configs(&self, node_id: NodeId) -> Result<TlsConfigs, TlsError> {
        let material = match self {
            Self::Secret(secret) => issued(secret, node_id)?,
            Self::Pem { ca, cert, key } => from_files(ca, cert, key)?,
        };
        configs(material)
    }

    /// Subscribes to certificate changes. To miss no change, call this before [`configs`](Self::configs).
    pub(super) fn source(&self) -> SecuritySource {
        match self {
            Self::Secret(secret) => SecuritySource::Secret(secret.changes()),
            Self::Pem { ca, cert, key } => {
                SecuritySource::Files(ChangingFiles::new([ca.clone(), cert.clone(), key.clone()]))
            }
        }
    }
}

/// A subscription to certificate changes.
pub(super) enum SecuritySource {
    Secret(watch::Receiver<Keys>),
    Files(ChangingFiles),
}

impl SecuritySource {
    /// Waits for the next change. Returns `false` if the source was dropped.
    pub(super) async fn changed(&mut self) -> bool {
        match self {
            Self::Secret(changes) => changes.changed().await.is_ok(),
            Self::Files(files) => {
                files.changed().await;
                true
            }
        }
    }
}

fn issued(secret: &ClusterSecret, node_id: NodeId) -> Result<Material, TlsError> {
    let accepted = secret.accepted_seeds().into_iter();
    let authorities = accepted.map(|seed| Ok(authority(seed)?.der().clone())).collect::<Result<_, TlsError>>()?;
    // Ed25519 signatures have a fixed length, which keeps simulated handshakes deterministic.
    let key = KeyPair::generate_for(&PKCS_ED25519)?;
    let issuer = authority(secret.authority_seed())?;
    let certificate = own_params(node_id)?.signed_by(&key, &issuer)?;
    Ok(Material {
        authorities,
        chain: vec![certificate.der().clone()],
        key: PrivatePkcs8KeyDer::from(key.serialize_der()).into(),
        reset_key: secret.reset_key(),
        own: None,
    })
}

/// Derives the certificate authority from `seed`, with the same result on every node. The authority's name includes the
/// hash of its key, so that the old and new authorities have different names during a secret rotation.
fn authority(seed: [u8; 32]) -> Result<CertifiedIssuer<'static, KeyPair>, TlsError> {
    // RFC 8410: an Ed25519 private key in PKCS#8 is this header and the 32 bytes of the seed.
    let mut pkcs8 =
        vec![0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20];
    pkcs8.extend_from_slice(&seed);
    let key = KeyPair::try_from(pkcs8)?;
    let hash = Sha256::digest(key.public_key_raw());
    let mut params = CertificateParams::new(Vec::new())?;
    params.distinguished_name =
        named(&format!("roomraft cluster {:02x}{:02x}{:02x}{:02x}", hash[0], hash[1], hash[2], hash[3]));
    params.is_ca = IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    Ok(CertifiedIssuer::self_signed(params, key)?)
}

fn own_params(node_id: NodeId) -> Result<CertificateParams, TlsError> {
    // Keep rcgen's default validity, 1975 to 4096: a certificate lives as long as its process, and a node whose clock
    // is wrong must still be able to join.
    let name = node_name(node_id);
    let mut params = CertificateParams::new(vec![COMMON_NAME.to_owned(), name.clone()])?;
    params.distinguished_name = named(&name);
    Ok(params)
}

fn named(common_name: &str) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, common_name);
    name
}

fn from_files(ca: &Path, cert: &Path, key: &Path) -> Result<Material, TlsError> {
    let unreadable = |what| move |FileError { path, reason }| TlsError::Unreadable { what, path, reason };
    let authorities = CertificateFile::authorities("ca", ca).map_err(unreadable("the certificate authority (--ca)"))?;
    let chain = CertificateFile::chain("cert", cert).map_err(unreadable("the certificate (--cert)"))?;
    let key = chain.read_key(key).map_err(unreadable("the key (--key)"))?;
    Ok(Material {
        authorities: authorities.certificates().to_vec(),
        chain: chain.certificates().to_vec(),
        key: key.value,
        reset_key: Sha256::digest(&key.pem).into(),
        own: Some(OwnCertificate { authorities, chain }),
    })
}

fn configs(material: Material) -> Result<TlsConfigs, TlsError> {
    let provider = Arc::new(crate::util::cryptography::provider());
    let mut roots = RootCertStore::empty();
    for authority in &material.authorities {
        roots.add(authority.clone()).map_err(|error| unusable(&error))?;
    }
    let roots = Arc::new(roots);
    let tls13 = &[&rustls::version::TLS13];

    let mut client = rustls::ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(tls13)
        .map_err(|error| unusable(&error))?
        .with_root_certificates(Arc::clone(&roots))
        .with_client_auth_cert(material.chain.clone(), material.key.clone_key())
        .map_err(|error| unusable(&error))?;
    client.alpn_protocols = vec![ALPN.to_vec()];

    let verifier = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider))
        .build()
        .map_err(|error| unusable(&error))?;
    let mut server = rustls::ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(tls13)
        .map_err(|error| unusable(&error))?
        .with_client_cert_verifier(verifier)
        .with_single_cert(material.chain, material.key)
        .map_err(|error| unusable(&error))?;
    server.alpn_protocols = vec![ALPN.to_vec()];

    Ok(TlsConfigs {
        client: Arc::new(QuicClientConfig::try_from(client).map_err(|error| unusable(&error))?),
        server: Arc::new(QuicServerConfig::try_from(server).map_err(|error| unusable(&error))?),
        reset_key: material.reset_key,
        authorities: material.authorities,
        own: material.own,
    })
}

/// Returns the DNS names in the peer's certificate.
pub(super) fn peer_names(connection: &quinn::Connection) -> Vec<String> {
    let identity = connection.peer_identity().and_then(|any| any.downcast::<Vec<CertificateDer<'static>>>().ok());
    let first = identity.as_deref().and_then(|chain| chain.first());
    let certificate = first.and_then(|der| webpki::EndEntityCert::try_from(der).ok());
    certificate.map_or_default(|certificate| certificate.valid_dns_names().map(str::to_owned).collect())
}

fn unusable(error: &impl ToString) -> TlsError {
    TlsError::Unusable(error.to_string())
}
