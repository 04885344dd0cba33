//! Matchmaking clients, and a shared test of queue failover.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::{
    player::{CallError, Place, Player},
    process::{Cluster, Node},
    wait::until,
};

/// Node arguments that define the eight-player room type needed by [`a_queue_outlives_its_server`].
pub const EIGHT_SEATS: [&str; 2] = ["--room", "relay=relay,max_players=8"];

/// A connection that is waiting for a match.
pub struct Seeker {
    pub player: Player,
    input: Value,
}

impl Seeker {
    pub async fn enter(gateway: &str, login: Option<&str>, input: Value) -> Result<Self, CallError> {
        let mut player = Player::connect(gateway).await?;
        if let Some(token) = login {
            player.call("Authenticate", json!({ "token": token })).await?;
        }
        player.call("FindMatch", input.clone()).await?;
        Ok(Self { player, input })
    }

    /// Returns the next `$waiting` message that matches `is_wanted`.
    pub async fn progress(&mut self, is_wanted: impl Fn(&Value) -> bool) -> Value {
        let progress =
            until("the wanted $waiting", async || match self.player.next_message().await.expect("connected") {
                (name, progress) if name == "$waiting" && is_wanted(&progress) => Ok(progress),
                (name, other) if name == "$waiting" => Err(other),
                other => panic!("the player no longer waits: {other:?}"),
            });
        let progress = progress.await;
        self.input["resume"] = progress["resume"].clone();
        progress
    }

    /// Waits until the queue reports the given number of waiting players.
    pub async fn among(&mut self, players: usize) -> Value {
        self.progress(|progress| progress["players"] == players).await
    }

    /// Resumes the ticket through another gateway.
    pub async fn resume(&self, gateway: &str) -> Self {
        until("a gateway that takes the ticket", async || Self::enter(gateway, None, self.input.clone()).await).await
    }

    pub async fn matched(&mut self) -> Value {
        self.outcome("$match").await
    }

    pub async fn unmatched(&mut self) -> Value {
        self.outcome("$unmatched").await
    }

    /// Waits for a match and joins its room, following any redirect.
    pub async fn play(mut self) -> (Player, Place) {
        let seat = self.matched().await;
        Box::pin(self.player.join_with(join_input(&seat))).await.expect("its seat")
    }

    async fn outcome(&mut self, expected: &str) -> Value {
        let (name, data) = until(expected, async || match self.player.next_message().await.expect("connected") {
            (name, progress) if name == "$waiting" => Err(progress),
            outcome => Ok(outcome),
        })
        .await;
        assert_eq!(name, expected, "{data}");
        data
    }
}

pub fn join_input(seat: &Value) -> Value {
    json!({ "roomId": seat["roomId"], "reservation": seat["reservation"], "reservations": true })
}

/// Kills the queue's server while seven members of an eight-player party are waiting. Then adds the last member and
/// expects a match.
pub async fn a_queue_outlives_its_server(cluster: &mut Cluster) {
    let ticket = json!({ "queue": "relay", "party": { "code": "eight friends", "size": 8 } });
    let mut seekers = Vec::new();
    for gateway in cluster.gateways().iter().cycle().take(7) {
        seekers.push(Seeker::enter(gateway, None, ticket.clone()).await.expect("a ticket"));
    }
    let waits = join_all(seekers.iter_mut().map(|seeker| seeker.among(7))).await;
    let rooms = cluster.any().rooms().await.expect("a list");
    let [queue] = &rooms[..] else { panic!("tickets make no rooms: {rooms:?}") };
    assert_eq!((&queue["roomId"], &queue["seatCount"]), (&json!("$queue:relay"), &json!(0)));
    let owner = cluster.nodes.iter_mut().find(|node| queue["serverId"] == node.server_id).expect("its server");
    let dead = owner.gateway.clone();
    owner.kill();

    let survivor = cluster.any().gateway.clone();
    for (seeker, before) in seekers.iter_mut().zip(waits).filter(|(seeker, _)| seeker.player.gateway == dead) {
        *seeker = seeker.resume(&survivor).await;
        let after = seeker.progress(|_| true).await;
        assert!(after["waitedMs"].as_u64() >= before["waitedMs"].as_u64(), "{before} {after}");
    }
    seekers.push(Seeker::enter(&survivor, None, ticket).await.expect("a ticket"));
    let seated = join_all(seekers.into_iter().map(Seeker::play)).await;
    let rooms: BTreeSet<_> = seated.iter().map(|(_, place)| &place.room_id).collect();
    let players: BTreeSet<_> = seated.iter().map(|(_, place)| &place.player_id).collect();
    assert_eq!((rooms.len(), players.len()), (1, 8));

    let read = |node: &Node| ureq::get(format!("http://{}/metrics", node.ops)).call()?.body_mut().read_to_string();
    let survivors = cluster.nodes.iter().filter(|node| node.is_running());
    let metrics: String = survivors.map(|node| read(node).expect("its metrics")).collect();
    for line in [
        r#"roomraft_queue_matches_total{queue="relay",kind="new"} 1"#,
        r#"roomraft_queue_wait_seconds_bucket{queue="relay",le="300"} 8"#,
        r#"roomraft_queue_players{queue="relay"}"#,
    ] {
        assert!(metrics.contains(line), "{line}\n{metrics}");
    }
}
