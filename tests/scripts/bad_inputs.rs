//! Generated moves, bad inputs and faults. No input undoes another player's answered move, which the test itself lists.

use rand::{
    RngExt, SeedableRng,
    rngs::StdRng,
    seq::{IndexedRandom, SliceRandom},
};
use serde_json::{Value, json};
use test_support::{command::number_variable, process::Cluster, redis::RedisServer, wait::until};

use crate::fixture::{Guest, MEMORY, new_room, nodes, operate, owner};

const SCRIPT: &str = "export default {
    state: () => ({ moves: [] }),
    view: ({ moves }) => ({ count: moves.length }),
    inputs: {
        move: (room, player, id) => (room.state.moves.push(id), room.state.moves),
        save: (room) => room.save(),
        greedy: (room) => (room.state.moves.push('bad'), new ArrayBuffer(1e9)),
        closure: (room) => void room.state.moves.push(() => 1),
    },
}";

#[derive(Debug, Clone, Copy)]
enum Step {
    /// Exceeds a limit in its own hook.
    Greedy,
    /// Leaves a state that fails later, in a copy or a save.
    Closure,
    Save,
    Join,
    Migrate,
}

struct Play<'a> {
    cluster: &'a Cluster,
    random: StdRng,
    /// Sends the bad inputs. A second such player would make the room pause.
    ada: Guest,
    others: Vec<Guest>,
    answered: Vec<Value>,
}

impl Play<'_> {
    /// The next step follows the last answer at once, sooner than the standby's copy.
    async fn make_moves(&mut self) {
        for _ in 0..self.random.random_range(1..=3) {
            let id = json!(self.answered.len());
            let player = self.others.choose(&mut self.random).expect("a player");
            let moves = player.ask("move", id.clone()).await.expect("an answer");
            self.answered.push(id);
            assert_eq!(moves, json!(self.answered));
        }
    }

    async fn step(&mut self, step: Step) {
        match step {
            Step::Greedy => assert!(self.ada.ask("greedy", Value::Null).await.is_err()),
            // A room that has had such a value finds the next one in the hook itself.
            Step::Closure => drop(self.ada.ask("closure", Value::Null).await),
            Step::Save => drop(self.others[0].ask("save", Value::Null).await.expect("a save")),
            Step::Join => self.others.push(Guest::join(self.cluster, "cy", self.ada.room()).await),
            Step::Migrate => {
                let room = &self.ada.seat.room_id;
                let node = &self.cluster.nodes[(owner(self.cluster, room).await + 1) % self.cluster.nodes.len()];
                until("the move", async || {
                    if node.runs(room.as_str()).await? {
                        return Ok(());
                    }
                    Err(operate(self.cluster, &["move", room.as_str(), &node.server_id]).stderr)
                })
                .await;
            }
        }
    }
}

async fn play(count: usize, arguments: &[&str], first_seed: u64) {
    use Step::{Closure, Greedy, Join, Migrate, Save};

    let mut cluster = nodes(count, SCRIPT, "", arguments);
    cluster.start().await;
    for seed in (first_seed..).take(number_variable("SEEDS").map_or(3, |seeds| seeds.try_into().expect("a count"))) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut steps = [Greedy, Greedy, Closure, Save, Join, Migrate];
        steps.shuffle(&mut random);
        println!("seed {seed}: {steps:?}");
        let ada = Guest::join(&cluster, "ada", new_room()).await;
        let others = vec![Guest::join(&cluster, "ben", ada.room()).await];
        let mut play = Play { cluster: &cluster, random, ada, others, answered: Vec::new() };
        for step in steps {
            play.make_moves().await;
            play.step(step).await;
        }
        play.make_moves().await;
    }
}

#[tokio::test]
async fn moves_outlast_bad_inputs_on_raft() {
    play(3, &[], 0).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn moves_outlast_bad_inputs_on_redis() {
    let redis = RedisServer::start(&[]);
    play(2, &["--redis-url", &redis.url()], 1000).await;
}

#[tokio::test]
async fn moves_outlast_bad_inputs_on_one_node() {
    play(1, &MEMORY, 2000).await;
}
