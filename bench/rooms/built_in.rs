//! The part `sync`: each player writes its position 20 times a second, to a `sync` room or with `$set` to a `relay`.

use std::time::Duration;

use bench_support::{Options, figures::Figure};
use test_support::process::Node;

use crate::{
    SEATS,
    script::{self, FOLDER},
    turn::{Comparison, Turn},
};

pub fn measure(options: &Options) -> Vec<Figure> {
    let players = options.number("--rooms", 10, 25) * SEATS;
    let (turns, seconds) = (options.number("--turns", 1, 5), options.number("--seconds", 5, 10));
    script::install(&["ws"]);
    let mut costs = [const { Vec::new() }; 3];
    for _ in 0..turns {
        for (costs, (kind, tick_rate)) in costs.iter_mut().zip([("relay", 0), ("sync", 0), ("sync", 20)]) {
            costs.push(cost(kind, tick_rate, players, Duration::from_secs(seconds as u64)));
        }
    }
    let [relay, plain, ticking] = costs;
    let mut figures = compare(&format!("sync, {players} players"), &plain, &relay);
    figures.extend(compare(&format!("with ticks, {players} players"), &ticking, &relay));
    figures
}

fn compare(name: &str, ours: &[Turn], theirs: &[Turn]) -> Vec<Figure> {
    let both = Comparison { name, ours, theirs };
    vec![
        both.figure("the server's processor time", "cores", |turn| turn.cores),
        both.figure("states that a player gets", "a second", |turn| turn.states_per_second),
        both.figure("what a player receives", "KiB/s", |turn| turn.bytes_per_second / 1024.0),
    ]
}

fn cost(kind: &str, tick_rate: u32, players: usize, time: Duration) -> Turn {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let room = format!("arena={kind},max_players={SEATS},tick_rate={tick_rate}");
    let mut node = Node::new(folder.path(), "s1").with(&["--adapter", "memory", "--capacity", "1000", "--room", &room]);
    node.start();
    bench_support::runtime().block_on(node.ready());
    let id = node.process().expect("a process").to_string();
    let script = || script::start("players.mjs", &[kind, &node.gateway, &players.to_string(), FOLDER]);
    Turn::watch(&[id], script, players, time)
}
