//! What do sleeping rooms cost, and how fast do they wake?
//!
//! One of two `join_room` clusters gets sleeping named rooms of 2 KB. Both clusters are measured idle, then alternately
//! under join load. Next, joins that wake a room are compared with normal joins. Finally, some rooms get timers for the
//! same instant, and a follower is killed one second after they are due.
//!
//! ```sh
//! cargo bench --bench sleep                    # Redis where redis-server is installed
//! cargo bench --bench sleep -- raft --quick    # one backend, with a tenth of the rooms
//! ```
#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a benchmark reports by printing"
)]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod dens;

use std::{
    ops::Range,
    process::ExitCode,
    thread::sleep,
    time::{Duration, Instant},
};

use bench_support::{
    Options, child,
    figures::{Figure, count, maximum, median},
    joins::{
        callers::{Callers, Slice},
        fleet::{Backend, Fleet},
    },
};
use serde_json::{Value, json};

const TURN: Duration = Duration::from_secs(1);
/// How long Redis retains cached replies and the ids of new rooms.
const REDIS_MEMORY: Duration = Duration::from_mins(1);

fn main() -> ExitCode {
    if let Some(role) = child::role() {
        dens::serve(&role);
        return ExitCode::SUCCESS;
    }
    bench_support::run("sleep", &["--rooms", "--timers", "--turns"], |options| {
        let is_there = |backend: &Backend| *backend != Backend::Redis || test_support::redis::is_installed();
        let backends = [Backend::Raft, Backend::Redis].into_iter().filter(is_there);
        backends.filter(|backend| options.wants(&backend.to_string())).flat_map(|it| measure(it, options)).collect()
    })
}

fn measure(backend: Backend, options: &Options) -> Vec<Figure> {
    let (rooms, turns) = (options.number("--rooms", 10_000, 100_000), options.number("--turns", 3, 7));
    let timers = options.number("--timers", 1_000, 10_000).min(rooms);
    let (mut empty, mut full) = (Fleet::start(backend), Fleet::start(backend));
    let bytes = |fleet: &mut Fleet| count(usize::try_from(child::anonymous(&fleet.servers()[0].id())).unwrap());
    let half = rooms / 2;
    tell(&mut full, 0..half, &Value::Null, half);
    let half_bytes = bytes(&mut full);
    let filling = tell(&mut full, half..rooms, &Value::Null, rooms);
    if backend == Backend::Redis {
        sleep(REDIS_MEMORY + TURN * 10);
    }
    full.wait_for_rest();
    let mut figures = Vec::new();
    let mut add =
        |case: &str, ours, peer, unit| figures.push(Figure { case: format!("{backend}/{case}"), ours, peer, unit });

    let before = (full.processor_time(), empty.processor_time());
    sleep(TURN * 20);
    add("CPU at rest", (full.processor_time() - before.0) * 5.0, Some((empty.processor_time() - before.1) * 5.0), "%");
    add("a server's memory for a room", (bytes(&mut full) - bytes(&mut empty)) / count(rooms), None, "bytes");
    add("the same for the second half", (bytes(&mut full) - half_bytes) / count(rooms - half), None, "bytes");
    if let Some(bytes) = full.redis_bytes() {
        add("Redis' memory for a room", bytes / count(rooms), None, "bytes");
    }

    add("rooms created", count(rooms - half) / filling.as_secs_f64(), None, "rooms/s");
    let lost = full.servers()[0].ask(json!(["empty", 0, rooms, null]));
    add("rooms that lack their first message", count(lost.as_array().expect("a list").len()), None, "rooms");

    let (mut usual, mut beside) = (Callers::connect(&empty, 64), Callers::connect(&full, 64));
    let slices = in_turns(turns, (&mut beside, &mut full), (&mut usual, &mut empty), |slice| slice.joins_per_second);
    add("joins beside them", slices.0, Some(slices.1), "joins/s");
    drop((usual, beside));
    for (case, pause) in [("a join that wakes, p50", Some(TURN / 50)), ("the same without pauses", None)] {
        let (waking_ms, usual_ms) = join_times(&mut full, &mut empty, (rooms, turns), pause);
        add(case, waking_ms, Some(usual_ms), "ms");
    }
    drop(empty);

    let lead = filling.mul_f64(2.0 * count(timers) / count(rooms - half)) + TURN * 20;
    let (late_ms, disturbed) = fire_timers(&mut full, timers, rooms, lead);
    let once: Vec<f64> = late_ms.iter().filter(|late| late.len() == 1).map(|late| late[0]).collect();
    add("timers that did not fire exactly once", count(timers - once.len()), None, "rooms");
    add("timers late, p50", median(&once), None, "ms");
    add("timers late, at most", maximum(&once), None, "ms");
    add("survivors with a new lease or term", count(disturbed), None, "servers");
    figures
}

