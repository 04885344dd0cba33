//! Runs the demo step by step, and reports each step.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    sync::Arc,
    time::Duration,
};

use serde_json::Value;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use super::{
    board::{Board, Seat},
    bot::{self, Session},
    cluster::Cluster,
    page::Page,
    progress::Progress,
    report::{Fate, Report, RoomSeen, seconds},
    watch::{self, Watch},
};
use crate::{
    cli::output,
    client::JoinOptions,
    model::{RoomId, RoomType},
    util::{
        gather::Gather,
        task::{boxed, join_all},
    },
};

/// The demo's room type. Rooms are small so that there are several, but keep free seats for human players.
const ROOM_TYPE: &str = "arena";
// Command line of each node. Empty rooms are kept, so that their state can be read back.
const PROGRAM: [&str; 6] = [
    "node",
    "--fast-failover",
    "--room",
    "arena=relay,max_players=8,auto_dispose=false",
    "--public-address",
    "127.0.0.1",
];
/// Timeout for each step of the demo, such as an election or a join.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// Timeout for nodes to get their witnesses, and for other servers to take over the killed server's rooms.
const SETTLE_TIME: Duration = Duration::from_secs(10);
/// Delay before restarting a node that a visitor killed.
const DOWN_TIME: Duration = Duration::from_secs(5);
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Starts the cluster, lets bots play, kills the leader, and reports what was seen.
pub(super) async fn play(
    cluster: &mut Cluster,
    page: &Page,
    nodes: usize,
    players: usize,
    play_time: Duration,
) -> Result<Report, String> {
    let progress = Progress::new();
    let tell = |text: String| progress.tell(&text);
    tell(format!("look at http://{}/ and play", page.address));
    tell(format!("starting {nodes} nodes of this binary on loopback, with throwaway data and secret"));
    let formed = cluster.start(nodes, &PROGRAM.map(str::to_owned)).await.map_err(|error| error.to_string())?;
    tell(format!("the cluster formed {} after the last node's start", seconds(formed)));

    page.show(cluster.places());
    let room_type = RoomType::new(ROOM_TYPE).map_err(|error| error.to_string())?;
    let board = Arc::new(Board::new(players, cluster.gateways()));
    let stop = CancellationToken::new();
    let watch = Watch::default();
    let mut tasks = JoinSet::new();
    tasks.spawn(boxed(watch.clone().run(cluster.living().map(|node| node.ops.clone()).collect(), stop.clone())));
    let bots = start_bots(players, &room_type, &board, &stop);
    let all_play = || board.seated_count() == players;
    if !eventually(all_play).await {
        return Err(format!("only {} of {players} bots found a room: {}", board.seated_count(), board.last_failure()));
    }
    let (joins, redirects, _) = board.counts();
    tell(format!("{players} bots play: {joins} joins, {redirects} redirects"));
    progress.pass(play_time / 3, &board).await;

    let mut report = Report { nodes, formed, players, ..Report::default() };
    let (killed, dead_rooms) = kill_the_leader(cluster, &room_type, &board, &mut report, &tell).await?;
    progress.pass((play_time * 2 / 3).saturating_sub(killed.elapsed()), &board).await;

    stop.cancel();
    (report.undone, report.undone_most) = board.undone();
    read_back(bots, &board, &dead_rooms, &mut report).await;
    (report.joins, report.redirects, report.acknowledged) = board.counts();
    report.overfull = watch.overfull();
    report.broken.extend(cluster.find_unexpected_end(&report.killed));
    tell(format!("the bots stop; the state of {} rooms was read back", report.rooms_checked));
    Ok(report)
}

/// Starts bots, which play until `stop` is cancelled.
fn start_bots(
    players: usize,
    room_type: &RoomType,
    board: &Arc<Board>,
    stop: &CancellationToken,
) -> JoinSet<Option<Session>> {
    (0..players).map(|bot| bot::play(bot, room_type.clone(), Arc::clone(board), stop.clone())).collect()
}

