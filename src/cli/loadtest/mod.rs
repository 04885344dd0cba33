//! `roomraft loadtest`: measures how many joins and messages a running cluster handles, as players see it.
//!
//! Each caller (a concurrent worker) drives a few WebSocket players, and callers are spread over the gateways. The
//! first phase times joins on open connections, from `JoinRoom` to the final response, including redirects. The second
//! phase times messages between two players in a room. All players leave at the end. The test does not start or change
//! servers. It fails only if something was refused or lost, never because of low speed.

mod gateways;
mod phase;
mod player;
mod progress;
mod report;
mod tally;
mod trouble;

use std::{
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use clap::{Args, ValueEnum};
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio_util::sync::CancellationToken;

use self::{
    phase::{Caller, Task},
    player::{Common, Player},
    report::Row,
    tally::Tally,
    trouble::Trouble,
};
use super::{Failure, query::Query};
use crate::{
    client::{ClientConfig, address},
    model::RoomType,
    node::StopSignals,
    platform::process::cpu_time,
    protocol::JoinRoomInput,
    util::task::{boxed, try_join_all},
};

/// Number of players that each worker drives in the join phase. A player holds one seat at a time.
const JOIN_PLAYERS: usize = 4;
/// How many workers connect their players at the same time.
const CONNECTING_CALLERS: usize = 8;
/// Number of players that each worker drives in the message phase.
const MESSAGE_PLAYERS: usize = 2;

/// Measure join and message performance of a running cluster through its gateways
///
/// First, concurrent callers join and leave rooms of one type. Then pairs of players exchange messages, each pair in
/// its own room. All players leave at the end. Ctrl-C stops early and prints the results so far; a second Ctrl-C exits
/// immediately. The exit code is 0 only if nothing was refused or lost.
#[derive(Debug, Args)]
pub(super) struct Arguments {
    #[command(flatten)]
    query: Query,
    /// Gateway address: HOST:PORT, ws://… or wss://…; repeatable [default: all servers known to the --ops node]
    #[arg(long = "gateway", value_name = "ADDRESS")]
    gateways: Vec<String>,
    /// Room type to join
    #[arg(long, value_name = "NAME", default_value = "relay")]
    room_type: String,
    /// Number of concurrent callers; each has 4 players that join one at a time, or one pair of players in the message
    /// phase
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=10_000), allow_negative_numbers = true)]
    callers: u16,
    /// Duration of each phase (joins, messages)
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=86_400), allow_negative_numbers = true)]
    seconds: u32,
    /// Length of the text in each message
    #[arg(long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u32).range(0..=1_000_000), allow_negative_numbers = true)]
    message_bytes: u32,
    /// Do not follow redirects, so that gateways relay players to rooms on other servers
    #[arg(long)]
    plain: bool,
    /// Measure only joins or only messages
    #[arg(long, value_enum, value_name = "WHAT")]
    only: Option<Phase>,
    /// Maximum packets per second on one connection; 0 = unlimited. Nodes enforce their own --packets-per-second, 200
    /// by default
    #[arg(long, value_name = "N", default_value_t = 180, value_parser = clap::value_parser!(u32).range(0..=1_000_000), allow_negative_numbers = true)]
    packets_per_second: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Phase {
    Joins,
    Messages,
}

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let room_type = RoomType::new(arguments.room_type.clone())
        .map_err(|error| Failure::Configuration(format!("--room-type: {error}")))?;
    let gateways = gateways::find(arguments)?;
    let runtime = super::runtime()?;
    let rows = runtime.block_on(measure_or_stop(arguments, room_type, &gateways)).map_err(Failure::Fault)?;
    report::print(&rows, arguments.query.json);
    report::verdict(&rows).map_err(Failure::Fault)
}

