//! `roomraft raise-shards`: spreads each room type over more slots of a Redis Cluster.

use clap::Args;
use indicatif::ProgressBar;
use serde_json::json;

use super::{Failure, output};
use crate::{
    adapter::AdapterError,
    node::config::RedisArguments,
    redis::{MovedRooms, raise_shards},
    registry::Rejection,
};

/// Raise --redis-shards of a running registry; safe to repeat
///
/// Servers use the new number at once, without a restart. Named rooms that sleep move to their new shards; run the command
/// again for those that were awake. The number can never be lowered.
#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// The new number of shards for each room type: a multiple of the current one, up to 64
    #[arg(value_parser = clap::value_parser!(u32).range(1..=64))]
    shards: u32,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    redis: RedisArguments,
}

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let (options, warnings) = arguments.redis.options().map_err(|error| Failure::Configuration(error.to_string()))?;
    output::warnings(&warnings);
    let shards = arguments.shards;
    let spinner = ProgressBar::new_spinner();
    let progress = |rooms: &MovedRooms| spinner.set_message(format!("named rooms moved: {}", rooms.moved));
    let outcome = super::runtime()?.block_on(raise_shards(options, shards, &progress));
    spinner.finish_and_clear();
    let MovedRooms { moved, remaining, conflicts } = outcome.map_err(failure)?;
    if arguments.json {
        output::json(&json!({ "shards": shards, "moved": moved, "remaining": remaining, "conflicts": conflicts }));
    } else {
        output::line(&format!("shards per room type: {shards}\nnamed rooms moved: {moved}"));
        if remaining > 0 {
            output::line(&format!("named rooms in use, not moved: {remaining} (run this again once they sleep)"));
        }
    }
    let Some(first) = conflicts.first() else { return Ok(()) };
    Err(Failure::Fault(format!(
        "rooms such as {first} were not moved, because their new shard has another room with the same id, as after a \
         loss of data in Redis: both are kept, and --json lists the ids"
    )))
}

fn failure(error: AdapterError) -> Failure {
    Failure::Fault(match error {
        AdapterError::Rejected(Rejection::Invalid(problem)) => problem,
        error => format!("Redis: {error}. Run the command again to continue"),
    })
}
