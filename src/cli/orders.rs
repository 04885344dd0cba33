//! Operator commands for rooms and players: `lock`, `unlock`, `move`, `dispose`, `kick` and `unban`.

use std::time::Duration;

use clap::Args;
use serde_json::Value;

use super::{Failure, output, query::ChangeRequest};

/// Arguments of `lock` and `unlock`.
#[derive(Debug, Args)]
pub(super) struct RoomArguments {
    /// Room id, as listed by `roomraft rooms`, or TYPE:KEY of a named room
    #[arg(allow_hyphen_values = true)]
    room: String,
    #[command(flatten)]
    request: ChangeRequest,
}

/// Arguments of `move`.
#[derive(Debug, Args)]
pub(super) struct MoveArguments {
    /// Room id, as listed by `roomraft rooms`, or TYPE:KEY of a named room
    #[arg(allow_hyphen_values = true)]
    room: String,
    /// Target server, as listed by `roomraft servers`
    #[arg(allow_hyphen_values = true)]
    server: String,
    #[command(flatten)]
    request: ChangeRequest,
}

/// Arguments of `dispose`.
#[derive(Debug, Args)]
pub(super) struct DisposeArguments {
    /// Room id, as listed by `roomraft rooms`, or TYPE:KEY of a named room
    #[arg(allow_hyphen_values = true)]
    room: String,
    /// Reason that is sent to the room's players
    #[arg(long, value_name = "TEXT", default_value = "ended by an operator")]
    reason: String,
    #[command(flatten)]
    request: ChangeRequest,
}

/// Arguments of `kick`.
#[derive(Debug, Args)]
pub(super) struct KickArguments {
    /// Player id; put `--` before one that is also the name of a flag
    #[arg(allow_hyphen_values = true)]
    player: String,
    /// Also ban the player from all rooms for this many minutes; requires a login, because anonymous players get new
    /// ids
    #[arg(long, value_name = "MINUTES", default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=BAN_MAX))]
    ban: u64,
    /// Reason that is sent to the player
    #[arg(long, value_name = "TEXT", default_value = "removed by an operator")]
    reason: String,
    #[command(flatten)]
    request: ChangeRequest,
}

/// The longest ban in minutes: a hundred years.
const BAN_MAX: u64 = 52_596_000;

/// Arguments of `unban`.
#[derive(Debug, Args)]
pub(super) struct UnbanArguments {
    /// Player id; put `--` before one that is also the name of a flag
    #[arg(allow_hyphen_values = true)]
    player: String,
    #[command(flatten)]
    request: ChangeRequest,
}

pub(super) fn lock(RoomArguments { room, request }: &RoomArguments) -> Result<(), Failure> {
    send(request, "lock", room, &[], |_| format!("room {room} takes no new players"))
}

pub(super) fn unlock(RoomArguments { room, request }: &RoomArguments) -> Result<(), Failure> {
    send(request, "unlock", room, &[], |_| format!("room {room} takes new players again"))
}

pub(super) fn move_room(MoveArguments { room, server, request }: &MoveArguments) -> Result<(), Failure> {
    send(request, "move", room, &[("to", server)], |_| format!("room {room} runs on {server}"))
}

pub(super) fn dispose(DisposeArguments { room, reason, request }: &DisposeArguments) -> Result<(), Failure> {
    send(request, "dispose", room, &[("reason", reason)], |_| format!("room {room} has ended"))
}

pub(super) fn kick(KickArguments { player, ban, reason, request }: &KickArguments) -> Result<(), Failure> {
    let ban_ms = Duration::from_mins(*ban).as_millis().to_string();
    send(request, "kick", player, &[("reason", reason), ("banMs", &ban_ms)], |answer| {
        let left = answer["roomId"]
            .as_str()
            .map_or_else(|| "was in no room whose server answers".to_owned(), |room| format!("has left {room}"));
        let banned = if *ban > 0 { format!(", and this id may join none for {ban} min") } else { String::new() };
        format!("{player} {left}{banned}")
    })
}

pub(super) fn unban(UnbanArguments { player, request }: &UnbanArguments) -> Result<(), Failure> {
    send(request, "unban", player, &[], |answer| {
        if answer["wasBanned"] == true {
            format!("{player} may join again")
        } else {
            format!("{player} was not banned")
        }
    })
}

pub(super) fn send(
    request: &ChangeRequest,
    verb: &str,
    id: &str,
    details: &[(&str, &str)],
    told: impl FnOnce(&Value) -> String,
) -> Result<(), Failure> {
    let answer = request.order(verb, id, details)?;
    if request.query.json {
        output::json(&answer);
    } else {
        output::line(&told(&answer));
    }
    output::warning_in(&answer);
    Ok(())
}
