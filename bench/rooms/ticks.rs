//! The rows that run the world of `game`, on three Raft nodes and on the peer.

use std::{env, path::Path, time::Duration};

use bench_support::{
    Options,
    figures::{Figure, count},
};
use serde_json::json;

use crate::{
    SEATS, script,
    side::{PACKAGES, Players, Side},
    turn::{Comparison, Turn},
};

const TICK_RATE: f64 = 20.0;
/// Of one player in `steering.mjs`.
const INPUT_RATE: f64 = 2.0;

const SMALL: Row = Row { name: "small", rooms: 60, things: 100, views: false, relayed: 0, rules: Rules::Rust };
const ROWS: [Row; 8] = [
    SMALL,
    Row { name: "large", rooms: 15, things: 1000, ..SMALL },
    Row { name: "views", views: true, ..SMALL },
    Row { name: "relayed", relayed: 5, ..SMALL },
    Row { name: "floor", rules: Rules::Floor, ..SMALL },
    Row { name: "script", rules: Rules::Script, ..SMALL },
    Row { name: "still", rules: Rules::Still, ..SMALL },
    Row { name: "board", rooms: 3, things: 5000, rules: Rules::Board, ..SMALL },
];

struct Row {
    name: &'static str,
    rooms: usize,
    things: u16,
    views: bool,
    /// How many players of each room connect to another node than the room's. Colyseus has only one.
    relayed: usize,
    rules: Rules,
}

#[derive(Clone, Copy, PartialEq)]
enum Rules {
    Rust,
    /// Rust, whose peer is always the floor.
    Floor,
    /// `world.js`, whose peer is the same world in Rust.
    Script,
    /// `world.js` without movement, whose peer is always Colyseus.
    Still,
    /// `board.js`, whose peer is always Colyseus.
    Board,
}

pub fn measure(options: &Options, is_wanted: impl Fn(&str) -> bool) -> Vec<Figure> {
    let (turns, seconds) = (options.number("--turns", 1, 5), options.number("--seconds", 3, 10));
    let time = Duration::from_secs(seconds as u64);
    let (own, peer) = (env::current_exe().expect("this program"), env::var_os("BENCH_PEER"));
    script::install(&PACKAGES);
    let mut figures = Vec::new();
    for row in ROWS.into_iter().filter(|row| is_wanted(row.name)) {
        let row = Row { rooms: options.number("--rooms", row.rooms, row.rooms), ..row };
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        let peer = peer.as_deref().map(|path| Side::Game(Path::new(path)));
        let (own, peer) = match row.rules {
            Rules::Rust => (Side::Game(&own), peer.unwrap_or(Side::Colyseus("world"))),
            Rules::Floor => (Side::Game(&own), Side::Floor),
            Rules::Script => (Side::Script("world"), peer.unwrap_or(Side::Game(&own))),
            Rules::Still => (Side::Script("world"), Side::Colyseus("world")),
            Rules::Board => (Side::Script("board"), Side::Colyseus("board")),
        };
        for _ in 0..turns {
            ours.push(row.play(own, time));
            theirs.push(row.play(peer, time));
        }
        figures.extend(row.figures(&ours, &theirs));
    }
    figures
}

impl Row {
    fn play(&self, side: Side, time: Duration) -> Turn {
        let Self { things, views, relayed, .. } = self;
        let options = json!({ "things": things, "views": views, "still": self.rules == Rules::Still });
        let plan = json!({ "relayed": relayed, "options": options });
        side.play(Players { script: "steering.mjs", rooms: self.rooms, seats: SEATS, plan }, time)
    }

    fn figures(&self, ours: &[Turn], theirs: &[Turn]) -> Vec<Figure> {
        let both = Comparison { name: &format!("{}, {} rooms", self.name, self.rooms), ours, theirs };
        let micros_at =
            |rate: f64| move |turn: &Turn| (turn.cores - turn.cores_at_rest) * 1e6 / (rate * count(self.rooms));
        let at_rest = both.figure("CPU at rest", "ms a second", |turn| turn.cores_at_rest * 1e3);
        match self.rules {
            Rules::Rust | Rules::Floor | Rules::Script => self.figures_of_patches(&both).into(),
            Rules::Still => vec![at_rest, both.figure("further CPU for a room's tick", "µs", micros_at(TICK_RATE))],
            Rules::Board => vec![
                at_rest,
                both.figure("further CPU for an input", "µs", micros_at(INPUT_RATE * count(SEATS))),
                both.figure("states that a player gets", "a second", |turn| turn.states_per_second),
            ],
        }
    }

    fn figures_of_patches(&self, both: &Comparison) -> [Figure; 4] {
        // Only ticks that arrived count, or a server that falls behind would look cheap.
        let tick_seconds = |turn: &Turn| turn.cores / (turn.states_per_second * count(self.rooms));
        [
            both.figure("CPU for a room's tick", "µs", |turn| tick_seconds(turn) * 1e6),
            both.figure("players for a core", "players", |turn| {
                (count(SEATS) / (tick_seconds(turn) * TICK_RATE)).round()
            }),
            both.figure("a tick to a player", "bytes", |turn| turn.bytes_per_second / turn.states_per_second),
            both.figure("states that a player gets", "a second", |turn| turn.states_per_second),
        ]
    }
}
