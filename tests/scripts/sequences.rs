//! Generated inputs and restores: a room has the same state with and without the restores.

use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use roomraft::client::Event;
use serde_json::{Value, json};
use test_support::{command::number_variable, process::Cluster, web_backend::post};

use crate::{
    dev::dev,
    fixture::{Guest, new_room},
};

const KEYS: [&str; 10] = ["zoe", "bob", "amy", "7", "2", "", "__proto__", "json", "\"\\\n\0", "🦊é"];
/// All that a script can know, in its order, but for the ids.
const EVERYTHING: &str = "JSON.stringify([{ ...state, calls: 0 }, room.players.map((player) => player.data),
    ['a', 'b'].map((name) => room.timeLeft(name) > 0)])";
/// Every object and array below `state.data`.
const CONTAINERS: &str = "const below = (it) => (Object(it) === it ? [it, ...Object.values(it).flatMap(below)] : []);
    const all = below((state.data ??= {}));";

fn key(random: &mut StdRng) -> Value {
    json!(KEYS.choose(random))
}

/// Returns an expression for plain data.
fn value(random: &mut StdRng) -> String {
    match random.random_range(0..7) {
        0 => format!("{{ [{}]: {}, [{}]: {} }}", key(random), value(random), key(random), value(random)),
        1 => format!("[{}, {}]", value(random), value(random)),
        2 => json!(f64::from_bits(random.random())).to_string(),
        3 => (random.random::<i64>() >> random.random_range(0..64)).to_string(),
        4 => json!([None, Some(false), Some(true)].choose(random)).to_string(),
        5 => random.random::<f64>().to_string(),
        _ => key(random).to_string(),
    }
}

fn input(random: &mut StdRng) -> String {
    let (key, value, timer) = (key(random), value(random), if random.random() { "a" } else { "b" });
    let change = match random.random_range(0..12) {
        0 => format!("Array.isArray(it) ? it.shift() : delete it[{key}]"),
        1 => "'shown' in state ? delete state.shown : (state.shown = {})".to_owned(),
        2 => format!("room.cancelTimer('{timer}') || room.setTimer('{timer}', 3.6e6, {value})"),
        3 => format!("room.state = {{ [{key}]: {value}, ...state }}"),
        _ => format!("Array.isArray(it) ? it.push({value}) : (it[{key}] = {value})"),
    };
    let end = ["", "", "room.refuse('no')", "missing()"].choose(random).expect("an end");
    format!("{CONTAINERS} const it = all[{} % all.length]; {change}; {end}", random.random::<u16>())
}

/// Returns what the room has after each step.
async fn play(cluster: &Cluster, seed: u64, has_restores: bool) -> Vec<Value> {
    let (mut random, mut states) = (StdRng::seed_from_u64(seed), Vec::new());
    let mut players = vec![Guest::join(cluster, "first", new_room()).await];
    for step in 0..40 {
        let player = random.random_range(0..players.len());
        match random.random_range(0..10) {
            0 if players.len() < 5 => players.push(Guest::join(cluster, &step.to_string(), players[0].room()).await),
            1 if players.len() > 2 => players.remove(player).client.leave().await.expect("it leaves"),
            2 if has_restores => restore(cluster, &mut players).await,
            2 => {}
            _ => drop(players[player].ask("run", json!(input(&mut random))).await),
        }
        states.push(players[0].run(EVERYTHING).await);
    }
    states
}

async fn restore(cluster: &Cluster, players: &mut [Guest]) {
    players[0].run("room.save()").await;
    let url = format!("http://{}/admin/crash?id={}", cluster.any().ops, players[0].seat.room_id);
    assert_eq!(post(&url, "", None, &Value::Null).await.0, 200);
    for player in players {
        player.until(|event| *event == Event::RolledBack).await;
    }
}

#[tokio::test]
async fn restores_change_no_state() {
    let cluster = dev().await;
    for seed in 0..number_variable("SEEDS").unwrap_or(4) {
        let (plain, restored) = tokio::join!(play(&cluster, seed, false), play(&cluster, seed, true));
        assert!(plain.chunk_by(Value::eq).count() > 10, "the inputs change too little");
        for (step, (plain, restored)) in plain.iter().zip(&restored).enumerate() {
            assert_eq!(plain, restored, "seed {seed}, step {step}");
        }
    }
}
