//! Generated patches that predict numbers, for every client's decoder.

use std::collections::BTreeMap;

use rand::{RngExt, SeedableRng, rngs::StdRng};
use roomraft::{
    game::{hundredths, tenths},
    internals::{Motion, Tape},
};
use serde::Serialize;
use serde_json::{Value, json};

const EDGES: [f64; 16] = [
    0.0,
    -0.0,
    f64::NAN,
    f64::INFINITY,
    f64::NEG_INFINITY,
    f64::MAX,
    f64::MIN,
    5e-324,
    -1e-45,
    3.4e38,
    -3.4e38,
    1_099_511_627_775.0,
    -1_099_511_627_775.0,
    1_099_511_627_776.0,
    9_007_199_254_740_993.0,
    0.005,
];

/// A message, and the whole state that it must lead to.
pub struct Update {
    pub message: Vec<u8>,
    pub whole: Vec<u8>,
}

/// Shows one position as every kind of number.
#[derive(Serialize)]
struct Thing {
    id: u32,
    whole: i64,
    #[serde(serialize_with = "tenths")]
    tenths: f64,
    #[serde(serialize_with = "hundredths")]
    hundredths: f64,
    singles: [f32; 2],
    double: f64,
    any: Value,
    #[serde(skip)]
    speed: f64,
}

#[derive(Default, Serialize)]
struct World {
    list: Vec<Thing>,
    map: BTreeMap<String, Thing>,
    turn: u32,
}

impl Thing {
    fn new(id: u32, random: &mut StdRng) -> Self {
        let (singles, any, speed) = ([0.0; 2], Value::Null, random.random_range(-9.0..9.0));
        let mut thing = Self { id, whole: 0, tenths: 0.0, hundredths: 0.0, singles, double: 0.0, any, speed };
        thing.place(random.random_range(-999.0..999.0));
        thing
    }

    #[expect(clippy::cast_possible_truncation, reason = "the nearest number of each kind")]
    fn place(&mut self, x: f64) {
        (self.whole, self.tenths, self.hundredths, self.double) = (x as i64, x, x, x);
        self.singles = [x as f32, -x as f32];
    }

    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "any index will do")]
    fn play(&mut self, ticks: f64, random: &mut StdRng) {
        let is_at_edge = !(0.01..1e6).contains(&self.double.abs());
        match random.random_range(0..if is_at_edge { 5 } else { 60 }) {
            0 | 1 => self.place(EDGES[random.random_range(0..EDGES.len())]),
            2 => self.place(random.random_range(-999.0..999.0)),
            3 => self.speed = 0.0,
            5..9 => self.speed = random.random_range(-9.0..9.0),
            _ => self.place(self.double + self.speed * ticks),
        }
        let x = self.double;
        let forms = [json!(x), json!(self.whole), json!([x]), json!({ "x": x, "7": x }), json!("text")];
        self.any = forms[(x.abs() as usize / 40) % forms.len()].clone();
    }
}

impl World {
    fn play(&mut self, random: &mut StdRng) {
        self.turn += 1;
        let ticks = [1.0, 1.0, 1.0, 2.0, 0.0][random.random_range(0..5)];
        self.list.iter_mut().chain(self.map.values_mut()).for_each(|thing| thing.play(ticks, random));
        let key = ["a", "b", "7", "__proto__"][random.random_range(0..4)];
        let place = random.random_range(0..=self.list.len());
        match random.random_range(0..12) {
            0 => drop(self.map.remove(key)),
            1 => drop(self.map.insert(key.to_owned(), Thing::new(self.turn, random))),
            2 | 3 if self.list.len() < 8 => self.list.insert(place, Thing::new(self.turn, random)),
            4 if place < self.list.len() => drop(self.list.remove(place)),
            5 if !self.list.is_empty() => {
                self.list.remove(0);
                self.list.push(Thing::new(self.turn, random));
            }
            _ => {}
        }
    }
}

/// What a player gets who joins again every 30 turns, while others stay.
pub fn updates(seed: u64, turns: u32) -> Vec<Update> {
    let (mut random, mut world) = (StdRng::seed_from_u64(seed), World::default());
    let (mut old, mut new, mut motion) = (Tape::default(), Tape::default(), Motion::default());
    old.write(&world).expect("it is JSON");
    let mut updates = Vec::new();
    for turn in 0..turns {
        let joins = turn % 30 == 0;
        if joins {
            updates.push(Update { message: old.to_compact(false), whole: old.to_compact(false) });
        }
        world.play(&mut random);
        new.write(&world).expect("it is JSON");
        let (shared, first) = new.compact_changes_with_motion(&old, false, &mut motion, joins).expect("a change");
        updates.push(Update { message: first.unwrap_or(shared), whole: new.to_compact(false) });
        std::mem::swap(&mut old, &mut new);
    }
    assert!(updates.iter().filter(|update| update.message[3] == 5).count() > updates.len() / 2, "most have codes");
    updates
}
