//! Compares a node on the memory backend against a Bun server. Each runs one thread on a dedicated core.

use std::{
    path::PathBuf,
    process::{Command, Stdio},
    time::Duration,
};

use bench_support::{
    Options,
    figures::{Figure, count, median},
};
use test_support::{process::Node, tls::SelfSigned};

use super::{
    players::{Load, Players, Seating, Way},
    script::Script,
    side::{Side, Turn, take_turns},
};

/// The p99 beyond which a server is overloaded.
const OVERLOAD_MS: f64 = 50.0;

#[derive(Clone, Copy)]
struct Row {
    name: &'static str,
    players: usize,
    seats: usize,
    per_second: usize,
    tls: bool,
    burst: Option<Duration>,
}

const SMALL: Row = Row { name: "rooms of 4", players: 400, seats: 4, per_second: 20, tls: false, burst: None };
const LARGE: Row = Row { name: "rooms of 50", players: 100, seats: 50, per_second: 10, ..SMALL };
const ROWS: [Row; 6] = [
    SMALL,
    Row { name: "rooms of 4, TLS", tls: true, ..SMALL },
    LARGE,
    Row { name: "rooms of 50, TLS", tls: true, ..LARGE },
    Row { name: "rooms of 4, bursts", burst: Some(Duration::from_micros(200)), ..SMALL },
    Row { name: "rooms of 50, bursts", burst: Some(Duration::from_millis(5)), ..LARGE },
];

#[derive(Clone)]
enum Server {
    Bun,
    /// A roomraft node, run from the given binary or by default from this crate's binary.
    Roomraft(Option<PathBuf>),
}

/// The servers to compare, starting with Bun.
fn servers() -> Vec<(&'static str, Server)> {
    let peer = super::peer().map(|program| ("peer", Server::Roomraft(Some(program))));
    [("bun", Server::Bun), ("roomraft", Server::Roomraft(None))].into_iter().chain(peer).collect()
}

pub fn rows(options: &Options) -> Vec<Figure> {
    let (turns, seconds) = (options.number("--turns", 1, 5), options.number("--seconds", 2, 3));
    let wanted = options.number("--row", 0, 0);
    let mut figures = Vec::new();
    for (_, row) in (1..).zip(ROWS).filter(|(number, _)| wanted == 0 || wanted == *number) {
        let mut sides: Vec<Side> = servers().into_iter().map(|(name, server)| start(name, server, row)).collect();
        take_turns(row.name, &mut sides, Load { burst: row.burst, ..Load::steady(row.per_second, seconds) }, turns);
        for side in &sides[1..] {
            let figure = |what: &str, value: fn(&Turn) -> f64, unit| {
                let case = format!("{}/{}/{what}", row.name, side.name);
                Figure { case, ours: side.median(value), peer: Some(sides[0].median(value)), unit }
            };
            figures.push(figure("processor time", |turn| turn.cost_us, "µs"));
            figures.push(figure("p50", |turn| turn.heard.p50_ms, "ms"));
            figures.push(figure("p99", |turn| turn.heard.p99_ms, "ms"));
        }
    }
    figures
}

const OVERLOAD_FIGURES: [(&str, &str); 6] = [
    ("delivered", "messages/s"),
    ("the server's share of its core", "cores"),
    ("at twice Bun's limit, delivered", "messages/s"),
    ("at twice Bun's limit, p99", "ms"),
    ("at twice Bun's limit, connections lost", "players"),
    ("at twice Bun's limit, memory", "MiB"),
];

pub fn overload(options: &Options) -> Vec<Figure> {
    let (turns, seconds) = (options.number("--turns", 1, 3), options.number("--seconds", 2, 2));
    let servers = servers();
    let mut results = vec![Vec::new(); servers.len()];
    for _ in 0..turns {
        let mut overload_rate = None;
        for ((name, server), results) in servers.iter().zip(&mut results) {
            results.push(saturate(&mut start(name, server.clone(), SMALL), seconds, &mut overload_rate));
        }
    }
    let of =
        |server: usize, figure: usize| median(&results[server].iter().map(|turn| turn[figure]).collect::<Vec<_>>());
    let mut figures = Vec::new();
    for (server, (name, _)) in servers.iter().enumerate().skip(1) {
        for (figure, (what, unit)) in OVERLOAD_FIGURES.into_iter().enumerate() {
            let case = format!("overload/{name}/{what}");
            figures.push(Figure { case, ours: of(server, figure), peer: Some(of(0, figure)), unit });
        }
    }
    figures
}

