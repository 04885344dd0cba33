//! Checks that `--serve` names a folder, and would publish nothing private.

use std::path::{Path, PathBuf};

use super::{Backend, ConfigError, NodeArguments, NodeConfig, RoomSpec};
use crate::node::folder::would_serve;

/// `config` is the file of `--config`, which the merged settings no longer name.
pub(super) fn served_folder(
    given: &NodeArguments,
    config: Option<&Path>,
    node: &NodeConfig,
) -> Result<Option<PathBuf>, ConfigError> {
    let Some(root) = &given.serve else { return Ok(None) };
    let unusable = |problem: &dyn std::fmt::Display| {
        ConfigError::flag("serve", format!("{}: {problem}", root.display()), "name the folder that has index.html")
    };
    root.read_dir().map_err(|error| unusable(&error))?;
    let data_dir = match &node.backend {
        Backend::Raft(raft, _) => Some(&*raft.data_dir),
        Backend::Redis(_, data_dir) => Some(&**data_dir),
        Backend::Memory(_) => None,
    };
    let private = [
        ("secret-file", given.secret_file.as_deref()),
        ("key", given.key.as_deref()),
        ("gateway-tls-key", given.gateway_tls_key.as_deref()),
        ("jwt-key", given.jwt_key.as_deref().filter(|path| path.exists())),
        ("jwt-secret-file", given.jwt_secret_file.as_deref()),
        ("redis-key", given.redis_key.as_deref()),
        ("redis-password-file", given.redis_password_file.as_deref()),
        ("config", config),
        ("data-dir", data_dir),
    ];
    let scripts = node.rooms.values().filter_map(RoomSpec::script).flat_map(|spec| spec.script.files());
    let private = private.into_iter().filter_map(|(flag, path)| Some((flag, path?)));
    for (flag, path) in private.chain(scripts.map(|path| ("room", path.as_path()))) {
        if would_serve(root, path).map_err(|error| unusable(&error))? {
            let problem = format!("everybody could download {} (--{flag})", path.display());
            return Err(ConfigError::flag("serve", problem, "put the page into a folder of its own, and serve that"));
        }
    }
    let resolved = root.canonicalize().map_err(|error| unusable(&error))?;
    if let Some(data_dir) = data_dir.filter(|path| path.canonicalize().is_ok_and(|path| resolved.starts_with(path))) {
        let problem = format!("{} is inside {} (--data-dir)", root.display(), data_dir.display());
        return Err(ConfigError::flag("serve", problem, "keep the page and the data in separate folders"));
    }
    // A game may change its working directory.
    std::path::absolute(root).map(Some).map_err(|error| unusable(&error))
}
