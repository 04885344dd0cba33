//! The crowd's players run in child processes, so that they can all be disconnected at once.

use std::{
    net::Ipv4Addr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use bench_support::child::{self, Child};
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};
use test_support::player::{CallError, Player};
use tokio::runtime::Runtime;

/// Players per process, chosen to fit the usual limit on open files.
const EACH: usize = 10_000;

/// The child processes that run the players.
pub struct Crowd(Vec<Child>);

/// The result of the join phase.
#[derive(Debug)]
pub struct Arrival {
    pub seated: usize,
    pub refused: usize,
    pub took: Duration,
}

impl Crowd {
    /// Joins `players` players as fast as possible, `at_once` at a time.
    pub fn arrive(gateways: &[String], players: usize, at_once: usize) -> (Self, Arrival) {
        let (processes, began) = (players.div_ceil(EACH), Instant::now());
        let mut crowd: Vec<Child> = (0..processes).map(|_| Child::start(&Value::Null)).collect();
        for (number, child) in crowd.iter_mut().enumerate() {
            let own = bench_support::share(players, processes, number);
            child.order(format!("{} {} {} {own}", json!(gateways), number + 1, at_once / processes));
        }
        let arrived: Vec<Value> = crowd.iter_mut().map(Child::answer).collect();
        let sum = |key: &str| arrived.iter().filter_map(|answer| number(&answer[key])).sum();
        (Self(crowd), Arrival { seated: sum("seated"), refused: sum("refused"), took: began.elapsed() })
    }

    /// Number of players who were disconnected or redirected after joining.
    pub fn disturbed(&mut self) -> usize {
        self.0.iter_mut().filter_map(|child| number(&child.ask("look"))).sum()
    }

    /// Ends all connections at once.
    pub fn leave(mut self) {
        self.0.iter_mut().for_each(Child::kill);
    }
}

fn number(value: &Value) -> Option<usize> {
    usize::try_from(value.as_u64()?).ok()
}

/// Child process entry point. The command `["gateway", …] NUMBER AT_ONCE PLAYERS` makes players join and returns the
/// join counts. The command `look` returns how many players were later disconnected or redirected.
pub fn serve() {
    let runtime = bench_support::runtime();
    let disturbed = Arc::new(AtomicUsize::new(0));
    child::serve(move |order| {
        let mut words = order.split(' ');
        let gateways = words.next().and_then(|gateways| serde_json::from_str::<Vec<String>>(gateways).ok());
        let Some(gateways) = gateways else { return json!(disturbed.load(Ordering::Relaxed)) };
        let mut number = || words.next().and_then(|word| word.parse().ok()).expect("a number");
        arrive(&runtime, &gateways, [number(), number(), number()], &disturbed)
    });
}

/// Gives each player its own source address. If players shared one address, each `connect` call would make the kernel
/// scan thousands of used ports once a gateway has 14,000 connections.
fn address(process: usize, player: usize) -> Ipv4Addr {
    let byte = |number: usize| u8::try_from(number).expect("a process has few players");
    Ipv4Addr::new(127, byte(process), byte(player / 250), byte(player % 250 + 1))
}

fn arrive(
    runtime: &Runtime,
    gateways: &[String],
    [process, at_once, players]: [usize; 3],
    disturbed: &Arc<AtomicUsize>,
) -> Value {
    let joins = stream::iter(0..players).map(|number| {
        let (gateway, disturbed) = (gateways[number % gateways.len()].clone(), Arc::clone(disturbed));
        async move {
            let player = Player::connect_by(&gateway, None, Some(address(process, number).into())).await?;
            let (player, _) = player.join_with(json!({ "roomType": "relay", "reservations": true })).await?;
            tokio::spawn(async move {
                player.undisturbed().await;
                disturbed.fetch_add(1, Ordering::Relaxed);
            });
            Ok(())
        }
    });
    let joined: Vec<Result<(), CallError>> = runtime.block_on(joins.buffer_unordered(at_once).collect());
    let refused: Vec<&CallError> = joined.iter().filter_map(|joined| joined.as_ref().err()).collect();
    if let Some(example) = refused.first() {
        eprintln!("{} joins failed, for example: {example:?}", refused.len());
    }
    json!({ "seated": joined.len() - refused.len(), "refused": refused.len() })
}
