//! Decides whether a node may start with a malformed secret, such as one that contains a comment or quotes.
//!
//! A cluster that already uses a malformed secret may keep it, because the certificates and the operator token are
//! derived from the secret. A new node rejects a malformed secret. The secret's text is never cleaned up, so the same
//! file always yields the same secret.

use std::{path::Path, time::Duration};

use super::{
    NodeFault,
    config::{Backend, ConfigError, NodeConfig},
};
use crate::{
    quic::ClusterSecret,
    redis::{
        RedisOptions,
        data_dir::{self as redis_dir, CLEAN_MARK},
        registry_exists,
    },
    util::private_files::create_file,
};

const RETRY_PAUSE: Duration = Duration::from_secs(1);

const STEPS: &str = "To change it, finish each step on all nodes before the next: (1) keep the first line unchanged and make \
                     the output of `roomraft cert secret` the second line, (2) swap the two lines, (3) delete the old line. \
                     The commands are in src/guide/emergencies.md#the-secret-has-leaked";

/// Rejects a malformed secret, or only warns if the cluster may already use it. Must run before anything is written to
/// the data directory or to Redis.
pub(super) async fn check(config: &NodeConfig) -> Result<(), NodeFault> {
    let Some(flaw) = config.secret().and_then(ClusterSecret::flaw) else { return Ok(()) };
    if config.secret_verbatim || (!has(&config.backend, CLEAN_MARK) && may_have_run(&config.backend).await?) {
        tracing::warn!("{flaw}. It is used as it is, since the cluster may depend on it. {STEPS}");
        return Ok(());
    }
    let fix = "put nothing but the secret into --secret-file or ROOMRAFT_SECRET. To join a cluster that already runs with \
               exactly this text, set --secret-verbatim true";
    Err(ConfigError::new(&format!("{flaw}: {fix}")).into())
}

/// Creates the [`CLEAN_MARK`] file if the secret is well-formed. Blocks briefly.
pub(super) fn remember(config: &NodeConfig) {
    if config.secret().is_some_and(|secret| secret.stays_clean)
        && let Some(folder) = data_dir(&config.backend)
        && let Err(error) = create_file(&folder.join(CLEAN_MARK))
    {
        tracing::warn!(%error, "cannot create {CLEAN_MARK} in the data directory");
    }
}

/// Whether this node may have run before. On Redis, an existing registry also counts as an earlier run.
pub(super) async fn may_have_run(backend: &Backend) -> Result<bool, NodeFault> {
    Ok(match backend {
        // Also check Redis, because servers on the Redis backend often start with an empty data directory.
        Backend::Redis(options, _) => has(backend, redis_dir::FILE) || fleet_exists(options).await?,
        Backend::Raft(..) => has(backend, "identity.json"),
        // The memory backend leaves no trace of earlier runs, so assume there was one.
        Backend::Memory(_) => true,
    })
}

fn has(backend: &Backend, file: &str) -> bool {
    data_dir(backend).is_some_and(|folder| folder.join(file).exists())
}

async fn fleet_exists(options: &RedisOptions) -> Result<bool, NodeFault> {
    loop {
        match registry_exists(options).await {
            Err(error) if error.is_temporary() => tracing::warn!(%error, "waiting for Redis"),
            answer => return answer.map_err(|error| NodeFault::Backend(error.to_string())),
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

fn data_dir(backend: &Backend) -> Option<&Path> {
    match backend {
        Backend::Raft(config, _) => Some(&config.data_dir),
        Backend::Redis(_, folder) => Some(folder),
        Backend::Memory(_) => None,
    }
}
