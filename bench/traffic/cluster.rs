//! Compares three nodes with three Node.js relays and three minimal Rust relays, using rooms of four.

use bench_support::{Options, figures::Figure};
use test_support::process::{Cluster, Node};

use super::{
    least::Least,
    players::{Load, Players, Seating, Way},
    script::Script,
    side::{Side, Turn, take_turns},
};

/// Node arguments that raise the capacity and per-address limits. All other settings are defaults.
const ARGUMENTS: [&str; 4] = ["--capacity", "100000", "--connections-per-address", "100000"];
const SERVERS: usize = 3;
const FLUSH_MS: u64 = 20;
/// Limit on relayed players. More would overload two cores, which breaks inter-server connections and causes repeated
/// reconnects.
const RELAYED_MAX: usize = 1_000;

pub fn measure(options: &Options, players: usize) -> Vec<Figure> {
    let seats = options.number("--seats", 4, 4);
    let seat = |servers, way| Players::seat(&Seating { servers, players, seats, way, certificate: None, threads: 2 });
    let nodes = |name, way, program, more: &[&str]| {
        let rooms = format!("relay=relay,max_players={seats};far=relay,max_players={}", seats + 1);
        let mut cluster = Cluster::new(SERVERS, &[&ARGUMENTS[..], &["--room", &rooms], more].concat());
        cluster.nodes.iter_mut().for_each(|node| node.program.clone_from(program));
        bench_support::runtime().block_on(cluster.start());
        let processes = cluster.nodes.iter().filter_map(Node::process).map(|id| id.to_string()).collect();
        Side::new(name, seat(cluster.gateways(), way), processes, cluster)
    };
    let least = |name, flush_ms| {
        let servers: Vec<Least> = (0..SERVERS).map(|_| Least::start(seats, flush_ms)).collect();
        let players = seat(servers.iter().map(|server| server.address.clone()).collect(), Way::Direct);
        Side::new(name, players, servers.iter().map(Least::id).collect(), servers)
    };
    let node: Vec<Script> = (0..SERVERS).map(|_| Script::on_node(seats)).collect();
    let of_node = seat(node.iter().map(|server| server.address.clone()).collect(), Way::Direct);
    let mut sides = vec![Side::new("node", of_node, node.iter().map(Script::id).collect(), node)];
    let peer = super::peer();
    for (name, before, way) in [("direct", "direct, peer", Way::Direct), ("relayed", "relayed, peer", Way::Relayed)] {
        if options.wants(name) && (way == Way::Direct || players <= RELAYED_MAX) {
            sides.push(nodes(name, way, &None, &[]));
            sides.extend(peer.is_some().then(|| nodes(before, way, &peer, &[])));
        }
    }
    if options.wants("flushed") {
        sides.push(nodes("flushed", Way::Direct, &None, &["--flush-interval-ms", &FLUSH_MS.to_string()]));
    }
    if options.wants("least") {
        sides.extend([least("least", 0), least("least flushed", FLUSH_MS)]);
    }
    let load = Load::steady(20, options.number("--seconds", 5, 10));
    take_turns(&format!("{players} players"), &mut sides, load, options.number("--turns", 1, 5));
    sides[1..].iter().flat_map(|side| figures(players, side, &sides[0])).collect()
}

fn figures(players: usize, side: &Side, node: &Side) -> [Figure; 4] {
    let figure = |what: &str, value: fn(&Turn) -> f64, unit| {
        let case = format!("players={players}, {}, {what}", side.name);
        Figure { case, ours: side.median(value), peer: Some(node.median(value)), unit }
    };
    [
        figure("processor time of a message", |turn| turn.cost_us, "µs"),
        figure("the servers' share of the machine", |turn| turn.servers_cores, "cores"),
        figure("p50", |turn| turn.heard.p50_ms, "ms"),
        figure("p99", |turn| turn.heard.p99_ms, "ms"),
    ]
}