/// Keeps the bots playing and handles kill requests from the page. Returns only on error.
pub(super) async fn keep_running(cluster: &mut Cluster, page: &Page, players: usize) -> Result<Infallible, String> {
    let room_type = RoomType::new(ROOM_TYPE).map_err(|error| error.to_string())?;
    cluster.revive().await.map_err(|error| error.to_string())?;
    let board = Arc::new(Board::new(players, cluster.gateways()));
    let _bots = start_bots(players, &room_type, &board, &CancellationToken::new());
    output::line("\nThe cluster and its bots go on until Ctrl-C.");
    output::line(&format!("Play among them, and kill servers: http://{}/", page.address));
    output::line(&format!("Data and logs: {}", cluster.folder.path().display()));
    output::line(&format!("Token for the operators' pages: {}", *watch::TOKEN));
    for node in cluster.living() {
        output::line(&format!("{}: players {}, operators http://{}/", node.server_id, node.gateway, node.ops));
    }
    loop {
        wait_for_witnesses(cluster).await;
        let server_id = page.chosen().await;
        cluster.kill(&server_id).await.map_err(|error| error.to_string())?;
        output::line(&format!("kill -9 {server_id}; it starts again in {} s", DOWN_TIME.as_secs()));
        sleep(DOWN_TIME).await;
        cluster.revive().await.map_err(|error| error.to_string())?;
    }
}

/// Kills the leader and records the failover in `report`. Returns the time of the kill and the leader's rooms.
async fn kill_the_leader(
    cluster: &mut Cluster,
    room_type: &RoomType,
    board: &Board,
    report: &mut Report,
    tell: &impl Fn(String),
) -> Result<(Instant, BTreeSet<String>), String> {
    let ops = cluster.living().next().map(|node| node.ops.clone()).ok_or("no node runs")?;
    wait_for_witnesses(cluster).await;
    let leader = new_leader(&ops, "").await.ok_or("no leader is known")?;
    let before = watch::rooms(&ops).await?;
    let owner = |seat: &Seat| before.get(&seat.room_id).and_then(|room| room.server_id.clone());
    let (displaced, others): (Vec<_>, Vec<_>) =
        board.seats().into_iter().partition(|seat| owner(seat).as_ref() == Some(&leader));
    tell(format!("kill -9 {leader}, the leader, with {} players in its rooms", displaced.len()));
    let killed = Instant::now();
    cluster.kill(&leader).await.map_err(|error| format!("{leader} cannot be killed ({error})"))?;
    let gateways = cluster.gateways();
    board.set_gateways(gateways.clone());

    report.joins_again = joins_through_all(&gateways, room_type, killed).await;
    let ops = &cluster.living().next().map(|node| node.ops.clone()).ok_or("no node survived")?;
    report.leader_after = new_leader(ops, &leader).await;
    let leads = report.leader_after.as_deref().unwrap_or("nobody");
    let again = report.joins_again.map_or("not again".to_owned(), |time| format!("again after {}", seconds(time)));
    tell(format!("{leads} leads; joins through every survivor work {again}"));

    report.fate = fate(ops, &leader, &before).await?;
    let Fate { before: rooms, taken_over, waiting, disposed, .. } = report.fate;
    tell(format!(
        "of {rooms} rooms of {leader}, {taken_over} were taken over, {waiting} wait, {disposed} were disposed of"
    ));

    let displaced: Vec<usize> = displaced.into_iter().map(|seat| seat.bot).collect();
    report.displaced = displaced.len();
    eventually(|| board.back(&displaced, killed).0 == displaced.len()).await;
    (report.back, report.back_after) = board.back(&displaced, killed);
    tell(format!("{} of {} displaced players play again", report.back, report.displaced));

    let disturbed: Vec<&Seat> =
        others.iter().filter(|seat| board.interruptions(seat.bot) > seat.interruptions).collect();
    report.undisturbed = others.len() - disturbed.len();
    let disturbed =
        disturbed.iter().map(|seat| format!("bot {} was disturbed though its room's server lives", seat.bot));
    report.broken.extend(disturbed);
    let is_dead = |room: &RoomSeen| room.server_id.as_ref() == Some(&leader);
    let dead_rooms = before.iter().filter(|(_, room)| is_dead(room)).map(|(room_id, _)| room_id.clone()).gather();
    report.killed = leader;
    Ok((killed, dead_rooms))
}

/// Waits until every node has enough witnesses for fast failover. On timeout, the demo continues with a slower
/// failover.
async fn wait_for_witnesses(cluster: &Cluster) {
    let deadline = Instant::now() + SETTLE_TIME;
    for node in cluster.living() {
        while !watch::has_witnesses(&node.ops).await && Instant::now() < deadline {
            sleep(CHECK_INTERVAL).await;
        }
    }
}

