//! `roomraft rooms`: lists the rooms of the cluster, oldest first.

use clap::Args;
use serde_json::Value;

use super::{
    Failure, health, output,
    query::{Query, encoded},
};
use crate::util::printable;

#[derive(Debug, Args)]
pub(super) struct Arguments {
    #[command(flatten)]
    query: Query,
    /// Only rooms of this type
    #[arg(long = "type", value_name = "NAME")]
    room_type: Option<String>,
    /// Only rooms on this server
    #[arg(long, value_name = "NAME")]
    server: Option<String>,
    /// Only rooms in which this player has a seat
    #[arg(long, value_name = "ID")]
    player: Option<String>,
    /// Only rooms that sleep
    #[arg(long)]
    asleep: bool,
    /// Maximum number of rooms to list [default: all]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
    /// Number of rooms to skip
    #[arg(long, value_name = "N", default_value_t = 0)]
    offset: usize,
}

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let mut answer = arguments.query.with_list(arguments.query.ask(&path(arguments))?, "rooms")?;
    let status = arguments.query.status().ok();
    if let Some(status) = &status {
        health::warn_if_stale(status);
    }
    let is_paused = status.is_some_and(|status| status["quorum"] == false);
    if arguments.query.json {
        output::json(&answer);
        return Ok(());
    }
    let mut has_keys = false;
    for room in answer["rooms"].as_array_mut().into_iter().flatten() {
        has_keys |= room["key"].is_string();
        if room["isAsleep"] == true {
            room["state"] = "asleep".into();
        } else if is_paused && room["state"] == "live" {
            room["state"] = "paused".into();
        }
    }
    let fields =
        ["roomId", "definedType", "state", "serverId", "playerCount", "maxPlayers", "isLocked", "epoch", "key"];
    let header = ["room", "type", "state", "server", "players", "seats", "locked", "epoch", "key"];
    let columns = header.len() - usize::from(!has_keys);
    output::table(&header[..columns], output::rows(&answer["rooms"], &fields[..columns]));
    for room in answer["rooms"].as_array().into_iter().flatten().filter(|room| room["failure"].is_object()) {
        output::line(&failure(room));
    }
    Ok(())
}

/// Formats a message that explains why a room could not be restored and how to fix the problem.
fn failure(room: &Value) -> String {
    let room_id = output::cell(&room["roomId"]);
    let failure = &room["failure"];
    let reason = failure["reason"].as_str().filter(|reason| !reason.is_empty());
    let reason = printable::line(reason.unwrap_or("each server ended while it tried"));
    // A retry resets the count.
    let attempts = failure["attempts"].as_u64().filter(|count| *count > 0);
    let attempts = attempts.map_or_default(|count| format!(" at attempt {count}"));
    format!(
        "{room_id} could not be restored{attempts} ({reason}): it is kept and retried later. To retry now: \
         `roomraft retry {room_id}`, or `--all` of them"
    )
}

fn path(arguments: &Arguments) -> String {
    let names = [("type", &arguments.room_type), ("server", &arguments.server), ("player", &arguments.player)];
    let names = names.into_iter().filter_map(|(key, value)| Some(format!("{key}={}", encoded(value.as_deref()?))));
    let limit = arguments.limit.map(|limit| format!("limit={limit}"));
    let asleep = arguments.asleep.then(|| "asleep=true".to_owned());
    let offset = format!("offset={}", arguments.offset);
    format!("/rooms?{}", names.chain(asleep).chain(limit).chain([offset]).collect::<Vec<_>>().join("&"))
}
