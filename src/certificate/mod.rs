//! Certificates and keys that operators supply, for the cluster, the gateway and Redis.

mod expiry;

use std::{fmt, path::Path, time::Duration};

use rustls::{
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime},
    sign::CertifiedKey,
};
use webpki::{EndEntityCert, KeyUsage};

use self::expiry::Validity;
pub(crate) use self::expiry::{ExpiryMonitor, warn_once_a_day};
use crate::util::{
    cryptography::provider,
    saved_text::{
        pem::{self, Parsed},
        shown_path,
    },
};

/// A PEM file with at least one certificate. `Display` prints the command-line flag and the file's path.
#[derive(Clone)]
pub(crate) struct CertificateFile {
    flag: &'static str,
    path: String,
    content: Parsed<Vec<CertificateDer<'static>>>,
    validity: Option<Validity>,
}

/// An error in a certificate or key file. The message never includes the file's content.
#[derive(Debug, thiserror::Error)]
#[error("{path}: {reason}")]
pub(crate) struct FileError {
    pub(crate) path: String,
    pub(crate) reason: String,
}

/// The side of a TLS connection that presents a certificate.
#[derive(Clone, Copy)]
pub(crate) enum Usage {
    Server,
    Client,
}

impl CertificateFile {
    /// Reads a certificate and its intermediates. The chain is valid until the earliest expiry.
    pub(crate) fn chain(flag: &'static str, path: &Path) -> Result<Self, FileError> {
        let content = read(path, pem::certificates)?;
        let file = Self { flag, path: shown_path(path), content, validity: None };
        let reason = match file.leaf() {
            Ok(_) => return Ok(Self { validity: file.validities().min_by_key(|period| period.not_after), ..file }),
            Err(webpki::Error::UnsupportedCertVersion) => {
                "it is an X.509 version 1 certificate: issue it with a subjectAltName extension".to_owned()
            }
            Err(error) => format!("its first certificate is damaged or unsupported ({error})"),
        };
        Err(FileError { path: file.path, reason })
    }

    /// Reads a CA bundle. Only the certificate that expires last is monitored, since bundles often contain expired
    /// ones.
    pub(crate) fn authorities(flag: &'static str, path: &Path) -> Result<Self, FileError> {
        let content = read(path, pem::certificates)?;
        let file = Self { flag, path: shown_path(path), content, validity: None };
        match file.certificates().iter().position(|der| webpki::anchor_from_trusted_cert(der).is_err()) {
            Some(index) => Err(FileError { path: file.path, reason: format!("certificate {} is damaged", index + 1) }),
            None => Ok(Self { validity: file.validities().max_by_key(|period| period.not_after), ..file }),
        }
    }

    /// Reads the private key of the first certificate.
    pub(crate) fn read_key(&self, path: &Path) -> Result<Parsed<PrivateKeyDer<'static>>, FileError> {
        read(path, |bytes| {
            let key = pem::private_key(bytes)?;
            match CertifiedKey::from_der(self.certificates().to_vec(), key.value.clone_key(), &provider()) {
                Ok(_) => Ok(key),
                Err(rustls::Error::InconsistentKeys(_)) => {
                    Err(format!("it is not the key of the first certificate in {}", self.path))
                }
                Err(_) => Err("the key is damaged, or not RSA (2048 to 4096 bits), P-256, P-384 or Ed25519".to_owned()),
            }
        })
    }

    pub(crate) fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.content.value
    }

    /// Returns the file's text in UTF-8.
    pub(crate) fn pem(&self) -> &[u8] {
        self.content.pem.as_bytes()
    }

    pub(crate) fn missing_usage(&self, usage: Usage) -> Option<String> {
        let name = match usage {
            Usage::Server => "serverAuth",
            Usage::Client => "clientAuth",
        };
        // No CA is needed here, because webpki checks the key usage before it looks for an issuer.
        matches!(self.verify(&[], usage), Err(webpki::Error::RequiredEkuNotFoundContext(_)))
            .then(|| format!("{self} lacks the extended key usage {name}"))
    }

    /// Returns an error message if a TLS client would reject the certificate for `name`, a host name or IP address.
    pub(crate) fn missing_name(&self, name: &str) -> Option<String> {
        let checked = self.leaf().ok()?.verify_is_valid_for_subject_name(&ServerName::try_from(name).ok()?);
        checked.is_err().then(|| format!("{self} lacks the name {name} in its subjectAltName"))
    }

    /// Whether the leaf certificate has no DNS name or IP address. Clients ignore the common name.
    #[cfg(feature = "gateway")]
    pub(crate) fn has_no_names(&self) -> bool {
        // Force a name mismatch: webpki exposes a certificate's IP addresses only in that error.
        let nobody = ServerName::from(std::net::IpAddr::from([0; 4]));
        let checked = self.leaf().and_then(|leaf| leaf.verify_is_valid_for_subject_name(&nobody));
        matches!(checked, Err(webpki::Error::CertNotValidForName(names)) if names.presented.is_empty())
    }

    pub(crate) fn dns_names(&self) -> Vec<String> {
        self.leaf().map_or_default(|leaf| leaf.valid_dns_names().map(str::to_owned).collect())
    }

    /// Verifies the chain at the start of its validity period, so that expiry causes no error here. [`ExpiryMonitor`]
    /// reports expiry separately.
    pub(crate) fn verify(&self, authorities: &[CertificateDer<'_>], usage: Usage) -> Result<(), webpki::Error> {
        let anchors: Vec<_> = authorities.iter().map(webpki::anchor_from_trusted_cert).collect::<Result<_, _>>()?;
        let start = self.validities().map(|period| period.not_before).max().unwrap_or_default();
        let time = UnixTime::since_unix_epoch(Duration::from_secs(start));
        let usage = match usage {
            Usage::Server => KeyUsage::server_auth(),
            Usage::Client => KeyUsage::client_auth(),
        };
        let algorithms = provider().signature_verification_algorithms.all;
        let intermediates = &self.certificates()[1..];
        self.leaf()?.verify_for_usage(algorithms, &anchors, intermediates, time, usage, None, None).map(drop)
    }

    fn leaf(&self) -> Result<EndEntityCert<'_>, webpki::Error> {
        EndEntityCert::try_from(&self.certificates()[0])
    }

    fn validities(&self) -> impl Iterator<Item = Validity> {
        self.certificates().iter().zip(1..).filter_map(|(der, position)| Validity::parse(der, position))
    }
}

impl fmt::Display for CertificateFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "--{} {}", self.flag, self.path)
    }
}

/// Omits the file's content, which may include the private key.
impl fmt::Debug for CertificateFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

fn read<T>(path: &Path, parse: impl FnOnce(&[u8]) -> Result<T, String>) -> Result<T, FileError> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string());
    bytes.and_then(|bytes| parse(&bytes)).map_err(|reason| FileError { path: shown_path(path), reason })
}
