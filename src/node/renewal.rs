//! Takes up a changed cluster secret while the node runs. Certificates in PEM files are followed by those who use them.

use std::{error::Error, path::PathBuf};

use super::config;
use crate::{
    ops::OpsToken,
    quic::ClusterSecret,
    util::{changing_files::ChangingFiles, threads},
};

/// The file of the cluster secret, and who must hear of a change.
pub(super) struct SecretFile {
    pub(super) path: PathBuf,
    pub(super) changes: ChangingFiles,
    pub(super) secret: ClusterSecret,
    /// The operators' token, if it follows from the secret.
    pub(super) token: Option<OpsToken>,
    /// Whether a new line is accepted even if it looks like a mistake.
    pub(super) verbatim: bool,
}

impl SecretFile {
    /// Takes up each change. Never ends.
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
        // Stretching a secret takes a tenth of a second of the processor.
        let new = threads::blocking(move || config::secret(Some(&path))).await??.ok_or("there is no secret")?;
        match new.flaw_added_to(&self.secret) {
            Some(flaw) if !self.verbatim => Err(flaw.into()),
            _ => Ok(new),
        }
    }
}