/// Runs the test until it completes or a signal arrives. A second signal aborts without cleanup.
async fn measure_or_stop(arguments: &Arguments, room_type: RoomType, gateways: &[String]) -> Result<Vec<Row>, String> {
    let mut signals = StopSignals::listen().with_hangup();
    let stop = CancellationToken::new();
    let mut measuring = pin!(measure(arguments, room_type, gateways, stop.clone()));
    tokio::select! {
        rows = &mut measuring => return rows,
        _ = signals.next() => stop.cancel(),
    }
    tokio::select! {
        rows = &mut measuring => rows,
        signal = signals.second() => {
            Err(format!("stopped by a second {signal}: its players' seats stay taken until their rooms' grace is over"))
        }
    }
}

async fn measure(
    arguments: &Arguments,
    room_type: RoomType,
    gateways: &[String],
    stop: CancellationToken,
) -> Result<Vec<Row>, String> {
    let tally = || Tally::new().map_err(|error| format!("cannot record times ({error})"));
    let packet_time = Duration::from_secs(1).checked_div(arguments.packets_per_second).unwrap_or_default();
    let secure = gateways.first().is_some_and(|gateway| address::is_secure(gateway));
    let common = Common {
        client: ClientConfig::tolerating_stalls(),
        follows_redirects: !arguments.plain,
        packet_time,
        secure,
        connects: tally()?,
    };
    let common = Arc::new(common);
    let mut callers = connect(arguments, gateways, &common).await?;
    try_one_join(&mut callers, &room_type).await?;

    let mut rows = Vec::new();
    for (phase, name) in [(Phase::Joins, "joins"), (Phase::Messages, "messages")] {
        if arguments.only.is_some_and(|only| only != phase) || stop.is_cancelled() {
            continue;
        }
        let task = Arc::new(Task {
            room_type: room_type.clone(),
            tally: tally()?,
            seconds: Duration::from_secs(arguments.seconds.into()),
            stop: stop.clone(),
            message_bytes: usize::try_from(arguments.message_bytes).unwrap_or(usize::MAX),
        });
        let own = cpu_time();
        let began = Instant::now();
        let work = match phase {
            Phase::Joins => boxed(phase::joins(callers, Arc::clone(&task))),
            Phase::Messages => boxed(phase::messages(callers, Arc::clone(&task))),
        };
        let (back, took) = progress::show_progress(name, task.seconds, &task.tally, work).await;
        callers = back;
        let own_cores = cpu_time().zip(own).map(|(now, own)| now.saturating_sub(own).div_duration_f64(began.elapsed()));
        rows.push(Row { phase: name, seconds: Some(took.as_secs_f64()), own_cores, summary: task.tally.summary() });
    }
    rows.insert(0, Row { phase: "connects", seconds: None, own_cores: None, summary: common.connects.summary() });
    Ok(rows)
}

/// Connects all players; fails at the first that cannot connect.
async fn connect(arguments: &Arguments, gateways: &[String], common: &Arc<Common>) -> Result<Vec<Caller>, String> {
    let count = if arguments.only == Some(Phase::Messages) { MESSAGE_PLAYERS } else { JOIN_PLAYERS };
    let connecting =
        gateways.iter().cycle().take(arguments.callers.into()).enumerate().map(|(number, home)| async move {
            let players = (0..count).map(|_| Player::connect(Arc::clone(common), home.clone()));
            try_join_all(players).await.map(|players| Caller { number, players })
        });
    stream::iter(connecting).buffered(CONNECTING_CALLERS).try_collect().await.map_err(|trouble: Trouble| {
        format!("{} (connections so far: {}; see --gateway and --ops)", trouble.line(), common.connects.counts().0)
    })
}

/// Tries a single join before the test, so that a bad setup produces one clear error instead of thousands.
async fn try_one_join(callers: &mut [Caller], room_type: &RoomType) -> Result<(), String> {
    let Some(player) = callers.first_mut().and_then(|caller| caller.players.first_mut()) else { return Ok(()) };
    let input = JoinRoomInput { room_type: Some(room_type.clone()), ..JoinRoomInput::default() };
    player.join(input).await.map_err(|trouble| trouble.line())?;
    player.leave().await.map_err(|trouble| trouble.line())
}
