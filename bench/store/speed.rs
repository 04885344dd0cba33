//! Measures the rate of players' actions, and their CPU time on all nodes together.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use bench_support::figures::count;
use futures_util::future::join_all;
use test_support::player::{CallError, Player};

use crate::{
    Rows,
    nodes::Nodes,
    players::{input, join, leave, member, visit},
};

/// Each player has a room of its own, and does one thing at a time.
const PLAYERS: usize = 24;
/// The CPU time includes this time after the last action, in which rooms fall asleep and saves reach the store.
const AFTERWARDS: Duration = Duration::from_millis(1500);

pub async fn run(nodes: &Nodes, duration: Duration, rows: &mut Rows) {
    let stored = nodes.stored;
    let gateways = nodes.cluster.nodes.iter().cycle().zip(0..PLAYERS);
    let players = join_all(gateways.map(async |(node, number)| member(node, &stored.key(number)).await)).await;
    let mut round = Round { nodes, players, duration, rows };
    round.measure("messages", async |player, _| input(player, "change").await.map(drop)).await;
    round.measure("confirmed saves", async |player, _| input(player, "save").await.map(drop)).await;
    let rejoin = async |player: &mut Player, number| {
        leave(player).await?;
        join(player, &stored.key(number)).await
    };
    round.measure("joins", rejoin).await;
    let next = Cell::new(PLAYERS);
    let next_key = || stored.key(next.replace(next.get() + 1) % stored.rooms);
    round.measure("wakes", async |player, _| visit(player, &next_key()).await).await;
}

struct Round<'a> {
    nodes: &'a Nodes,
    players: Vec<Player>,
    duration: Duration,
    rows: &'a mut Rows,
}

impl Round<'_> {
    async fn measure(&mut self, name: &str, act: impl AsyncFn(&mut Player, usize) -> Result<(), CallError>) {
        let cpu = || self.nodes.processes().map(|process| process.cpu_seconds()).sum::<f64>();
        let (began, cpu_before, duration) = (Instant::now(), cpu(), self.duration);
        let each = join_all(self.players.iter_mut().enumerate().map(async |(number, player)| {
            let mut done = 0;
            while began.elapsed() < duration {
                done += usize::from(act(player, number).await.is_ok());
            }
            done
        }));
        let done = count(each.await.into_iter().sum());
        let rate = done / began.elapsed().as_secs_f64();
        tokio::time::sleep(AFTERWARDS).await;
        self.rows.add(name, &[("rate", rate, "a second"), ("CPU for each", (cpu() - cpu_before) * 1e6 / done, "µs")]);
    }
}
