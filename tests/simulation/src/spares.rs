//! A scripted run in which one room saves all the time. It checks which voters get those saves late, and that no save
//! waits long for them: beside slow and hung disks, after a power cut, and between distant nodes.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use roomraft::{
    async_trait,
    model::RoomQuery,
    raft::RaftRole,
    room::{RoomConfig, RoomContext, RoomError, RoomHooks},
    serde_json::{Value, json},
};
use tokio::time::{Instant, sleep};

use crate::{
    cluster::{Cluster, Outcome},
    layouts::{Checked, in_role, set_distance, settle, wait_for},
    machine::{Condition, HEALTHY},
    node::Node,
};

/// A follower's save takes two round trips and a sync. The leader may have just sent a frame.
const QUICK_MS: u128 = 12;
/// How long a save waits before the spares are asked.
const PATIENCE_MS: u128 = 10;
const BATCHED_MS: u64 = 112;
const SLOW_SYNC_MS: u64 = 60;
/// The longest election timeout, an election, and the spares' catching up.
const ELECTION_MS: u128 = 500 + 50;
const PHASE_MS: u64 = 600;

#[derive(Debug, Default)]
struct Notes {
    /// The version and duration of each save.
    saves: Vec<(u64, Duration)>,
    /// Whether the room saves each state twice.
    repeats: bool,
    rewrites: usize,
}

#[derive(Debug)]
struct Ledger {
    notes: Arc<Mutex<Notes>>,
    count: u64,
}

#[async_trait]
impl RoomHooks for Ledger {
    async fn on_tick(&mut self, context: &mut RoomContext, _: f32) -> Result<(), RoomError> {
        self.count += 1;
        let began = Instant::now();
        let version = context.save_now(self).await?;
        self.notes.lock().saves.push((version, began.elapsed()));
        if self.notes.lock().repeats && context.save_now(self).await? != version {
            self.notes.lock().rewrites += 1;
        }
        Ok(())
    }

    fn save(&self) -> Option<Value> {
        Some(json!(self.count))
    }
}

struct Play {
    cluster: Cluster,
    notes: Arc<Mutex<Notes>>,
}

/// What a phase has shown.
struct Seen {
    /// The durations of the saves, the longest last.
    saves_ms: Vec<u128>,
    /// The nodes that were several saves behind at times.
    spares: Vec<usize>,
    /// The longest time for which a node did not know of a save.
    late_ms: u64,
}

pub(crate) fn run(seed: u64, voters: usize) -> Outcome {
    let mut play = Play { cluster: Cluster::idle(seed, voters), notes: Arc::default() };
    if let Err(problem) = play.all_phases() {
        play.cluster.world.fail(&problem);
    }
    play.cluster.outcome(Vec::new())
}

fn ensure(holds: bool, problem: &str, seen: &Seen) -> Checked {
    let Seen { saves_ms, spares, late_ms } = seen;
    holds.then_some(()).ok_or_else(|| format!("{problem}: spares {spares:?}, {late_ms} ms late, saves {saves_ms:?}"))
}

impl Seen {
    fn longest_ms(&self) -> u128 {
        self.saves_ms.last().copied().unwrap_or(u128::MAX)
    }

    fn saves_above(&self, limit_ms: u128) -> usize {
        self.saves_ms.iter().filter(|took_ms| **took_ms > limit_ms).count()
    }
}

impl Play {
    fn all_phases(&mut self) -> Checked {
        let voters = self.cluster.nodes.len();
        settle(&mut self.cluster)?;
        wait_for(&mut self.cluster, "all voters", 10_000, |it| in_role(it, RaftRole::Follower).len() == voters - 1)?;
        let owner = in_role(&self.cluster, RaftRole::Follower)[0];
        self.start_room(owner)?;
        self.watch();

        let seen = self.watch();
        ensure(seen.spares.len() >= voters / 2, "too few voters are spared", &seen)?;
        ensure(seen.longest_ms() <= QUICK_MS && seen.late_ms <= BATCHED_MS, "a healthy cluster is late", &seen)?;
        self.check_unchanged_saves()?;
        // First, since a disk that has been slow lengthens the next election.
        self.check_power_cut()?;
        for (hung, sync_ms) in [(true, HEALTHY.sync_ms), (false, 12), (true, HEALTHY.sync_ms)] {
            self.check_bad_disk(Condition { sync_ms, hung, ..HEALTHY })?;
        }
        self.check_slow_disks()?;
        self.check_distance()
    }

    fn start_room(&mut self, owner: usize) -> Checked {
        let (node, notes) = (&self.cluster.nodes[owner], Arc::clone(&self.notes));
        let server = Arc::clone(node.server().ok_or("a node has ended")?);
        node.spawn(async move {
            let (config, ledger) = (RoomConfig::new().tick_rate(100).auto_dispose(false), move || Ledger {
                notes: Arc::clone(&notes),
                count: 0,
            });
            server.manager.define("ledger", config, ledger).expect("a valid type");
            sleep(Duration::from_millis(1_100)).await;
            server.manager.create(&"ledger".parse().expect("a valid type"), Value::Null).await.expect("a room");
        });
        wait_for(&mut self.cluster, "a save", 5_000, |_| !self.notes.lock().saves.is_empty())
    }

