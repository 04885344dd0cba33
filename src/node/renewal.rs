//! Reloads the cluster secret when its file changes. PEM certificates are reloaded by the modules that use them.

use std::{error::Error, path::PathBuf};

use super::config;
use crate::{
    ops::OpsToken,
    quic::ClusterSecret,
    util::{changing_files::ChangingFiles, threads},
};

/// The cluster secret's file and the shared values to update when it changes.
pub(super) struct SecretFile {
    pub(super) path: PathBuf,
    pub(super) changes: ChangingFiles,
    pub(super) secret: ClusterSecret,
    /// The operator token, if it is derived from the secret.
    pub(super) token: Option<OpsToken>,
}

impl SecretFile {
    /// Reloads the secret on every change. Never returns.
    pub(super) async fn follow(mut self) {
        loop {
            self.changes.changed().await;
            match self.read().await {
                Ok(new) => {
                    let tokens = new.accepted_ops_tokens();
                    self.secret.replace(&new);
                    tracing::info!(accepted = tokens.len(), "the cluster secret has changed");
                    if let Some(token) = &self.token {
                        token.replace(&tokens);
                    }
                }
                Err(error) => tracing::warn!(%error, "the changed cluster secret cannot be used: the former one stays"),
            }
        }
    }

    async fn read(&self) -> Result<ClusterSecret, Box<dyn Error + Send + Sync>> {
        let path = self.path.clone();
        // Key derivation takes about 100 ms of CPU time.
        Ok(threads::blocking(move || config::secret(Some(&path))).await??.ok_or("there is no secret")?)
    }
}
