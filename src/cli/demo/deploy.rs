//! `roomraft demo --deploy`: runs a rolling update and a rollback of a game under load.
//!
//! Players are spread over the gateways as if by a load balancer, so their rooms can be on any node. Each node in turn
//! is stopped with SIGTERM and restarted with the next release. Each player sends consecutive numbers, and the room
//! must acknowledge every number.

use std::{
    fmt::{self, Display, Formatter},
    time::Duration,
};

use serde_json::json;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout_at},
};

use super::{
    cluster::Cluster,
    progress::Progress,
    release::ROOM_TYPE,
    report::seconds,
    watch::{get, rooms},
};
use crate::{
    client::{Client, ClientConfig, Event, Events, JoinOptions},
    model::RoomType,
    util::task::boxed,
};

/// Delay before a player sends its next number.
const PAUSE: Duration = Duration::from_millis(50);
/// How long a player waits for a reply before resending the number.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// How long players play before and after each release.
const CALM: Duration = Duration::from_secs(2);
/// How long a node may take to be ready for players again.
const READY_MAX: Duration = Duration::from_secs(30);

/// The impact of the deployment on players.
#[derive(Debug, Default)]
pub(super) struct Impact {
    players: usize,
    answers: u64,
    rooms: usize,
    /// Duration of each rollout, in order.
    deployed: Vec<Duration>,
    /// The longest waits for a reply. Each node restart adds one entry for every player who stayed connected.
    stayed: Vec<Duration>,
    restarted: Vec<Duration>,
    /// One message for each lost room, seat or write.
    pub(super) lost: Vec<String>,
}

/// Starts the players, deploys release 2, rolls back to release 1, and returns the results.
pub(super) async fn deploy(cluster: &mut Cluster, nodes: usize, players: usize) -> Result<Impact, String> {
    let progress = Progress::new();
    let tell = |text: String| progress.tell(&text);
    tell(format!("starting {nodes} nodes with the first release of a game"));
    cluster.start(nodes, &program(1)).await.map_err(|error| error.to_string())?;
    let gateways = cluster.gateways();
    let (turn, turns) = watch::channel(0);
    let mut playing = JoinSet::new();
    for player in 0..players {
        // Spread the players' first connections over the gateways.
        let mut gateways = gateways.clone();
        gateways.rotate_left(player % nodes);
        playing.spawn(boxed(play(gateways, turns.clone())));
    }
    sleep(CALM).await;
    let ops = cluster.living().next().map_or_default(|node| node.ops.clone());
    let before = rooms(&ops).await?;
    let mut impact = Impact { players, rooms: before.len(), ..Impact::default() };
    tell(format!("{players} players in {} rooms say 20 numbers a second each", impact.rooms));
    for release in [2, 1] {
        let began = Instant::now();
        for place in 0..nodes {
            turn.send_modify(|turn| *turn += 1);
            cluster.restart(place, &program(release)).await.map_err(|error| error.to_string())?;
            wait_until_ready(&cluster.places()[place].ops).await?;
        }
        impact.deployed.push(began.elapsed());
        tell(format!("release {release} runs on every node after {}", seconds(began.elapsed())));
        turn.send_modify(|turn| *turn += 1);
        sleep(CALM).await;
    }
    let after = rooms(&ops).await?;
    impact
        .lost
        .extend(before.keys().filter(|room| !after.contains_key(*room)).map(|room| format!("the room {room} is gone")));
    drop(turn);
    while let Some(player) = playing.join_next().await {
        let player = player.map_err(|error| error.to_string())?;
        impact.answers += player.answers;
        impact.stayed.extend(player.stayed);
        impact.restarted.extend(player.restarted);
        impact.lost.extend(player.lost);
    }
    Ok(impact)
}

fn program(release: u32) -> Vec<String> {
    vec!["release-node".to_owned(), "--release".to_owned(), release.to_string()]
}

async fn wait_until_ready(ops: &str) -> Result<(), String> {
    let deadline = Instant::now() + READY_MAX;
    while get(ops, "/readyz").await.is_err() {
        if Instant::now() > deadline {
            return Err(format!("the node at {ops} is not ready after {} s", READY_MAX.as_secs()));
        }
        sleep(PAUSE).await;
    }
    Ok(())
}

