//! Downloads the identity provider's public keys, which verify login tokens.

use std::{io::ErrorKind, time::Duration};

use rustls::crypto::CryptoProvider;
use ureq::{
    Agent, Error,
    tls::{Certificate, RootCerts, TlsConfig},
};

use crate::util::{cryptography, threads};

/// Timeout for downloading the keys: half of the default login timeout.
const DOWNLOAD_MAX: Duration = Duration::from_secs(5);
/// Size limit of a downloaded key set. Real key sets are only a few kilobytes.
const BYTES_MAX: u64 = 1024 * 1024;

#[derive(Debug, thiserror::Error)]
pub(super) enum DownloadError {
    /// The provider cannot be reached or is overloaded.
    #[error("{0}")]
    Outage(String),
    /// A retry will not help: for example, the response has no keys, or the certificate is invalid.
    #[error("{0}")]
    Unusable(String),
}

impl From<Error> for DownloadError {
    fn from(error: Error) -> Self {
        let is_outage = match &error {
            Error::StatusCode(status) => matches!(status, 408 | 429 | 500..),
            // rustls reports a refused certificate as invalid data.
            Error::Io(error) => error.kind() != ErrorKind::InvalidData,
            Error::Timeout(_) | Error::HostNotFound | Error::ConnectionFailed | Error::ConnectProxyFailed(_) => true,
            _ => false,
        };
        if is_outage { Self::Outage(error.to_string()) } else { Self::Unusable(error.to_string()) }
    }
}

/// Downloads an `https://` URL and returns the response body.
pub(super) async fn download(url: String) -> Result<Vec<u8>, DownloadError> {
    let body = threads::blocking(move || get(&url)).await;
    Ok(body.map_err(|error| DownloadError::Outage(error.to_string()))??)
}

fn get(url: &str) -> Result<Vec<u8>, Error> {
    let provider = CryptoProvider::get_default().cloned().unwrap_or_else(|| cryptography::provider().into());
    let tls = TlsConfig::builder().unversioned_rustls_crypto_provider(provider).root_certs(roots()).build();
    // Allow only HTTPS: a redirect to plain HTTP would let an on-path attacker replace the keys.
    let config = Agent::config_builder().https_only(true).tls_config(tls).timeout_global(Some(DOWNLOAD_MAX));
    Agent::from(config.build()).get(url).call()?.body_mut().with_config().limit(BYTES_MAX).read_to_vec()
}

/// The system's root certificates, or Mozilla's if it has none.
fn roots() -> RootCerts {
    let system = rustls_native_certs::load_native_certs().certs;
    if system.is_empty() {
        return RootCerts::WebPki;
    }
    RootCerts::from(system.iter().map(|root| Certificate::from_der(root).to_owned()))
}
