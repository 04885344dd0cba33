//! The faults of game servers, on every backend.

use std::time::Duration;

use test_support::process::Node;
use tokio::time::sleep;

use crate::{
    players::{EMPTY_TABLES, Players},
    servers::Servers,
    wait::until,
};

pub async fn kills(servers: &mut Servers, players: &Players, count: usize, replaces: bool) {
    for _ in 0..count {
        servers.tolerate_a_failure().await;
        let server = servers.owner(&players.busy_room_served().await).await;
        servers.kill(server);
        if replaces {
            servers.replace_container(server);
        }
        servers.start_all().await;
    }
}

pub async fn stops(servers: &mut Servers, order: &[usize], gap: Duration) {
    servers.stop(order, gap).await;
    for server in order {
        servers.start(*server);
        sleep(gap).await;
    }
}

pub async fn interrupted_starts(servers: &mut Servers, voters: &[usize], count: usize) {
    servers.all().for_each(|server| servers.kill(server));
    let fewest = if servers.is_raft { majority(voters) } else { &[0] };
    for _ in 0..count {
        let most = rooms_taken_over(servers) + EMPTY_TABLES;
        for server in fewest {
            servers.start(*server);
        }
        until("the takeover of most rooms", async || {
            (rooms_taken_over(servers) >= most).then_some(()).ok_or("too few")
        })
        .await;
        servers.stop(fewest, Duration::ZERO).await;
    }
}

pub async fn reboots(servers: &mut Servers, voters: &[usize], length: Duration) {
    let rebooted = if servers.is_raft { majority(voters) } else { voters };
    servers.internet.interrupt();
    servers.stop(rebooted, Duration::ZERO).await;
    sleep(length).await;
}

pub async fn stop_while_dead(servers: &mut Servers, players: &Players, voters: &[usize], length: Duration) {
    servers.kill(voters[0]);
    players.all_served().await;
    servers.stop(&[voters[1]], Duration::ZERO).await;
    sleep(length).await;
}

pub async fn new_machines(servers: &mut Servers, gap: Duration) {
    for server in servers.all() {
        servers.replace_machine(server, gap).await;
    }
}

fn majority(voters: &[usize]) -> &[usize] {
    &voters[..=voters.len() / 2]
}

fn rooms_taken_over(servers: &Servers) -> usize {
    let logs: String = servers.cluster.nodes.iter().map(Node::log).collect();
    let takeovers = logs.lines().filter(|line| line.contains("took over rooms"));
    takeovers.filter_map(|line| line.split_once("rooms=")?.1.parse::<usize>().ok()).sum()
}
