//! `roomraft retry`: lets every server try again to restore rooms that could not be restored.

use clap::Args;
use serde_json::json;

use super::{Failure, orders, output, query::ChangeRequest};

/// Retry restoring a room that no server could restore
#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// Room id, as listed by `roomraft rooms`, or TYPE:KEY of a named room
    #[arg(required_unless_present = "all", allow_hyphen_values = true)]
    room: Option<String>,
    /// Retry all such rooms, for example after rolling back a faulty release of the game
    #[arg(long, conflicts_with = "room")]
    all: bool,
    #[command(flatten)]
    request: ChangeRequest,
}

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let Some(room) = &arguments.room else { return retry_all(&arguments.request) };
    orders::send(&arguments.request, "retry", room, &[], |answer| {
        if answer["hadFailed"] == false {
            format!("room {room} has not failed: there is nothing to retry")
        } else {
            format!("every server may try to restore room {room} again")
        }
    })
}

fn retry_all(request: &ChangeRequest) -> Result<(), Failure> {
    let rooms = failed_rooms(request)?;
    let mut first_failure = None;
    for room in &rooms {
        // Continue after an error: a room may have been disposed of since it was listed.
        if let Err(failure) = request.order("retry", room, &[]) {
            first_failure.get_or_insert(failure);
        }
    }
    if let Some(failure) = first_failure {
        return Err(failure);
    }
    if request.query.json {
        output::json(&json!({ "rooms": rooms }));
    } else {
        output::line(&format!("rooms that every server may try to restore again: {}", rooms.len()));
    }
    Ok(())
}

fn failed_rooms(request: &ChangeRequest) -> Result<Vec<String>, Failure> {
    let answer = request.query.with_list(request.query.ask("/rooms?failed=true")?, "rooms")?;
    let failed = answer["rooms"].as_array().into_iter().flatten();
    Ok(failed.filter_map(|room| room["roomId"].as_str().map(str::to_owned)).collect())
}