    /// The owner's own registry does not show its last save yet.
    fn check_unchanged_saves(&mut self) -> Checked {
        self.notes.lock().repeats = true;
        let seen = self.watch();
        self.notes.lock().repeats = false;
        ensure(self.notes.lock().rewrites == 0, "an unchanged state was written again", &seen)
    }

    /// Gives that disk to a follower which the commits rely on.
    fn check_bad_disk(&mut self, condition: Condition) -> Checked {
        let before = self.watch();
        let mut followers = in_role(&self.cluster, RaftRole::Follower).into_iter();
        let Some(node) = followers.find(|node| !before.spares.contains(node)) else {
            return ensure(false, "the followers keep changing roles", &before);
        };
        self.cluster.nodes[node].change_condition(|it| *it = condition);
        let seen = self.watch();
        let is_quick = seen.longest_ms() <= PATIENCE_MS + QUICK_MS && seen.saves_above(QUICK_MS) <= 10;
        ensure(is_quick && seen.spares.contains(&node), &format!("saves wait for the disk of s{node}"), &seen)?;
        self.cluster.nodes[node].change_condition(|it| *it = HEALTHY);
        self.watch();
        Ok(())
    }

    fn check_slow_disks(&mut self) -> Checked {
        self.set_disks(SLOW_SYNC_MS);
        let seen = self.watch();
        self.set_disks(HEALTHY.sync_ms);
        // A save may find a sync under way.
        ensure(
            seen.longest_ms() <= 2 * u128::from(SLOW_SYNC_MS) + QUICK_MS,
            "saves wait for more than the disks",
            &seen,
        )
    }

    fn set_disks(&mut self, sync_ms: u64) {
        self.cluster.nodes.iter_mut().for_each(|node| node.change_condition(|it| it.sync_ms = sync_ms));
    }

    fn check_power_cut(&mut self) -> Checked {
        self.watch();
        let leader = in_role(&self.cluster, RaftRole::Leader)[0];
        self.cluster.nodes[leader].downs += 1;
        self.cluster.nodes[leader].crash(true);
        let seen = self.watch_for(2 * PHASE_MS);
        println!("  a save after the leader's power cut took {} ms", seen.longest_ms());
        let versions: Vec<u64> = self.notes.lock().saves.iter().map(|(version, _)| *version).collect();
        ensure(versions.array_windows().all(|[before, after]| before + 1 == *after), "a save is lost", &seen)?;
        ensure(seen.longest_ms() <= ELECTION_MS, "the election is late", &seen)?;
        ensure(seen.saves_above(PATIENCE_MS + QUICK_MS) == 1, "saves wait for the dead leader", &seen)?;
        self.cluster.nodes[leader].downs -= 1;
        settle(&mut self.cluster)
    }

    fn check_distance(&mut self) -> Checked {
        let all: Vec<usize> = (0..self.cluster.nodes.len()).collect();
        set_distance(&self.cluster, &all, 150);
        // Until the nodes have measured that.
        (0..5_000).for_each(|_| self.cluster.step());
        let seen = self.watch_for(4 * PHASE_MS);
        let median_ms = seen.saves_ms.get(seen.saves_ms.len() / 2).copied().unwrap_or(u128::MAX);
        // Two round trips, with their jitter.
        ensure(seen.spares.is_empty() && median_ms <= 330 + QUICK_MS, "distant voters are held back", &seen)
    }

    fn watch(&mut self) -> Seen {
        self.watch_for(PHASE_MS)
    }

    fn watch_for(&mut self, phase_ms: u64) -> Seen {
        let first = self.notes.lock().saves.len();
        let (mut saved_at, mut spares, mut late_ms) = (Vec::new(), Vec::new(), 0);
        for now_ms in 0..phase_ms {
            self.cluster.step();
            let notes = self.notes.lock();
            let saves = &notes.saves[first..];
            saved_at.resize(saves.len(), now_ms);
            for node in &self.cluster.nodes {
                let Some(known) = known_version(node) else { continue };
                let known = saves.partition_point(|(version, _)| *version <= known);
                late_ms = late_ms.max(saved_at.get(known).map_or(0, |at_ms| now_ms - at_ms));
                if saves.len() - known >= 4 && !spares.contains(&node.number) {
                    spares.push(node.number);
                }
            }
        }
        let mut saves_ms: Vec<_> = self.notes.lock().saves[first..].iter().map(|(_, took)| took.as_millis()).collect();
        saves_ms.sort_unstable();
        Seen { saves_ms, spares, late_ms }
    }
}

fn known_version(node: &Node) -> Option<u64> {
    node.registry()?.rooms(&RoomQuery::default()).first()?.snapshot_version
}
