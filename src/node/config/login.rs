//! Configuration of player authentication.

use std::path::{Path, PathBuf};

use super::{ConfigError, NodeArguments, split};
use crate::{
    gateway::{InvalidKey, SignedTokens},
    util::{changing_files::ChangingFiles, saved_text::shown_path},
};

/// Settings for authenticating players with signed tokens.
#[derive(Debug, Clone)]
pub(crate) struct Login {
    pub(crate) tokens: SignedTokens,
    pub(crate) source: KeySource,
    /// The secret that is accepted beside public keys, while a provider changes from one to the other.
    pub(crate) secret: Option<Box<Self>>,
}

/// The source of the keys that verify players' tokens.
#[derive(Debug, Clone)]
pub(crate) enum KeySource {
    File(PathBuf, ChangingFiles),
    /// A pipe, which cannot be reloaded.
    Pipe,
    /// A key set URL. The keys are downloaded later.
    Url(String),
}

/// Builds the login settings from the `--jwt-*` flags. Returns `None` if players need no token.
pub(super) fn login(given: &NodeArguments) -> Result<Option<Login>, ConfigError> {
    let accepted = |flag, values| match split(values, ',') {
        None => Ok(Vec::new()),
        Some(_) if given.jwt_key.is_none() && given.jwt_secret_file.is_none() => Err(ConfigError::flag(
            flag,
            "given without --jwt-key or --jwt-secret-file",
            "name the key too, or no token is checked",
        )),
        Some(values) if values.is_empty() => Err(ConfigError::flag(flag, "empty", "give a value, or leave it out")),
        Some(values) => Ok(values),
    };
    let audiences = accepted("jwt-audience", given.jwt_audience.as_deref())?;
    let issuers = accepted("jwt-issuer", given.jwt_issuer.as_deref())?;
    let login = |(tokens, source): (SignedTokens, KeySource), secret: Option<Login>| Login {
        tokens: tokens.issued_by(issuers.clone()),
        source,
        secret: secret.map(Box::new),
    };
    let read = |secret: &[u8]| Ok(SignedTokens::from_secret(secret)?.issued_for(audiences.clone()));
    let secret = given.jwt_secret_file.as_ref().map(|path| from_file("jwt-secret-file", path, read)).transpose()?;
    let secret = secret.map(|secret| login(secret, None));
    let Some(path) = &given.jwt_key else { return Ok(secret) };
    let public = match path.to_str().filter(|text| is_url(text)) {
        Some(url) => from_url(url, audiences)?,
        None => from_file("jwt-key", path, |key| SignedTokens::for_audiences(key, audiences))?,
    };
    Ok(Some(login(public, secret)))
}

fn is_url(text: &str) -> bool {
    text.starts_with("https://") || text.starts_with("http://")
}

fn from_url(url: &str, audiences: Vec<String>) -> Result<(SignedTokens, KeySource), ConfigError> {
    if !url.starts_with("https://") {
        return Err(ConfigError::flag("jwt-key", "keys from http:// could be replaced in transit", "use https://"));
    }
    if audiences.is_empty() {
        let fix = "set --jwt-audience, or tokens for other applications of the provider would be accepted";
        return Err(ConfigError::flag("jwt-key", "keys from a URL need an audience", fix));
    }
    Ok((SignedTokens::without_keys(audiences), KeySource::Url(url.to_owned())))
}

fn from_file(
    flag: &str,
    path: &Path,
    read: impl FnOnce(&[u8]) -> Result<SignedTokens, InvalidKey>,
) -> Result<(SignedTokens, KeySource), ConfigError> {
    let refuse = |problem: String| ConfigError::flag(flag, shown_path(path), problem);
    let source = if path.is_file() {
        KeySource::File(path.to_owned(), ChangingFiles::new([path.to_owned()]))
    } else {
        KeySource::Pipe
    };
    let key = std::fs::read(path)
        .map_err(|error| refuse(format!("cannot be read ({error}): name a file with the key of your login")))?;
    Ok((read(&key).map_err(|error| refuse(error.to_string()))?, source))
}
