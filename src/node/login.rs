//! Reloads the login key when its file changes, so that keys can be rotated without a restart.

use std::{
    error::Error,
    path::{Path, PathBuf},
    sync::Arc,
};

use async_trait::async_trait;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::{
    config::Login,
    gateway::{AuthError, Authenticator, SignedTokens, User},
    util::changing_files::ChangingFiles,
};

/// Verifies tokens with the last usable content of the key file.
#[derive(Debug)]
pub(super) struct ReloadingLogin {
    tokens: watch::Receiver<Arc<SignedTokens>>,
    _reloading: Option<AbortOnDropHandle<()>>,
}

impl ReloadingLogin {
    pub(super) fn start(login: Login) -> Self {
        for warning in login.tokens.warnings() {
            tracing::warn!("{warning}");
        }
        let (current, tokens) = watch::channel(Arc::new(login.tokens));
        let task = login.file.map(|(path, changes)| tokio::spawn(follow(path, changes, current)));
        Self { tokens, _reloading: task.map(AbortOnDropHandle::new) }
    }
}

#[async_trait]
impl Authenticator for ReloadingLogin {
    async fn authenticate(&self, token: &str) -> Result<User, AuthError> {
        let tokens = Arc::clone(&self.tokens.borrow());
        tokens.authenticate(token).await
    }

    fn accepts_url_token(&self) -> bool {
        self.tokens.borrow().accepts_url_token()
    }
}

async fn follow(path: PathBuf, mut changes: ChangingFiles, current: watch::Sender<Arc<SignedTokens>>) {
    loop {
        changes.changed().await;
        match reload(&path, &current).await {
            Ok(()) => tracing::info!(?path, "reloaded the login key"),
            Err(error) => tracing::warn!(?path, %error, "cannot reload the login key; the previous one stays in use"),
        }
    }
}

async fn reload(path: &Path, current: &watch::Sender<Arc<SignedTokens>>) -> Result<(), Box<dyn Error>> {
    let key = tokio::fs::read(path).await?;
    let old = Arc::clone(&current.borrow());
    let new = old.with_key(&key)?;
    for warning in new.warnings().filter(|warning| old.warnings().all(|logged| logged != *warning)) {
        tracing::warn!("{warning}");
    }
    current.send_replace(Arc::new(new));
    Ok(())
}
