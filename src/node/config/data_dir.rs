//! Chooses the data directory.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::{ConfigError, NodeArguments};
use crate::{model::ServerId, util::raft_folder::has_raft_node};

const ROOT: &str = "roomraft-data";

pub(super) fn data_dir(given: &NodeArguments, server_id: &ServerId) -> Result<PathBuf, ConfigError> {
    if let Some(folder) = &given.data_dir {
        return Ok(folder.clone());
    }
    let name = server_id.as_str();
    if name.starts_with('.') || name.contains(['/', '\\']) {
        let problem = format!("the server id {name:?} cannot be a folder's name");
        return Err(ConfigError::flag("data-dir", problem, "name a folder"));
    }
    Ok(Path::new(ROOT).join(name))
}

/// Like [`data_dir`], but finds the rooms again if the default name, which is the host's, has changed.
pub(super) fn raft_data_dir(given: &NodeArguments, server_id: &ServerId) -> Result<PathBuf, ConfigError> {
    let named = data_dir(given, server_id)?;
    if given.data_dir.is_some() || given.server_id.is_some() || has_raft_node(&named) {
        return Ok(named);
    }
    let folders = fs::read_dir(ROOT).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut nodes = folders.filter(|folder| has_raft_node(folder));
    match (nodes.next(), nodes.next()) {
        (None, _) => Ok(named),
        (Some(only), None) => Ok(only),
        (Some(_), Some(_)) => {
            let problem = format!("{ROOT} has several nodes, and none with this host's name, {server_id}");
            Err(ConfigError::flag("data-dir", problem, "name this node's folder, or give a new node a --server-id"))
        }
    }
}