/// Returns the latencies of joining a sleeping room and of a normal join. Averages over all gateways, because joins
/// through the leader are faster.
fn join_times(
    full: &mut Fleet,
    empty: &mut Fleet,
    (rooms, turns): (usize, usize),
    pause: Option<Duration>,
) -> (f64, f64) {
    let gateways = full.gateways().len();
    let (mut waking_ms, mut usual_ms) = (0.0, 0.0);
    for place in 0..gateways {
        let caller = |fleet: &Fleet| Callers::connect_to(&fleet.gateways()[place..], 1).with_pause(pause);
        let sleepers = (place..rooms).step_by(gateways).map(|number| dens::den(number).to_string()).collect();
        let (mut waking, mut usual) = (caller(full).by_id(sleepers), caller(empty));
        let medians =
            in_turns(turns.div_ceil(gateways), (&mut waking, full), (&mut usual, empty), |slice| slice.p50_ms);
        (waking_ms, usual_ms) = (waking_ms + medians.0, usual_ms + medians.1);
    }
    (waking_ms / count(gateways), usual_ms / count(gateways))
}

/// Runs two groups of callers alternately and returns each group's median `value`, excluding one warm-up turn.
fn in_turns(
    turns: usize,
    (ours, our_fleet): (&mut Callers, &mut Fleet),
    (peer, peer_fleet): (&mut Callers, &mut Fleet),
    value: fn(&Slice) -> f64,
) -> (f64, f64) {
    let pairs: Vec<_> =
        (0..=turns).map(|_| (value(&ours.run(our_fleet, TURN)), value(&peer.run(peer_fleet, TURN)))).collect();
    let (ours, peer): (Vec<f64>, Vec<f64>) = pairs[1..].iter().copied().unzip();
    (median(&ours), median(&peer))
}

/// Sends `data` to `rooms` and waits until every room is asleep. Returns the elapsed time.
fn tell(fleet: &mut Fleet, rooms: Range<usize>, data: &Value, all: usize) -> Duration {
    let (began, servers) = (Instant::now(), fleet.servers());
    let parts = servers.len();
    let start = |part: usize| rooms.start + rooms.len() * part / parts;
    for (number, server) in servers.iter_mut().enumerate() {
        server.order(json!(["tell", start(number), start(number + 1), data]));
    }
    for server in servers.iter_mut() {
        server.answer();
    }
    wait_for_sleep(&mut servers[0], all);
    began.elapsed()
}

/// Waits until all rooms stay asleep for a while. The wait is longer than the interval at which servers check for due
/// timers.
fn wait_for_sleep(server: &mut child::Child, all: usize) {
    let mut since = Instant::now();
    while since.elapsed() < TURN * 3 {
        sleep(TURN / 10);
        if server.ask("asleep") != all {
            since = Instant::now();
        }
    }
}

/// Sets timers and kills a server while they fire. Returns each room's timer delays, and the number of surviving
/// servers whose epoch, term or leader changed.
fn fire_timers(fleet: &mut Fleet, timers: usize, all: usize, lead: Duration) -> (Vec<Vec<f64>>, usize) {
    wait_for_sleep(&mut fleet.servers()[0], all);
    let due = Instant::now() + lead;
    let now_ms = fleet.servers()[0].ask("now").as_u64().expect("a time");
    tell(fleet, 0..timers, &json!(now_ms + u64::try_from(lead.as_millis()).unwrap()), all);
    assert!(Instant::now() < due, "the rooms were not asleep in time");
    let servers = fleet.servers();
    let leads = |standing: Value| standing["leader"] == standing["epoch"]["server_id"];
    if leads(servers[2].ask("standing")) {
        servers.swap(0, 2);
    }
    let (victim, survivors) = servers.split_last_mut().expect("three servers");
    let before: Vec<Value> = survivors.iter_mut().map(|server| server.ask("standing")).collect();
    sleep((due + TURN).saturating_duration_since(Instant::now()));
    victim.kill();
    wait_for_sleep(&mut survivors[0], all);
    let disturbed = survivors.iter_mut().zip(before).map(|(server, before)| server.ask("standing") != before);
    let disturbed = disturbed.filter(|differs| *differs).count();
    (serde_json::from_value(survivors[0].ask(json!(["read", 0, timers, null]))).expect("lists of times"), disturbed)
}