/// Polls until the condition holds. Returns `false` on timeout.
async fn eventually(is_so: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + WAIT_MAX;
    while !is_so() {
        if Instant::now() > deadline {
            return false;
        }
        sleep(CHECK_INTERVAL).await;
    }
    true
}

/// Returns the time from the kill until a join has succeeded through every gateway in `gateways`.
async fn joins_through_all(gateways: &[String], room_type: &RoomType, killed: Instant) -> Option<Duration> {
    let mut probes = JoinSet::new();
    for gateway in gateways {
        let gateway = gateway.clone();
        let options = JoinOptions::room_type(room_type.clone());
        probes.spawn(boxed(async move {
            while killed.elapsed() < WAIT_MAX {
                if let Ok(session) = Session::join(vec![gateway.clone()], options.clone()).await {
                    let elapsed = killed.elapsed();
                    // If leaving fails, the seat is freed after the grace period.
                    let _ = session.leave().await;
                    return Some(elapsed);
                }
                sleep(CHECK_INTERVAL).await;
            }
            None
        }));
    }
    let times = probes.join_all().await;
    times.into_iter().collect::<Option<Vec<_>>>()?.into_iter().max()
}

/// Waits for a leader other than `dead` and returns its server id, or `None` on timeout.
async fn new_leader(ops: &str, dead: &str) -> Option<String> {
    let deadline = Instant::now() + WAIT_MAX;
    while Instant::now() < deadline {
        match watch::leader(ops).await {
            Some(leader) if leader != dead => return Some(leader),
            _ => sleep(CHECK_INTERVAL).await,
        }
    }
    None
}

/// Waits up to [`SETTLE_TIME`] for the dead server's rooms to be taken over or disposed of, and counts the outcomes.
async fn fate(ops: &str, dead: &str, before: &BTreeMap<String, RoomSeen>) -> Result<Fate, String> {
    let deadline = Instant::now() + SETTLE_TIME;
    loop {
        let fate = Fate::new(dead, before, &watch::rooms(ops).await?);
        if fate.stuck + fate.waiting == 0 || Instant::now() > deadline {
            return Ok(fate);
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Reads each room's state as a new player and checks that no acknowledged write is missing. Skips the dead server's
/// rooms, which lose the writes made after their last standby copy.
async fn read_back(mut bots: JoinSet<Option<Session>>, board: &Board, exempt: &BTreeSet<String>, report: &mut Report) {
    let mut rooms = BTreeMap::new();
    let mut others = Vec::new();
    while let Some(ended) = bots.join_next().await {
        match ended {
            Ok(Some(session)) if exempt.contains(session.room_id().as_str()) => others.push(session),
            Ok(Some(session)) => others.extend(rooms.insert(session.room_id().clone(), session)),
            Ok(None) => {}
            Err(error) => report.broken.push(format!("a bot broke down ({error})")),
        }
    }
    // If leaving fails, the seat is freed after the grace period.
    join_all(others.iter().map(Session::leave)).await;
    for (room_id, session) in rooms {
        let expected = board.acknowledged_in(room_id.as_str());
        let Some(state) = state_of(&room_id, &session, board).await else {
            report.broken.push(format!("the room {room_id} could not be read back"));
            continue;
        };
        report.rooms_checked += 1;
        let missing = expected.iter().filter(|(key, value)| state[key.as_str()].as_u64() < Some(**value));
        report.lost.extend(missing.map(|(key, value)| {
            format!("the room {room_id} has {} for {key}, though {value} was acknowledged", state[key.as_str()])
        }));
    }
}

/// Makes `session` leave the room to free a seat, then joins as a new player to read the room's full state.
async fn state_of(room_id: &RoomId, session: &Session, board: &Board) -> Option<Value> {
    let deadline = Instant::now() + WAIT_MAX;
    session.leave().await.ok()?;
    while Instant::now() < deadline {
        // The join may need retries, because the seat is freed shortly after the player leaves.
        match Session::join(board.gateways(0), JoinOptions::room_id(room_id.clone())).await {
            Ok(mut reader) => return reader.state().await,
            Err(_) => sleep(CHECK_INTERVAL).await,
        }
    }
    None
}