/// Finds the highest sustainable message rate. Raises the rate in steps of 20 % until p99 exceeds [`OVERLOAD_MS`] twice
/// in a row, since one slow measurement may be noise.
///
/// Then overloads the server at `overload_rate`, which the first server sets to twice its limit. All get the same
/// rate, because a server cannot deliver more than it is offered.
fn saturate(side: &mut Side, seconds: usize, overload_rate: &mut Option<usize>) -> [f64; 6] {
    let mut talk = |per_second| {
        let turn = side.talk(Load { keeps_rate: true, ..Load::steady(per_second, seconds) });
        let (name, cores, p99) = (side.name, turn.servers_cores, turn.heard.p99_ms);
        eprintln!("overload, {name}: {per_second} a second each, {cores:.2} cores, p99 {p99:.1} ms");
        turn
    };
    let mut best = (SMALL.per_second, talk(SMALL.per_second));
    loop {
        let rate = best.0 + best.0 / 5;
        let Some(turn) = (0..2).map(|_| talk(rate)).find(|turn| turn.heard.p99_ms <= OVERLOAD_MS) else { break };
        best = (rate, turn);
    }
    let (most, twice) = (best.1, talk(*overload_rate.get_or_insert(best.0 * 2)).heard);
    let memory = count(usize::try_from(side.resident() / 1024).expect("not that much")) / 1024.0;
    [most.heard.per_second, most.servers_cores, twice.per_second, twice.p99_ms, count(twice.lost), memory]
}

fn start(name: &'static str, server: Server, row: Row) -> Side {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let tls = row.tls.then(SelfSigned::generate);
    let certificate = tls.as_ref().map(|tls| tls.der.clone());
    let files: Vec<_> =
        tls.iter().flat_map(|tls| [&tls.file, &tls.key]).map(|file| file.display().to_string()).collect();
    let seat = |address: &str, process: &str| {
        let servers = vec![format!("{}://{address}/", if row.tls { "wss" } else { "ws" })];
        let Row { players, seats, .. } = row;
        let players = Players::seat(&Seating { servers, players, seats, way: Way::Direct, certificate, threads: 1 });
        pin(process, 0);
        pin(&players.id(), 1);
        players
    };
    let Server::Roomraft(program) = server else {
        let bun = Script::on_bun(row.seats, &files);
        return Side::new(name, seat(&bun.address, &bun.id()), vec![bun.id()], (bun, tls));
    };
    let rooms = format!("relay=relay,max_players={}", row.seats);
    let mut node = Node::new(folder.path(), name)
        .with(&["--adapter", "memory", "--room", &rooms, "--capacity", "1000"])
        .with(&["--packets-per-second", "1000000", "--packets-burst", "1000000"])
        .with_variable("TOKIO_WORKER_THREADS", "1");
    if let [certificate, key] = &files[..] {
        node = node.with(&["--gateway-tls-cert", certificate, "--gateway-tls-key", key]);
    }
    node.program = program;
    node.start();
    bench_support::runtime().block_on(node.ready());
    let process = node.process().expect("it runs").to_string();
    Side::new(name, seat(&node.gateway, &process), vec![process], (node, folder, tls))
}

fn pin(process: &str, core: usize) {
    let mut taskset = Command::new("taskset");
    let pinned = taskset.args(["--all-tasks", "--pid", "--cpu-list", &core.to_string(), process]).stdout(Stdio::null());
    assert!(pinned.status().is_ok_and(|status| status.success()), "taskset gives {process} core {core}");
}
