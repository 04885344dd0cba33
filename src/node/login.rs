//! Keeps the login's keys up to date from their file or URL, so that they can be rotated without a restart.

use std::{
    error::Error,
    path::{Path, PathBuf},
    sync::Arc,
};

use async_trait::async_trait;
use tokio::{sync::watch, task::JoinHandle};
use tokio_util::task::AbortOnDropHandle;

use super::{
    config::{ConfigError, KeySource, Login},
    key_download::{DownloadError, download},
    key_refresh::KeyRefresh,
};
use crate::{
    gateway::{AuthError, Authenticator, SignedTokens, User},
    health::{Health, HealthProblem, ProblemKind},
    util::{changing_files::ChangingFiles, task::spawn},
};

/// Publishes the token verifier with the current keys.
type Current = watch::Sender<Arc<SignedTokens>>;

/// Verifies tokens with the last well-formed keys.
#[derive(Debug)]
pub(super) struct ReloadingLogin {
    tokens: watch::Receiver<Arc<SignedTokens>>,
    /// Requests a new key download; `None` unless the keys come from a URL.
    refresh: Option<KeyRefresh>,
    _reloading: Option<AbortOnDropHandle<()>>,
    /// Verifies the tokens with HS256, if the others have public keys.
    secret: Option<Box<Self>>,
}

impl ReloadingLogin {
    /// Starts reloading the keys. Fails if the key URL returns something unusable.
    pub(super) async fn start(login: Login) -> Result<Self, ConfigError> {
        let secret = match login.secret {
            Some(secret) => Some(Box::new(Box::pin(Self::start(*secret)).await?)),
            None => None,
        };
        for warning in login.tokens.warnings() {
            tracing::warn!("{warning}");
        }
        let (current, tokens) = watch::channel(Arc::new(login.tokens));
        let (refresh, task) = match login.source {
            KeySource::Pipe => (None, None),
            KeySource::File(path, changes) => (None, Some(spawn(follow_file(path, changes, current)))),
            KeySource::Url(url) => Some(follow_url(url, current).await?).unzip(),
        };
        // Only the first download: later, a provider may well have revoked all its keys.
        if let Some(problem) = tokens.borrow().why_empty().filter(|_| secret.is_none()) {
            return Err(ConfigError::flag("jwt-key", problem, "give the URL of your provider's key set"));
        }
        Ok(Self { tokens, refresh, _reloading: task.map(AbortOnDropHandle::new), secret })
    }

    pub(super) fn keys(&self) -> LoginKeys {
        LoginKeys(self.tokens.clone())
    }

    fn tokens(&self) -> Arc<SignedTokens> {
        Arc::clone(&self.tokens.borrow())
    }
}

/// Observes the keys of a [`ReloadingLogin`].
pub(super) struct LoginKeys(watch::Receiver<Arc<SignedTokens>>);

impl LoginKeys {
    /// Lists a health problem until the first keys arrive, or the game replaces the login with its own.
    pub(super) fn report_while_missing(mut self, health: &Health) {
        let has_come = |tokens: &Arc<SignedTokens>| tokens.has_keys() || tokens.why_empty().is_some();
        if has_come(&self.0.borrow()) {
            return;
        }
        let message = "the login keys could not be downloaded, so nobody can log in: check the provider of --jwt-key; \
                       the log has the error";
        let listed =
            health.report(HealthProblem { kind: ProblemKind::NoLoginKeys, room_id: None, message: message.to_owned() });
        spawn(async move {
            let _listed = listed;
            let _ = self.0.wait_for(has_come).await;
        });
    }
}

#[async_trait]
impl Authenticator for ReloadingLogin {
    async fn authenticate(&self, token: &str) -> Result<User, AuthError> {
        if let Some(secret) = self.secret.as_ref().filter(|_| SignedTokens::needs_secret(token)) {
            return secret.authenticate(token).await;
        }
        if let Some(refresh) = self.refresh.as_ref().filter(|_| self.tokens().lacks_key_of(token)) {
            let is_current = refresh.request().await;
            // The provider may have a new key, which other servers know.
            if !is_current && self.tokens().lacks_key_of(token) {
                return Err(AuthError::without_keys());
            }
        }
        self.tokens().authenticate(token).await
    }

    fn accepts_url_token(&self) -> bool {
        self.tokens.borrow().accepts_url_token()
    }
}

async fn follow_file(path: PathBuf, mut changes: ChangingFiles, current: Current) {
    loop {
        changes.changed().await;
        match reload(&path, &current).await {
            Ok(()) => tracing::info!(?path, "reloaded the login key"),
            Err(error) => tracing::warn!(?path, %error, "cannot reload the login key; the previous one stays in use"),
        }
    }
}

async fn reload(path: &Path, current: &Current) -> Result<(), Box<dyn Error>> {
    let key = tokio::fs::read(path).await?;
    let new = current.borrow().with_key(&key)?;
    replace(current, new);
    Ok(())
}

/// Downloads the keys and starts refreshing them. Startup continues if the identity provider is down: even without
/// logins, this node counts towards the quorum and serves players who already have a seat.
async fn follow_url(url: String, current: Current) -> Result<(KeyRefresh, JoinHandle<()>), ConfigError> {
    let first = download_keys(url.clone(), current.clone()).await;
    match &first {
        Ok(()) => {}
        Err(DownloadError::Outage(error)) => {
            tracing::warn!(error, "cannot download the login keys; nobody can log in until that succeeds");
        }
        Err(DownloadError::Unusable(problem)) => {
            let fix = "give the URL of your provider's key set; for a private CA, set SSL_CERT_FILE";
            return Err(ConfigError::flag("jwt-key", format!("the download cannot be used ({problem})"), fix));
        }
    }
    let (refresh, task) = KeyRefresh::new(first.is_ok(), move || refresh_keys(url.clone(), current.clone()));
    Ok((refresh, spawn(task)))
}

async fn refresh_keys(url: String, current: Current) -> bool {
    let effect = if current.borrow().has_keys() { "the previous ones stay in use" } else { "nobody can log in" };
    let outcome = download_keys(url, current).await;
    if let Err(error) = &outcome {
        tracing::warn!(%error, "cannot download the login keys; {effect}");
    }
    outcome.is_ok()
}

async fn download_keys(url: String, current: Current) -> Result<(), DownloadError> {
    let body = download(url).await?;
    let new = current.borrow().with_key(&body).map_err(|error| DownloadError::Unusable(error.to_string()))?;
    replace(&current, new);
    tracing::debug!("downloaded the login keys");
    Ok(())
}

fn replace(current: &Current, new: SignedTokens) {
    let new = Arc::new(new);
    let old = current.send_replace(Arc::clone(&new));
    for warning in new.warnings().filter(|warning| old.warnings().all(|logged| logged != *warning)) {
        tracing::warn!("{warning}");
    }
}
