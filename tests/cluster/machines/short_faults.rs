//! A remedy for a long fault often harms a short one. So each fault is played for several durations, on this build and
//! on the last release side by side. No player may freeze much longer than there, and no more seats may be lost.
//!
//! Each server has a room, with a player through each server. `tests/run short_faults` runs these tests one at a time.

use std::{
    fmt,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use nix::sys::signal::Signal;
use roomraft::client::{Lobby, SeatEvent};
use serde_json::json;
use test_support::{
    balancer::Balancer,
    lan::{self, Machine},
    process::Cluster,
    releases::Release,
    snapshots::until_saved,
    steady_player::{SteadyPlayer, lobby_through, open_room},
    wait::until,
};
use tokio::time::sleep;

use super::is_inside;

const SECONDS: [f64; 5] = [1.5, 3.0, 5.0, 8.0, 14.0];
/// By so much, the timers of two equal clusters may differ.
const TOLERANCE: Duration = Duration::from_millis(2500);
/// A freeze can also begin after the repair.
const AFTERMATH: Duration = Duration::from_secs(3);

/// What happens to one follower.
#[derive(Debug, Clone, Copy)]
enum Fault {
    PowerLoss,
    Pause,
    CutFromFollower,
    CutFromLeader,
    RelayPortBlocked,
    RaftPortBlocked,
}

/// How players reach the servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Front {
    /// They know all addresses, and no server has a public one.
    List,
    /// They know only a load balancer, and are never redirected.
    Proxy,
}

macro_rules! sweeps {
    ($($name:ident: $fault:ident),*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        #[ignore = "compares times on a quiet machine"]
        async fn $name() {
            if is_inside(concat!("short_faults::", stringify!($name))) {
                sweep(Fault::$fault).await;
            }
        }
    )*};
}

sweeps!(
    power_loss: PowerLoss,
    pause: Pause,
    cut_from_follower: CutFromFollower,
    cut_from_leader: CutFromLeader,
    relay_port_blocked: RelayPortBlocked,
    raft_port_blocked: RaftPortBlocked
);

async fn sweep(fault: Fault) {
    let machines = lan::create(6);
    let mut worse = Vec::new();
    for front in [Front::List, Front::Proxy] {
        for seconds in SECONDS {
            let is_worse = |share: f64| Box::pin(is_worse(&machines, fault, front, seconds * share));
            // A timeout can fall on either side of a repair. A regression also shows at a neighbouring duration.
            if is_worse(1.0).await && (is_worse(0.9).await || is_worse(1.1).await) {
                worse.push((front, seconds));
            }
        }
    }
    assert!(worse.is_empty(), "{fault:?} costs more than on the last release: {worse:?}");
}

async fn is_worse(machines: &[Machine], fault: Fault, front: Front, seconds: f64) -> bool {
    let (former, present) = machines.split_at(3);
    let duration = Duration::from_secs_f64(seconds);
    let (then, now) = tokio::join!(
        async { Game::start(former, Some(Release::Last), front).await.play(fault, duration).await },
        async { Game::start(present, None, front).await.play(fault, duration).await },
    );
    let freezes_longer = now.freezes.iter().zip(&then.freezes).any(|(now, then)| *now > *then + TOLERANCE);
    let is_worse = freezes_longer || now.lost_seats > then.lost_seats;
    println!("{fault:?}, {front:?}, {seconds:.1} s: {then} -> {now}{}", if is_worse { ": worse" } else { "" });
    is_worse
}

struct Cost {
    /// Each player's longest freeze, the shortest first.
    freezes: Vec<Duration>,
    lost_seats: usize,
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds: Vec<_> = self.freezes.iter().map(Duration::as_secs_f64).collect();
        write!(f, "freezes {seconds:.1?}, {} seats lost", self.lost_seats)
    }
}

struct Game<'m> {
    machines: &'m [Machine],
    cluster: Cluster,
    players: Vec<SteadyPlayer>,
    balancers: Vec<Balancer>,
}

impl<'m> Game<'m> {
    async fn start(machines: &'m [Machine], release: Option<Release>, front: Front) -> Self {
        let mut cluster = Cluster::on_machines(machines, &["--room", "arena=relay,reconnect_grace_ms=20000"]);
        for node in &mut cluster.nodes {
            node.program = release.map(Release::program);
            node.remove_flag("--public-address");
            if front == Front::List {
                node.remove_flag("--redirect");
            }
        }
        cluster.start().await;
        let mut game = Self { machines, cluster, players: Vec::new(), balancers: Vec::new() };
        for owner in 0..3 {
            game.open_room(owner, front).await;
        }
        game
    }

    async fn open_room(&mut self, owner: usize, front: Front) {
        let (mut creator, room_id) = open_room(&self.cluster.nodes[owner]).await;
        for (place, gateway) in self.cluster.nodes.iter().enumerate() {
            let lobby = if front == Front::List {
                lobby_through(&self.cluster, gateway)
            } else {
                // With a balancer of its own, a player meets the servers in the same order in both clusters.
                let mut gateways = self.cluster.gateways();
                gateways.rotate_left(place);
                let balancer = self.balancers.push_mut(Balancer::start(gateways).await);
                Lobby::new([balancer.address.clone()]).expect("an address")
            };
            let player = SteadyPlayer::join(&lobby, &gateway.server_id, &room_id);
            player.plays_after(Instant::now()).await;
            self.players.push(player);
        }
        until_saved(&self.cluster, &room_id, 4, |_| true).await;
        creator.call("LeaveRoom", json!({})).await.expect("it leaves");
    }

    async fn play(self, fault: Fault, duration: Duration) -> Cost {
        let leader = self.cluster.leader().await;
        let [leader, victim, follower] = [0, 1, 2].map(|offset| (leader + offset) % 3);
        let node = &self.cluster.nodes[victim];
        let machine = self.machines[victim];
        self.players.iter().for_each(SteadyPlayer::forget_freezes);
        match fault {
            Fault::PowerLoss => machine.unplug(),
            Fault::Pause => node.signal(Signal::SIGSTOP),
            Fault::CutFromFollower => machine.cut_from(self.machines[follower]),
            Fault::CutFromLeader => machine.cut_from(self.machines[leader]),
            Fault::RelayPortBlocked => machine.block_port(7401),
            Fault::RaftPortBlocked => machine.block_port(7400),
        }
        sleep(duration).await;
        node.signal(Signal::SIGCONT);
        machine.plug_in();
        self.machines.iter().copied().for_each(Machine::open_firewall);
        let settled = Instant::now() + AFTERMATH;
        let seats = join_all(self.players.iter().map(|player| has_kept_its_seat(player, settled))).await;
        let mut freezes: Vec<_> = self.players.iter().map(SteadyPlayer::longest_freeze).collect();
        freezes.sort();
        Cost { freezes, lost_seats: seats.into_iter().filter(|is_kept| !is_kept).count() }
    }
}

/// Waits until the player plays after `moment`, or has lost its seat.
async fn has_kept_its_seat(player: &SteadyPlayer, moment: Instant) -> bool {
    let has_left = async || {
        let events = player.interruptions();
        if matches!(events.last(), Some(SeatEvent::Left(_))) { Ok(()) } else { Err(events) }
    };
    tokio::select! {
        _ = player.plays_after(moment) => true,
        () = until("a new move, or the end of the seat", has_left) => false,
    }
}
