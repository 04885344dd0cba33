//! The Redis flags of `node`, reused by other commands that connect to Redis.

use clap::{ArgMatches, Args, Command, FromArgMatches};

use super::{ConfigError, Findings, NodeArguments, merged, redis::redis, stray_text::check};
use crate::redis::RedisOptions;

/// The flags of `node` that `RedisArguments` accepts in addition to the `--redis-*` flags.
const OTHER_FLAGS: [&str; 5] = ["server_ttl_ms", "room_ttl_ms", "snapshot_ttl_ms", "room_snapshot_bytes_max", "config"];

/// The Redis subset of [`NodeArguments`]. Flag names, variables and help are shared, so a node's settings work
/// unchanged in other commands.
#[derive(Debug)]
pub(crate) struct RedisArguments(Box<NodeArguments>);

impl RedisArguments {
    /// Builds the Redis options for a new registry, and returns them with any configuration warnings.
    pub(crate) fn options(&self) -> Result<(RedisOptions, Vec<String>), ConfigError> {
        check(&self.0)?;
        let mut findings = Findings::default();
        let options = redis(&merged(NodeArguments::clone(&self.0))?, &mut findings)?;
        Ok((options, findings.warnings))
    }
}

impl Args for RedisArguments {
    fn augment_args(command: Command) -> Command {
        let node = NodeArguments::augment_args(Command::new("node"));
        let is_wanted = |id: &str| id.starts_with("redis_") || OTHER_FLAGS.contains(&id);
        let flags = node.get_arguments().filter(|flag| is_wanted(flag.get_id().as_str()));
        command.args(flags.map(|flag| flag.clone().help_heading("Redis (use the settings of the servers on Redis)")))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for RedisArguments {
    fn from_arg_matches(given: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self(Box::new(NodeArguments {
            redis_url: given.get_many("redis_url").map(|urls| urls.cloned().collect()),
            redis_user: given.get_one("redis_user").cloned(),
            redis_password_file: given.get_one("redis_password_file").cloned(),
            redis_ca: given.get_one("redis_ca").cloned(),
            redis_cert: given.get_one("redis_cert").cloned(),
            redis_key: given.get_one("redis_key").cloned(),
            redis_prefix: given.get_one("redis_prefix").cloned(),
            redis_channel: given.get_one("redis_channel").cloned(),
            config: given.get_one("config").cloned(),
            redis_shards: given.get_one("redis_shards").copied(),
            redis_call_max_ms: given.get_one("redis_call_max_ms").copied(),
            server_ttl_ms: given.get_one("server_ttl_ms").copied(),
            room_ttl_ms: given.get_one("room_ttl_ms").copied(),
            snapshot_ttl_ms: given.get_one("snapshot_ttl_ms").copied(),
            room_snapshot_bytes_max: given.get_one("room_snapshot_bytes_max").copied(),
            ..NodeArguments::default()
        })))
    }

    fn update_from_arg_matches(&mut self, given: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(given).map(|new| *self = new)
    }
}
