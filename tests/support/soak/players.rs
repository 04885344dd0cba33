//! Generates player load as a series of short sessions, called visits. Each visit uses unique names, which exposes
//! leaks in maps keyed by name.
//!
//! Visits may fail, because servers are killed. In successful visits, about half of the players disconnect without
//! leaving.

use std::{fmt, ops::AddAssign, time::Duration};

use futures_util::future::{join_all, try_join_all};
use rand::seq::IndexedRandom;
use roomraft::client::{Client, ClientConfig, JoinOptions};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::PATIENCE;
use crate::{player::Player, queues::join_input};

/// Interval between player moves in a room.
const PACE: Duration = Duration::from_millis(500);
/// Timeout for one player session ([`Visit`]), which could otherwise hang if its room is lost.
const VISIT_MAX: Duration = Duration::from_secs(15);
/// Size of each player's data in the large-room scenario.
const PLAYER_DATA_BYTES: usize = 120_000;

#[derive(Debug, Clone, Copy)]
enum Visit {
    SmallRoom,
    PrivateRoom,
    LargeRoom,
    Match,
    List,
}

/// Number of successful player sessions for each kind of [`Visit`].
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Visits([usize; Visit::ALL.len()]);

/// Repeats every kind of [`Visit`] concurrently, until `time` has passed and each kind has succeeded at least once.
pub(super) async fn play(gateways: Vec<String>, time: Duration) -> Result<Visits, String> {
    let (began, gateways) = (Instant::now(), Gateways(gateways));
    let mut visits = Visits::default();
    let kinds = Visit::ALL.into_iter().zip(&mut visits.0).map(async |(visit, count)| {
        while began.elapsed() < if *count == 0 { PATIENCE } else { time } {
            match timeout(VISIT_MAX, Box::pin(visit.make(&gateways))).await {
                Ok(Some(())) => *count += 1,
                _ => sleep(PACE).await,
            }
        }
    });
    join_all(kinds).await;
    // Servers that reject all players would trivially pass the usage checks.
    if visits.0.contains(&0) { Err(format!("a kind of visit has never gone well: {visits}")) } else { Ok(visits) }
}

impl Visit {
    const ALL: [Self; 5] = [Self::SmallRoom, Self::PrivateRoom, Self::LargeRoom, Self::Match, Self::List];

    async fn make(self, gateways: &Gateways) -> Option<()> {
        let table = json!({ "table": rand::random::<u32>() });
        match self {
            Self::SmallRoom => Box::pin(small_room(gateways, json!({ "roomType": "relay", "metadata": table }))).await,
            Self::PrivateRoom => Box::pin(small_room(gateways, json!({ "roomType": "relay", "private": true }))).await,
            Self::LargeRoom => large_room(gateways, table).await,
            Self::Match => queue(gateways, table).await,
            Self::List => list(gateways, table).await,
        }
    }
}

/// Plays a session with three players in a small room. The third player joins without redirect support.
async fn small_room(gateways: &Gateways, create: Value) -> Option<()> {
    let (host, place) = gateways.connect().await?.join_with(create).await.ok()?;
    let mut players = vec![host];
    for reservations in [true, false] {
        let join = json!({ "roomId": place.room_id, "reservations": reservations });
        players.push(gateways.connect().await?.join_with(join).await.ok()?.0);
    }
    play_and_go(players).await
}

/// Plays a session with two players in a large room. Uses the Rust client, which reconnects if the server is killed.
async fn large_room(gateways: &Gateways, table: Value) -> Option<()> {
    let join = JoinOptions::room_type("large".parse().ok()?).metadata(serde_json::from_value(table).ok()?);
    let join = join.player_data(json!("x".repeat(PLAYER_DATA_BYTES)));
    let mut clients = Vec::new();
    for _ in 0..2 {
        let (client, _) = Client::connect([gateways.any()?.clone()], ClientConfig::default()).await.ok()?;
        client.join(join.clone()).await.ok()?;
        clients.push(client);
    }
    for (client, turn) in clients.iter().cycle().zip(0..6) {
        client.send("$set", json!({ "key": "turn", "value": turn })).await.ok()?;
        sleep(PACE).await;
    }
    clients[0].leave().await.ok()
}

/// Queues a complete party, which is matched, and one player whose party stays incomplete.
async fn queue(gateways: &Gateways, table: Value) -> Option<()> {
    let enter = async |code: String| {
        let mut player = gateways.connect().await?;
        let ticket = json!({ "queue": "relay", "attributes": table, "party": { "code": code, "size": 4 } });
        player.call("FindMatch", ticket).await.ok().map(|_| player)
    };
    let _alone = enter(format!("not {table}")).await?;
    let party = (0..4).map(async |_| {
        let mut player = enter(table.to_string()).await.ok_or(())?;
        let seat = player.message("$match").await.map_err(drop)?;
        player.join_with(join_input(&seat)).await.map(|(player, _)| player).map_err(drop)
    });
    play_and_go(try_join_all(party).await.ok()?).await
}

/// Subscribes to the list of all small rooms, then to a list with a unique filter.
async fn list(gateways: &Gateways, table: Value) -> Option<()> {
    let mut watcher = gateways.connect().await?;
    for filter in [json!({ "roomType": "relay" }), json!({ "roomType": "relay", "metadata": table })] {
        watcher.call("WatchRooms", filter).await.ok()?;
        watcher.message("$rooms").await.ok()?;
        sleep(PACE).await;
    }
    Some(())
}

async fn play_and_go(mut players: Vec<Player>) -> Option<()> {
    for (turn, player) in players.iter_mut().enumerate() {
        player.say("$set", json!({ "key": "turn", "value": turn })).await.ok()?;
        while player.heard("$state").await.ok()?["turn"] != turn {}
        sleep(PACE).await;
    }
    for player in players.iter_mut().filter(|_| rand::random()) {
        player.call("LeaveRoom", json!({})).await.ok()?;
    }
    Some(())
}

struct Gateways(Vec<String>);

impl Gateways {
    fn any(&self) -> Option<&String> {
        self.0.choose(&mut rand::rng())
    }

    async fn connect(&self) -> Option<Player> {
        Player::connect(self.any()?).await.ok()
    }
}

impl AddAssign for Visits {
    fn add_assign(&mut self, more: Self) {
        self.0.iter_mut().zip(more.0).for_each(|(count, more)| *count += more);
    }
}

impl fmt::Display for Visits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [small, private, large, matches, lists] = self.0;
        write!(f, "{small} small, {private} private and {large} large rooms, {matches} matches, {lists} lists")
    }
}
