//! Reads the cluster secret, the operators' token, the backend key and the Redis password from files or the
//! environment.
//!
//! The cluster secret is never taken from the command line and never written to a log.

use std::{io::ErrorKind, path::Path};

use super::ConfigError;
use crate::{
    quic::{ClusterSecret, SecretError},
    util::saved_text::{
        flaw::{of_secret, of_setting},
        text_file,
    },
};

/// Environment variable that holds the cluster secret.
const SECRET_VARIABLE: &str = "ROOMRAFT_SECRET";
/// Environment variable that holds the path of the cluster secret's file.
const SECRET_FILE_VARIABLE: &str = "ROOMRAFT_SECRET_FILE";
/// Environment variable that holds the operators' token. If unset, the token is derived from the cluster secret.
const OPS_TOKEN_VARIABLE: &str = "ROOMRAFT_OPS_TOKEN";
/// Environment variable that holds the backend key. The game's backend service needs the key for its routes.
const BACKEND_KEY_VARIABLE: &str = "ROOMRAFT_BACKEND_KEY";
/// Environment variable that holds the secrets that sign webhooks.
pub(super) const WEBHOOK_SECRET_VARIABLE: &str = "ROOMRAFT_WEBHOOK_SECRET";

/// Environment variable that holds the Redis password.
const REDIS_PASSWORD_VARIABLE: &str = "ROOMRAFT_REDIS_PASSWORD";

/// Environment variables that have no equivalent flag.
pub(super) const VARIABLES: [&str; 5] =
    [SECRET_VARIABLE, OPS_TOKEN_VARIABLE, BACKEND_KEY_VARIABLE, WEBHOOK_SECRET_VARIABLE, REDIS_PASSWORD_VARIABLE];

/// Reads the cluster secret from `file` if given, otherwise from the environment. Returns `None` if neither is set.
pub(crate) fn secret(file: Option<&Path>) -> Result<Option<ClusterSecret>, ConfigError> {
    let (source, text) = match (file, variable(SECRET_VARIABLE)) {
        (Some(path), _) => ("--secret-file", secret_text(path)?),
        (None, Some(text)) => (SECRET_VARIABLE, text),
        (None, None) => return Ok(None),
    };
    ClusterSecret::parse(&text).map(Some).map_err(|error| ConfigError::new(&format!("{source}: {error}")))
}

fn secret_text(path: &Path) -> Result<String, ConfigError> {
    ClusterSecret::read_text(path).map_err(|error| match error {
        SecretError::Unreadable { path, source } if source.kind() == ErrorKind::InvalidData => {
            let problem = format!("{path} is binary or UTF-16 (as PowerShell's > writes it)");
            ConfigError::flag("secret-file", problem, "save the secret as UTF-8 text without a byte order mark")
        }
        error => ConfigError::new(&format!("--secret-file: {error}")),
    })
}

/// Whether a secret is asked for, even by an empty variable. Does not read the file, which may be a pipe.
pub(super) fn is_given(file: Option<&Path>) -> bool {
    file.is_some() || std::env::var_os(SECRET_VARIABLE).is_some()
}

pub(super) fn backend_key() -> Result<Option<String>, ConfigError> {
    token(BACKEND_KEY_VARIABLE)
}

pub(crate) fn ops_token() -> Result<Option<String>, ConfigError> {
    token(OPS_TOKEN_VARIABLE)
}

fn token(name: &str) -> Result<Option<String>, ConfigError> {
    let Some(token) = variable(name) else { return Ok(None) };
    let Some((_, problem)) = of_secret(&token) else { return Ok(Some(token.trim().to_owned())) };
    let fix = "give nothing but the value, on all nodes and in the programs that send it";
    Err(ConfigError::new(&format!("{name} {problem}: {fix}")))
}

/// Whether `secret_file` came from the command line rather than the environment.
pub(crate) fn is_from_command_line(secret_file: Option<&Path>) -> bool {
    secret_file.is_some_and(|file| std::env::var_os(SECRET_FILE_VARIABLE).is_none_or(|named| named != *file))
}

/// Reads the Redis password from `file` if given, otherwise from the environment. Returns `None` if neither is set.
pub(super) fn redis_password(file: Option<&Path>) -> Result<Option<String>, ConfigError> {
    let (source, password) = match (file, variable(REDIS_PASSWORD_VARIABLE)) {
        (Some(path), _) => {
            let refuse = |problem| {
                ConfigError::flag("redis-password-file", problem, "name a file whose first line is the password")
            };
            let text = text_file::read(path).map_err(refuse)?;
            let line = text.lines().find(|line| !line.is_empty());
            let line = line.ok_or_else(|| refuse(format!("{} holds no password", path.display())))?;
            ("--redis-password-file", line.to_owned())
        }
        (None, Some(password)) => (REDIS_PASSWORD_VARIABLE, password),
        (None, None) => return Ok(None),
    };
    // A password is not trimmed.
    let Some(problem) = of_setting(&password).or_else(|| Some(of_secret(&password)?.1)) else {
        return Ok(Some(password));
    };
    let fix = "give nothing but the password. If Redis has exactly this one, put it into the URL, percent-encoded";
    Err(ConfigError::new(&format!("the password in {source} {problem}: {fix}")))
}

/// Reads an environment variable. Returns `None` if it is unset or blank.
pub(super) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.trim().is_empty())
}
