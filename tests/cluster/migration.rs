//! Kills the source, the target or the leader at each step of a migration.

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use test_support::{
    player::{Place, Player},
    process::Cluster,
    snapshots::until_saved,
    wait::until,
};

/// A room type with a long reconnect grace period.
const ARENA: &str = "arena=relay,max_players=1,reconnect_grace_ms=600000";
/// How long a process sleeps at the failpoint, unless it is killed.
const STAND_MS: u32 = 1_500;

/// The node to kill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    Source,
    Target,
    Leader,
}

/// The failpoint that pauses the migration, and the node that reaches it.
struct Step {
    name: &'static str,
    at_target: bool,
}

/// A cluster with a room that will migrate from one follower to the other.
struct Scene {
    cluster: Cluster,
    leader: usize,
    source: usize,
    target: usize,
    place: Place,
}

impl Scene {
    async fn set(step: &Step) -> Self {
        let mut cluster = Cluster::new(3, &["--room", ARENA, "--snapshot-interval-ms", "50", "--lease-ms", "8000"]);
        for node in &mut cluster.nodes {
            node.failpoints = format!("migration::{}=1*sleep({STAND_MS})", step.name);
        }
        cluster.start().await;
        let leader = cluster.leader().await;
        let (source, target) = ((leader + 1) % 3, (leader + 2) % 3);
        // Give the leader a room, so that the idle follower becomes the migration target.
        Player::join(&cluster.nodes[leader].gateway, "arena").await.expect("a room on the leader");
        let (mut player, place) = Player::join(&cluster.nodes[source].gateway, "arena").await.expect("a seat");
        player.say("$set", json!({ "key": "score", "value": 41 })).await.expect("it is connected");
        until("the write to be acknowledged", async || {
            let state = player.heard("$state").await.map_err(|error| format!("{error:?}"))?;
            if state["score"] == 41 { Ok(()) } else { Err(state.to_string()) }
        })
        .await;
        // A crash before the migration's own save falls back to this snapshot.
        until_saved(&cluster, &place.room_id, 1, |state| state["score"] == 41).await;
        Self { cluster, leader, source, target, place }
    }

    /// Drains the source and kills the victim when the migration reaches `step`.
    async fn crash(&mut self, step: &Step, victim: Victim) {
        self.cluster.nodes[self.source].signal(Signal::SIGTERM);
        let at = if step.at_target { self.target } else { self.source };
        let reached = format!("crash point migration::{}", step.name);
        until(&reached, async || if self.cluster.nodes[at].log().contains(&reached) { Ok(()) } else { Err("not yet") })
            .await;
        let dead = match victim {
            Victim::Source => self.source,
            Victim::Target => self.target,
            Victim::Leader => self.leader,
        };
        self.cluster.nodes[dead].kill();
        if victim != Victim::Source {
            self.cluster.nodes[self.source].exit().await;
        }
    }

    /// Asserts that the room runs on exactly one server and has kept its acknowledged state and its player.
    async fn assert_room_survived(&self) {
        let mut player = self.back().await;
        let state = player.heard("$state").await.expect("the state of the room");
        assert_eq!(state["score"], 41, "what was acknowledged is there");
        until("the room to run where the registry says, and nowhere else", async || {
            let (owner, running) = (self.owner().await?, self.running().await);
            if running == [owner.as_str()] { Ok(()) } else { Err(format!("{owner} owns it, it runs on {running:?}")) }
        })
        .await;
    }

    /// Returns the room's owner. Fails unless the room is live and not migrating.
    async fn owner(&self) -> Result<String, String> {
        let rooms = self.cluster.any().rooms().await?;
        let of_room: Vec<&Value> = rooms.iter().filter(|room| room["roomId"] == self.place.room_id.as_str()).collect();
        match of_room.as_slice() {
            [room] if room["state"] == "live" && room["migration"].is_null() => {
                room["serverId"].as_str().map(str::to_owned).ok_or_else(|| room.to_string())
            }
            other => Err(format!("{other:?}")),
        }
    }

    /// Reconnects the player through an arbitrary node, following redirects.
    async fn back(&self) -> Player {
        let token = json!({ "sessionToken": self.place.session_token });
        until("the player to be back", async || {
            let mut player =
                Player::connect(&self.cluster.any().gateway).await.map_err(|error| format!("{error:?}"))?;
            for _ in 0..4 {
                let answer = player.call("ReconnectRoom", token.clone()).await.map_err(|error| format!("{error:?}"))?;
                let Some(address) = answer["redirect"].as_str() else {
                    assert_eq!(answer["playerId"], self.place.player_id.as_str());
                    return Ok(player);
                };
                player = Player::connect(address).await.map_err(|error| format!("{error:?}"))?;
            }
            Err("sent on and on".to_owned())
        })
        .await
    }

    /// The servers where the room runs.
    async fn running(&self) -> Vec<String> {
        let mut servers = Vec::new();
        for node in &self.cluster.nodes {
            if node.runs(&self.place.room_id).await.expect("an answer") {
                servers.push(node.server_id.clone());
            }
        }
        servers
    }
}

async fn survives(step: Step) {
    for victim in [Victim::Source, Victim::Target, Victim::Leader] {
        let mut scene = Scene::set(&step).await;
        scene.crash(&step, victim).await;
        scene.cluster.start().await;
        eprintln!("{} died at {}", format!("{victim:?}").to_lowercase(), step.name);
        scene.assert_room_survived().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crash_after_freeze_loses_nothing() {
    survives(Step { name: "frozen", at_target: false }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crash_after_save_loses_nothing() {
    survives(Step { name: "saved", at_target: false }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crash_after_offer_loses_nothing() {
    survives(Step { name: "offered", at_target: false }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crash_after_confirmation_loses_nothing() {
    survives(Step { name: "confirmed", at_target: false }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crash_after_claim_loses_nothing() {
    survives(Step { name: "claimed", at_target: true }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crash_after_restore_loses_nothing() {
    survives(Step { name: "restored", at_target: true }).await;
}
