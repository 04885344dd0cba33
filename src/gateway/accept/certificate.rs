//! The `wss://` certificate, reloaded when its files change so that a renewal needs no restart.

use std::{error::Error, sync::Arc};

use parking_lot::RwLock;
use rustls::ServerConfig;
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;

use crate::{
    certificate::{CertificateFile, ExpiryMonitor, Usage},
    gateway::{GatewayError, GatewayTls},
    util::{changing_files::ChangingFiles, saved_text::shown_path, task::spawn, threads},
};

/// The last certificate that loaded successfully. Cheap to clone.
#[derive(Clone)]
pub(in crate::gateway) struct Certificate {
    loaded: Arc<RwLock<Loaded>>,
    _following: Arc<AbortOnDropHandle<()>>,
}

struct Loaded {
    config: Arc<ServerConfig>,
    _expiry: ExpiryMonitor,
}

impl Certificate {
    /// Loads the files, and reloads them on every change until the last clone is dropped.
    ///
    /// # Errors
    /// [`GatewayError::Tls`] if the files cannot be used. Later errors are logged, and the last good certificate stays.
    pub(in crate::gateway) async fn read(files: GatewayTls) -> Result<Self, GatewayError> {
        let mut changes = ChangingFiles::new([files.certificate.clone(), files.key.clone()]);
        let loaded = Arc::new(RwLock::new(load(&files).await?));
        let renewed = Arc::clone(&loaded);
        let following = spawn(async move {
            loop {
                changes.changed().await;
                match load(&files).await {
                    Ok(new) => {
                        *renewed.write() = new;
                        tracing::info!("players get the renewed certificate from now on");
                    }
                    // A renewal may be half done, with only the certificate or only the key replaced.
                    Err(error) => tracing::warn!(%error, "the renewed certificate cannot be used yet"),
                }
            }
        });
        Ok(Self { loaded, _following: Arc::new(AbortOnDropHandle::new(following)) })
    }

    pub(super) fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(Arc::clone(&self.loaded.read().config))
    }
}

async fn load(files: &GatewayTls) -> Result<Loaded, GatewayError> {
    let paths = files.clone();
    let read = threads::blocking(move || server_config(&paths)).await.map_err(|error| unusable(files, &error))?;
    let (config, chain) = read.map_err(|error| unusable(files, &error))?;
    let nameless = chain.has_no_names().then(|| format!("{chain} has no subjectAltName"));
    for flaw in nameless.into_iter().chain(chain.missing_usage(Usage::Server)) {
        tracing::warn!("{flaw}, so browsers refuse it");
    }
    Ok(Loaded { config: Arc::new(config), _expiry: ExpiryMonitor::start(&chain) })
}

fn server_config(files: &GatewayTls) -> Result<(ServerConfig, CertificateFile), Box<dyn Error + Send + Sync>> {
    let chain = CertificateFile::chain("gateway-tls-cert", &files.certificate)?;
    let key = chain.read_key(&files.key)?;
    let config = ServerConfig::builder_with_provider(Arc::new(crate::util::cryptography::provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain.certificates().to_vec(), key.value)?;
    Ok((config, chain))
}

fn unusable(files: &GatewayTls, error: &impl ToString) -> GatewayError {
    GatewayError::Tls {
        certificate: shown_path(&files.certificate),
        key: shown_path(&files.key),
        source: std::io::Error::other(error.to_string()),
    }
}
