//! The part `moves`: 400 rooms of four without ticks, and a move a second in each.
//!
//! Players connect to their room's server. Those of roomraft send heartbeats as the browser client does, and those of
//! Colyseus use its own client. Moves are compared with Colyseus and with the floor, which store nothing. Saved moves are
//! compared with Colyseus on Redis and on etcd, whose CPU counts too.

use std::{env, time::Duration};

use bench_support::{Options, figures::Figure};
use serde_json::json;

use crate::{
    script,
    side::{PACKAGES, Players, Side},
    turn::{Comparison, Turn},
};

pub fn measure(options: &Options) -> Vec<Figure> {
    let rooms = room_count(options);
    let own = env::current_exe().expect("this program");
    let sides = [
        ("Rust", Side::Game(&own), false),
        ("a script", Side::Script("table"), false),
        ("Colyseus", Side::Colyseus("table"), false),
        ("the floor", Side::Floor, false),
        ("Rust, saved", Side::Game(&own), true),
        ("a script, saved", Side::Script("table"), true),
        ("Colyseus on Redis", Side::ColyseusOnRedis, true),
        ("Colyseus on etcd", Side::ColyseusOnEtcd, true),
    ];
    script::install(&PACKAGES);
    let mut turns = sides.map(|_| Vec::new());
    for _ in 0..options.number("--turns", 1, 3) {
        for ((_, side, save), turns) in sides.iter().zip(&mut turns) {
            turns.push(play(options, *side, *save));
        }
    }
    let figures = [(0, 2), (0, 3), (1, 2), (4, 6), (4, 7), (5, 6)].map(|(ours, theirs)| {
        let name = &format!("{} beside {}, {rooms} rooms", sides[ours].0, sides[theirs].0);
        let both = Comparison { name, ours: &turns[ours], theirs: &turns[theirs] };
        both.figure("CPU", "% of a core", |turn| turn.cores * 100.0)
    });
    figures.into()
}

/// The part `alone`: what the copies for a panic cost a node without a standby. The peer has a `copy_rate` of 0.
pub fn measure_alone(options: &Options) -> Vec<Figure> {
    script::install(&PACKAGES);
    let turn = |copy_rate| play(options, Side::Alone("table", copy_rate), false);
    let (ours, theirs): (Vec<_>, Vec<_>) = (0..options.number("--turns", 1, 3)).map(|_| (turn(10), turn(0))).unzip();
    let name = format!("a script on one node, {} rooms", room_count(options));
    vec![
        Comparison { name: &name, ours: &ours, theirs: &theirs }
            .figure("CPU", "% of a core", |turn| turn.cores * 100.0),
    ]
}

fn room_count(options: &Options) -> usize {
    options.number("--rooms", 400, 400)
}

fn play(options: &Options, side: Side, save: bool) -> Turn {
    let time = Duration::from_secs(options.number("--seconds", 3, 15) as u64);
    let room_type = if matches!(side, Side::Game(_)) { "table" } else { "world" };
    let plan = json!({ "roomType": room_type, "heartbeats": true, "save": save });
    let turn = side.play(Players { script: "moves.mjs", rooms: room_count(options), seats: 4, plan }, time);
    assert!(turn.states_per_second > 0.9, "only {} patches a second reach a player", turn.states_per_second);
    turn
}
