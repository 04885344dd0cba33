//! The rule for one fault that lasts. Every player whose gateway has a lease plays again within 15 s and keeps its seat.
//! New joins and searches succeed through every server. The status names the links between servers that have a lease.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use roomraft::client::{JoinOptions, MatchOptions, Seat, Status};
use serde_json::Value;
use test_support::{
    network::FAR_HOST,
    process::{Cluster, Node},
    redis::RedisServer,
    steady_player::{SteadyPlayer, lobby_through},
    wait::until,
};
use tokio::time::{sleep, timeout_at};

use super::{
    fault::{Direction, Fault, Others, Ports, Victim},
    named_links, place_queue, started,
};

const RETURN_MAX: Duration = Duration::from_secs(15);
/// Until a lease has ended, a player may still play in a room that is about to stop.
const LEASE_MAX: Duration = Duration::from_secs(3);
const FRAME: Duration = Duration::from_millis(20);
/// An arena is full with a player and a newcomer through each server, so one seat that is held in vain fails a join.
/// Each search is a match of its own, so none depends on another.
const ROOMS: [&str; 4] =
    ["--room", "arena=relay,max_players=6,reconnect_grace_ms=30000", "--room", "solo=sync,match_size=1"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn players_go_on_while_two_followers_do_not_reach_each_other() {
    play(Fault { victim: Victim::Follower, others: Others::One, ports: Ports::Both, direction: Direction::Both }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn players_go_on_while_the_leader_receives_nothing_on_its_raft_port() {
    play(Fault { victim: Victim::Leader, others: Others::All, ports: Ports::Raft, direction: Direction::Received })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn players_go_on_while_a_server_on_redis_sends_nothing_from_its_relay_port() {
    play(Fault { victim: Victim::OnRedis, others: Others::All, ports: Ports::Relay, direction: Direction::Sent }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "plays nine faults"]
async fn every_fault_between_two_followers() {
    play_all(Fault::all(Victim::Follower, Others::One)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "plays nine faults"]
async fn every_fault_between_the_leader_and_a_follower() {
    play_all(Fault::all(Victim::Leader, Others::One)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "plays nine faults"]
async fn every_fault_between_a_follower_and_all() {
    play_all(Fault::all(Victim::Follower, Others::All)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "plays nine faults"]
async fn every_fault_between_the_leader_and_all() {
    play_all(Fault::all(Victim::Leader, Others::All)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn every_fault_on_redis() {
    play_all([Others::One, Others::All].map(|others| Fault::all(Victim::OnRedis, others)).concat()).await;
}

async fn play_all(faults: Vec<Fault>) {
    for fault in faults {
        play(fault).await;
    }
}

async fn play(fault: Fault) {
    println!("{fault:?}");
    let redis = (fault.victim == Victim::OnRedis).then(|| RedisServer::start(&[]));
    let url = redis.as_ref().map(RedisServer::url);
    let backend = url.iter().flat_map(|url| ["--adapter", "redis", "--redis-url", url]);
    let (cluster, network) = started(&backend.chain(ROOMS).collect::<Vec<_>>()).await;
    let mut players = Vec::new();
    for owner in 0..3 {
        players.extend(cluster.nodes.iter().zip(SteadyPlayer::in_new_room(&cluster, owner, [0, 1, 2]).await));
    }
    let [victim, one, third] = roles(&cluster, fault.victim).await;
    place_queue(&cluster, "solo", if fault.others == Others::One { one } else { victim }).await;

    fault.cut(&network, victim, one);
    if fault.others == Others::All {
        fault.cut(&network, victim, third);
    }
    let began = Instant::now();
    let returns = players.iter().map(|(gateway, player)| returns(player, gateway, began));
    let searches = cluster.nodes.iter().map(|gateway| early_search(&cluster, gateway, fault, began));
    tokio::join!(join_all(returns), join_all(searches));
    newcomers_get_seats(&cluster).await;
    if join_all(cluster.nodes.iter().map(has_lease)).await.into_iter().all(|has_lease| has_lease) {
        status_names_the_link(&cluster, fault, victim, one).await;
    }

    network.heal();
    let healed = Instant::now();
    for node in &cluster.nodes {
        until("a status without a cut link", async || match named_links(node).await? {
            links if links.is_empty() => Ok(()),
            links => Err(links),
        })
        .await;
    }
    for (_, player) in players.iter().filter(|(gateway, _)| gateway.server_id != victim.server_id) {
        player.plays_after(healed).await;
    }
}

/// Returns the victim and the other two, of which the first is a follower.
async fn roles(cluster: &Cluster, victim: Victim) -> [&Node; 3] {
    let first = match victim {
        Victim::Leader => cluster.leader().await,
        Victim::Follower => cluster.leader().await + 1,
        Victim::OnRedis => 0,
    };
    [0, 1, 2].map(|offset| &cluster.nodes[(first + offset) % 3])
}

async fn has_lease(node: &Node) -> bool {
    node.http("/readyz").await.is_ok()
}

async fn returns(player: &SteadyPlayer, gateway: &Node, began: Instant) {
    let plays = timeout_at((began + RETURN_MAX).into(), player.plays_after(began + LEASE_MAX)).await.is_ok();
    assert!(
        plays || !has_lease(gateway).await,
        "a player of {} waits: {:?}",
        gateway.server_id,
        player.interruptions()
    );
}

/// A search that a server takes before it has noticed the fault. An isolated server cannot tell that from an outage.
async fn early_search(cluster: &Cluster, gateway: &Node, fault: Fault, began: Instant) {
    let seat = lobby_through(cluster, gateway).find_match(MatchOptions::queue("solo"));
    let outcome = seated(seat, began + RETURN_MAX * 2).await;
    let is_isolated = fault.isolates() && !has_lease(gateway).await;
    assert!(outcome.is_ok() || is_isolated, "a search through {}: {:?}", gateway.server_id, outcome.err());
}

/// Through each server, one player joins each arena, one opens a room, and one searches.
async fn newcomers_get_seats(cluster: &Cluster) {
    let rooms = cluster.any().rooms().await.expect("the rooms");
    let arenas = rooms.iter().filter(|room| room["roomType"] == "arena");
    let by_id = arenas.map(|room| JoinOptions::room_id(room["roomId"].as_str().expect("text").parse().expect("an id")));
    let joins: Vec<_> = by_id.chain([JoinOptions::room_type("arena".parse().expect("a type")).private()]).collect();
    assert_eq!(joins.len(), 4, "{rooms:?}");
    let deadline = Instant::now() + RETURN_MAX;
    let mut seats = Vec::new();
    for gateway in &cluster.nodes {
        let lobby = || lobby_through(cluster, gateway);
        seats.extend(joins.iter().map(|join| (gateway, lobby().join(join.clone()))));
        seats.push((gateway, lobby().find_match(MatchOptions::queue("solo"))));
    }
    let outcomes = seats.into_iter().map(async |(gateway, seat)| (gateway, seated(seat, deadline).await));
    for (gateway, outcome) in join_all(outcomes).await {
        assert!(outcome.is_ok(), "a newcomer through {}: {:?}", gateway.server_id, outcome.err());
    }
}

pub(super) async fn seated(mut seat: Seat<Value>, deadline: Instant) -> Result<Seat<Value>, String> {
    while seat.status() != Status::Playing {
        if seat.error().is_some() || Instant::now() > deadline {
            return Err(format!("{:?}, {:?}", seat.status(), seat.error()));
        }
        sleep(FRAME).await;
        seat.update();
    }
    Ok(seat)
}

/// Each status names an end of the link, by the address that the other end dials.
async fn status_names_the_link(cluster: &Cluster, fault: Fault, victim: &Node, other: &Node) {
    let link = |from: &Node, to: &Node, socket: &str| {
        let port = socket.rsplit(':').next().expect("a port");
        format!("{} does not reach {} at {FAR_HOST}:{port} (", from.server_id, to.server_id)
    };
    for (own, theirs) in fault.sockets(victim).into_iter().zip(fault.sockets(other)) {
        let ends = [link(victim, other, theirs), link(other, victim, own)];
        for node in &cluster.nodes {
            until(&format!("{ends:?} on {}", node.server_id), async || match named_links(node).await? {
                links if ends.iter().any(|end| links.contains(end)) => Ok(()),
                links => Err(links),
            })
            .await;
        }
    }
}
