//! A simulated node: a whole game server on its own runtime and clock.
//!
//! A crash drops the runtime with all its tasks. A pause stops the node's clock, which jumps forward on resume.

use std::{path::PathBuf, sync::Arc, time::Duration};

use rand::{RngExt, rngs::StdRng};
use roomraft::{
    clock::Clock,
    internals::{raft_node, shifted},
    quic::ClusterSecret,
    registry::Registry,
};
use tokio::{
    runtime::Runtime,
    time::{Instant, advance, sleep_until},
};

use crate::{
    deployments,
    games::Game,
    kill_switch::KillSwitch,
    log,
    machine::{Condition, HEALTHY, Machine},
    network::Network,
    server::{STOPPED, Server, Setup},
    tcp::Tcp,
    world::World,
};

/// If a node's clock is behind by more than this, as after a pause, it catches up in a single jump.
const JUMP_MS: u64 = 20;
/// Maximum clock drift in parts per million.
const DRIFT_MAX: i64 = 10_000;

/// How long after a full-disk fault a node's exit still counts as expected.
const FULL_NOTICED_MS: u64 = 10_000;

/// Configuration shared by all nodes.
#[derive(Debug, Clone)]
pub(crate) struct Common {
    pub(crate) world: Arc<World>,
    pub(crate) network: Arc<Network>,
    pub(crate) tcp: Arc<Tcp>,
    pub(crate) secret: ClusterSecret,
    pub(crate) nodes: usize,
    pub(crate) voters_max: usize,
    pub(crate) folder: PathBuf,
    /// The game that replaces the default room and lock workload.
    pub(crate) game: Option<Game>,
}

pub(crate) struct Node {
    pub(crate) number: usize,
    common: Common,
    dice: StdRng,
    clock: Clock,
    /// The clock that the server reads. In a game it can be wrong, and the server compares it with those of the others.
    system_clock: Clock,
    pub(crate) set_clock_error_ms: Box<dyn Fn(i64)>,
    drift: i64,
    condition: Condition,
    /// The last time at which the disk was full.
    full_ms: u64,
    /// How many times this node's process has been started.
    processes: u32,
    /// The Raft node id. Must never change, because no simulated fault loses synced data.
    raft_id: Option<u64>,
    data: PathBuf,
    process: Option<Process>,
    /// Number of active pause faults.
    pub(crate) pauses: u32,
    /// Number of active faults that prevent a restart.
    pub(crate) downs: u32,
    /// Delay between a kill and the kernel closing the sockets.
    pub(crate) close_delay_ms: u64,
    /// Earliest time of the next process start.
    start_at_ms: u64,
    /// The release of the game that the next process runs.
    release: u64,
    /// The time until which the clock has been advanced.
    ran_ms: u64,
}

#[derive(Debug)]
struct Process {
    runtime: Runtime,
    server: Arc<Server>,
    machine: Arc<Machine>,
    origin: Instant,
    begun_ms: u64,
    /// Elapsed time on this process's clock.
    passed_ms: u64,
}

impl Node {
    pub(crate) fn new(number: usize, common: Common, mut dice: StdRng) -> Self {
        // Saved requests and tickets have wall-clock deadlines, so games need roughly synchronized clocks.
        let latest_ms = if common.game.is_some() { 1_002_000 } else { 1_000_000_000 };
        let clock = Clock::manual(dice.random_range(1_000_000..latest_ms));
        let (erring, set_clock_error_ms) = shifted(clock.clone());
        let system_clock = if common.game.is_some() { erring } else { clock.clone() };
        let drift = dice.random_range(-DRIFT_MAX..=DRIFT_MAX);
        let start_at_ms = dice.random_range(0..300);
        let data = common.folder.join(format!("s{number}-0"));
        Self {
            number,
            common,
            dice,
            clock,
            system_clock,
            set_clock_error_ms: Box::new(set_clock_error_ms),
            drift,
            condition: HEALTHY,
            full_ms: 0,
            processes: 0,
            raft_id: None,
            data,
            process: None,
            pauses: 0,
            downs: 0,
            close_delay_ms: 0,
            start_at_ms,
            release: deployments::FIRST,
            ran_ms: 0,
        }
    }

    /// Returns the game server, or `None` if its process is down or paused.
    pub(crate) fn server(&self) -> Option<&Arc<Server>> {
        self.process.as_ref().filter(|_| self.pauses == 0).map(|process| &process.server)
    }

    /// Returns the node's copy of the registry, or `None` unless the node is a running cluster member.
    pub(crate) fn registry(&self) -> Option<Registry> {
        let node = raft_node(&self.server()?.adapter)?;
        Some(node.registry().view())
    }

    pub(crate) fn network(&self) -> &Arc<Network> {
        &self.common.network
    }

    pub(crate) fn tcp(&self) -> &Tcp {
        &self.common.tcp
    }

    /// Whether the process exists, even if paused.
    pub(crate) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Sequence number of the current process.
    pub(crate) fn process_number(&self) -> u32 {
        self.processes
    }

