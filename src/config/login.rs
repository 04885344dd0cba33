//! The part of a node's configuration about the players' login.

use std::path::PathBuf;

use super::{ConfigError, NodeArguments, split};
use crate::{
    gateway::SignedTokens,
    util::{changing_files::ChangingFiles, saved_text::shown_path},
};

/// The players' login with signed tokens.
#[derive(Debug, Clone)]
pub(crate) struct Login {
    pub(crate) tokens: SignedTokens,
    /// The key file; `None` for a pipe, which can be read only once.
    pub(crate) file: Option<(PathBuf, ChangingFiles)>,
}

/// `None` if players need no token.
pub(super) fn login(given: &NodeArguments) -> Result<Option<Login>, ConfigError> {
    let accepted = |flag, values| match split(values, ',') {
        None => Ok(Vec::new()),
        Some(_) if given.jwt_key.is_none() => {
            Err(ConfigError::flag(flag, "given without --jwt-key", "name the key too, or no token is checked"))
        }
        Some(values) if values.is_empty() => Err(ConfigError::flag(flag, "empty", "give a value, or leave it out")),
        Some(values) => Ok(values),
    };
    let audiences = accepted("jwt-audience", given.jwt_audience.as_deref())?;
    let issuers = accepted("jwt-issuer", given.jwt_issuer.as_deref())?;
    let Some(path) = &given.jwt_key else { return Ok(None) };
    let refuse = |problem: String| ConfigError::flag("jwt-key", shown_path(path), problem);
    let file = path.is_file().then(|| (path.clone(), ChangingFiles::new([path.clone()])));
    let key = std::fs::read(path)
        .map_err(|error| refuse(format!("cannot be read ({error}): name a file with the key of your login")))?;
    let tokens = SignedTokens::for_audiences(key, audiences).map_err(|error| refuse(error.to_string()))?;
    Ok(Some(Login { tokens: tokens.issued_by(issuers), file }))
}
