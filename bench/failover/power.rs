//! Measures how long players cannot play after their room's machine loses power, and after only its process is killed.
//!
//! Each round starts three nodes in network namespaces. A room has one player on its own server, and one who is relayed
//! by another. The leader fails in every third round.

use std::time::{Duration, Instant};

use bench_support::figures::Figure;
use test_support::{
    lan::{self, Machine},
    steady_player::SteadyPlayer,
};
use tokio::time::sleep;

use crate::{Compared, servers::Build};

/// Play lasts from this long to twice as long, so that it ends at a random point between a client's heartbeats.
const PLAY: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Failure {
    Kill,
    PowerLoss,
}

/// The times from the failure until the room shows a new move of each player.
#[derive(Debug)]
struct Back {
    direct: Duration,
    relayed: Duration,
}

pub async fn measure(builds: &[Build], rounds: usize) -> Vec<Figure> {
    let machines = lan::create(3);
    let mut cases = [("kill", Failure::Kill, Compared::new()), ("power loss", Failure::PowerLoss, Compared::new())];
    for turn in 0..rounds {
        for (name, failure, samples) in &mut cases {
            for build in builds {
                let back = round(build, &machines, *failure, turn).await;
                eprintln!("{}, {name}: {back:?}", build.name());
                samples.of(build).push(back);
            }
        }
    }
    let mut figures = Vec::new();
    for (name, _, samples) in cases {
        figures.extend(samples.times(&format!("{name}: direct player plays again"), |back| back.direct));
        figures.extend(samples.times(&format!("{name}: relayed player plays again"), |back| back.relayed));
    }
    figures
}

async fn round(build: &Build, machines: &[Machine], failure: Failure, turn: usize) -> Back {
    let mut cluster = build.start_on(machines, &["--room", "arena=relay"]).await;
    let owner = (cluster.leader().await + turn) % machines.len();
    let [direct, relayed] = SteadyPlayer::in_new_room(&cluster, owner, [owner, (owner + 1) % machines.len()]).await;
    sleep(PLAY.mul_f64(1.0 + rand::random::<f64>())).await;
    if failure == Failure::PowerLoss {
        machines[owner].unplug();
    }
    cluster.nodes[owner].kill();
    let failed = Instant::now();
    let (direct, relayed) = tokio::join!(direct.plays_after(failed), relayed.plays_after(failed));
    machines[owner].plug_in();
    Back { direct, relayed }
}