    /// Spawns a task on the node's runtime.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(process) = &self.process {
            process.runtime.spawn(task);
        }
    }

    /// Changes the disk's fault settings.
    pub(crate) fn change_condition(&mut self, change: impl FnOnce(&mut Condition)) {
        change(&mut self.condition);
        if let Some(process) = &self.process {
            process.machine.set_condition(self.condition);
        }
    }

    /// Restarts the node with another release of the game.
    pub(crate) fn deploy(&mut self, release: u64) {
        self.release = release;
        if let Some(process) = &self.process {
            process.server.stop();
        }
    }

    /// Runs the node until `now_ms`.
    pub(crate) fn pass(&mut self, now_ms: u64) {
        // A process that has aborted or exited is dropped only now, after the rules have read what it last committed.
        if self.process.as_ref().is_some_and(|process| process.server.kill_switch.is_dead()) {
            self.crash(false);
            self.plan_restart(now_ms);
        } else if let Some(reason) = self.process.as_ref().and_then(|process| process.server.ended()) {
            self.end(&reason, now_ms);
        }
        if self.pauses > 0 {
            return;
        }
        log::set_node(self.number);
        if self.condition.full {
            self.full_ms = now_ms;
        }
        // A real process would wait in its start, whose syncs are not simulated.
        if self.process.is_none() && self.downs == 0 && !self.condition.hung && now_ms >= self.start_at_ms {
            self.start(now_ms);
        }
        let Some(process) = &mut self.process else { return };
        let real = i128::from(now_ms - process.begun_ms);
        let due = u64::try_from(real + real * i128::from(self.drift) / 1_000_000).unwrap_or_default();
        let gap = due.saturating_sub(process.passed_ms);
        if gap == 0 {
            return;
        }
        if gap > JUMP_MS {
            let jump = Duration::from_millis(gap - 1);
            self.clock.advance(jump);
            process.runtime.block_on(advance(jump));
            self.clock.advance(Duration::from_millis(1));
        } else {
            self.clock.advance(Duration::from_millis(gap));
        }
        (process.passed_ms, self.ran_ms) = (due, now_ms);
        let until = process.origin + Duration::from_millis(due);
        process.runtime.block_on(async { sleep_until(until).await });
        if let Some(node_id) = raft_node(&process.server.adapter).map(|node| node.proposer().node)
            && self.raft_id.replace(node_id).is_some_and(|before| before != node_id)
        {
            self.common.world.fail(&format!("s{} took its intact data directory for outdated", self.number));
        }
    }

    fn start(&mut self, now_ms: u64) {
        if self.common.game.is_some() {
            // The wall clock has run while the process was down.
            self.clock.advance(Duration::from_millis(now_ms - self.ran_ms));
            self.ran_ms = now_ms;
        }
        self.processes += 1;
        self.common.world.trace("start", &[self.number as u64, u64::from(self.processes)]);
        let dice = crate::chance::dice(self.dice.random(), "disk");
        let network = Arc::clone(&self.common.network);
        let machine = Machine::new(self.number, network, self.data.clone(), self.condition, dice);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a runtime without threads and files");
        let next_data = self.common.folder.join(format!("s{}-{}", self.number, self.processes));
        let setup = Setup {
            kill_switch: Arc::new(KillSwitch::new(self.number, self.common.clone(), Arc::clone(&machine), next_data)),
            close_delay_ms: self.close_delay_ms,
            release: self.release,
            node: self.number,
            common: self.common.clone(),
            clock: self.system_clock.clone(),
            data_dir: self.data.clone(),
            machine: Arc::clone(&machine),
            seed: self.dice.random(),
        };
        // Enter the runtime, so that constructors read virtual time.
        let server = {
            let _virtual = runtime.enter();
            Server::new(setup)
        };
        let origin = runtime.block_on(async { Instant::now() });
        runtime.spawn(Arc::clone(&server).run());
        self.process = Some(Process { runtime, server, machine, origin, begun_ms: now_ms, passed_ms: 0 });
    }

    /// Handles a process that exited without being killed.
    fn end(&mut self, reason: &str, now_ms: u64) {
        // Strip the temporary path, which differs between runs.
        let reason = reason.replace(&*self.common.folder.to_string_lossy(), "");
        if reason != STOPPED && !self.condition.hung && now_ms > self.full_ms + FULL_NOTICED_MS {
            self.common.world.fail(&format!("s{} ended by itself: {reason}", self.number));
        }
        self.common.world.trace(&format!("s{} ended: {reason}", self.number), &[]);
        if let Some(process) = self.process.take() {
            self.common.network.unplug(self.number);
            drop(process);
        }
        self.plan_restart(now_ms);
    }

    /// Restarts the process soon, as a supervisor does.
    fn plan_restart(&mut self, now_ms: u64) {
        self.start_at_ms = now_ms + self.dice.random_range(100..1_000);
    }

    /// Kills the process. If `power` is set, also simulates a power cut.
    pub(crate) fn crash(&mut self, power: bool) {
        let Some(process) = self.process.take() else { return };
        let kill_switch = &process.server.kill_switch;
        kill_switch.kill((!power).then_some(self.close_delay_ms));
        let former = std::mem::replace(&mut self.data, kill_switch.next_data.clone());
        drop(process);
        // A failed cleanup only wastes space.
        let _ = std::fs::remove_dir_all(former);
    }
}