/// The impact of the deployment on one player.
#[derive(Default)]
struct PlayerImpact {
    answers: u64,
    stayed: Vec<Duration>,
    restarted: Vec<Duration>,
    lost: Option<String>,
}

/// The longest gap between replies to a player during one node restart.
#[derive(Default)]
struct Silence {
    longest: Duration,
    /// Whether the player was disconnected from its gateway.
    is_cut: bool,
}

/// Sends consecutive numbers until the `turns` channel closes. Each update on the channel starts a new measurement
/// period.
async fn play(gateways: Vec<String>, mut turns: watch::Receiver<u32>) -> PlayerImpact {
    let mut impact = PlayerImpact::default();
    let joined = async {
        let (client, events) = Client::connect(gateways, ClientConfig::default()).await?;
        client.join(JoinOptions::room_type(RoomType::new(ROOM_TYPE)?)).await?;
        Ok::<_, Box<dyn std::error::Error + Send + Sync>>((client, events))
    };
    let (client, mut events) = match joined.await {
        Ok(joined) => joined,
        Err(error) => return PlayerImpact { lost: Some(format!("a player did not get in: {error}")), ..impact },
    };
    let mut last = Instant::now();
    let mut silence = Silence::default();
    let mut is_calm = true;
    for number in 1.. {
        match turns.has_changed() {
            Err(_) => break,
            Ok(false) => {}
            Ok(true) => {
                turns.mark_unchanged();
                let Silence { longest, is_cut } = std::mem::take(&mut silence);
                if !std::mem::take(&mut is_calm) {
                    if is_cut { impact.restarted.push(longest) } else { impact.stayed.push(longest) }
                }
            }
        }
        if let Err(problem) = say(&client, &mut events, number, &mut silence).await {
            impact.lost = Some(problem);
            return impact;
        }
        impact.answers += 1;
        silence.longest = silence.longest.max(last.elapsed());
        last = Instant::now();
        sleep(PAUSE).await;
    }
    impact
}

/// Resends `number` until the room acknowledges it.
async fn say(client: &Client, events: &mut Events, number: u64, silence: &mut Silence) -> Result<(), String> {
    loop {
        // Sending fails while the client reconnects. The loop retries.
        let _ = client.send("count", json!(number)).await;
        let deadline = Instant::now() + ANSWER_MAX;
        while let Ok(event) = timeout_at(deadline, events.next()).await {
            match event {
                Some(Event::Message { message_type, data }) if message_type == "counted" => match data[0].as_u64() {
                    Some(counted) if counted == number => return Ok(()),
                    // Duplicate reply to the previous number.
                    Some(counted) if counted + 1 == number => {}
                    counted => return Err(format!("a room has lost a player's numbers: {counted:?} after {number}")),
                },
                Some(Event::Disconnected) => silence.is_cut = true,
                Some(Event::Reconnected) => break,
                Some(Event::Closed { reason }) => return Err(format!("a player has lost its seat: {reason}")),
                Some(_) => {}
                None => return Err("a player's connection has ended".to_owned()),
            }
        }
    }
}

impl Display for Impact {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let times: Vec<String> = self.deployed.iter().map(|time| seconds(*time)).collect();
        writeln!(f, "deployed            release 2 in {}, taken back in {}", times[0], times[1])?;
        writeln!(f, "players             {} in {} rooms, {} numbers answered", self.players, self.rooms, self.answers)?;
        writeln!(f, "longest silence     {} while another node restarted", Spread(&self.stayed))?;
        writeln!(f, "                    {} while the player's own gateway did", Spread(&self.restarted))?;
        write!(f, "lost                {}", self.lost.len())
    }
}

/// Displays the median, 99th percentile and maximum of a list of durations.
struct Spread<'a>(&'a [Duration]);

impl Display for Spread<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut sorted = self.0.to_vec();
        sorted.sort();
        let at = |percent: usize| sorted.get((sorted.len() * percent / 100).min(sorted.len().saturating_sub(1)));
        let ms = |percent| at(percent).map_or(0, Duration::as_millis);
        write!(f, "{} ms in the median, {} at p99, {} at most", ms(50), ms(99), ms(100))
    }
}
