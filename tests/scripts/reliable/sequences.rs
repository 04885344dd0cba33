//! Generated faults. Each player gets the messages of the hooks that have counted, once and in order, or `$missed` first.

use rand::{
    SeedableRng,
    rngs::StdRng,
    seq::{IndexedRandom, SliceRandom},
};
use serde_json::{Value, json};
use test_support::{command::number_variable, process::Cluster, redis::RedisServer, wait::until};

use super::{
    move_room,
    phone::{Line, Phone},
    post_nodes,
};
use crate::fixture::{Guest, owner};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Join,
    RefusedJoin,
    Leave,
    Move,
    Kill,
    Sleep,
    RefusedSave,
    Overflow,
}

struct Play<'a> {
    cluster: &'a mut Cluster,
    random: StdRng,
    key: String,
    /// The first makes the room post, so its line stays up.
    phones: Vec<Phone>,
}

impl Play<'_> {
    async fn round(&mut self, faults: &[Fault]) {
        while self.phones.len() < 4 {
            self.join().await;
        }
        for fault in faults {
            self.set_lines();
            self.post().await;
            self.cause(*fault).await;
        }
        self.post().await;
        self.raise_lines().await;
        let due = self.phones[0].ask("finish", Value::Null).await;
        for phone in &mut self.phones {
            let due: Vec<String> = serde_json::from_value(due[phone.id()].clone()).expect("a list of ids");
            let heard = phone.hears_until(due.last().expect("the last message")).await;
            check(&heard, &due, faults);
        }
        self.cluster.start().await;
    }

    /// The second phone is always away, and the others may be.
    fn set_lines(&mut self) {
        for (place, phone) in self.phones.iter().enumerate().skip(1) {
            let lines = [Line::Up, Line::Broken, Line::Silent];
            phone.set_line(*lines[usize::from(place == 1)..].choose(&mut self.random).expect("a line"));
        }
    }

    /// A kill may have undone a join, which the player's return repeats.
    async fn raise_lines(&self) {
        self.phones.iter().for_each(|phone| phone.set_line(Line::Up));
        for phone in &self.phones {
            phone.ask("seated", Value::Null).await;
        }
    }

    async fn post(&mut self) {
        for _ in 0..3 {
            let player = self.phones.choose(&mut self.random).expect("a player").id();
            let options = [json!({}), json!({ "to": player }), json!({ "except": player })];
            self.phones[0].ask("post", options.choose(&mut self.random).expect("one").clone()).await;
        }
    }

    async fn join(&mut self) {
        let mut gateways = self.cluster.gateways();
        gateways.shuffle(&mut self.random);
        self.phones.push(Phone::join(gateways, &self.key).await);
    }

    async fn cause(&mut self, fault: Fault) {
        let host = &self.phones[0];
        let room = host.guest.seat.room_id.clone();
        match fault {
            Fault::Join => {
                self.join().await;
                self.phones.last().expect("the newcomer").set_line(Line::Broken);
            }
            Fault::RefusedJoin => assert!(Guest::try_join(self.cluster, "refused", host.guest.room()).await.is_err()),
            Fault::Leave => leave(self.phones.pop().expect("a player")).await,
            Fault::Move => {
                self.cluster.start().await;
                move_room(self.cluster, &room, (owner(self.cluster, &room).await + 1) % 3).await;
            }
            Fault::Kill => {
                let owner = owner(self.cluster, &room).await;
                self.cluster.nodes[owner].kill();
            }
            Fault::Sleep => self.sleep().await,
            Fault::RefusedSave => {
                host.guest.client.send("refusedSave", Value::Null).await.expect("sent");
                // An answer that waits for that save is dropped with it.
                drop(host.guest.ask("seated", Value::Null).await);
            }
            Fault::Overflow => drop(host.ask("flood", Value::Null).await),
        }
    }

    async fn sleep(&mut self) {
        let room = self.phones[0].guest.seat.room_id.clone();
        for phone in self.phones.drain(..) {
            leave(phone).await;
        }
        until("its sleep", async || {
            for node in self.cluster.nodes.iter().filter(|node| node.is_running()) {
                if node.runs(room.as_str()).await? {
                    return Err("it runs".to_owned());
                }
            }
            Ok(())
        })
        .await;
        for _ in 0..3 {
            self.join().await;
        }
    }
}

async fn leave(phone: Phone) {
    phone.set_line(Line::Up);
    phone.ask("seated", Value::Null).await;
    phone.guest.client.leave().await.expect("it leaves");
}

/// `due` has the messages of the hooks that the room's state includes.
fn check(heard: &[String], due: &[String], faults: &[Fault]) {
    let mut next = 0;
    let mut is_told = false;
    for id in heard {
        if id == "$missed" {
            let may_miss = faults.contains(&Fault::RefusedSave) || faults.contains(&Fault::Overflow);
            assert!(may_miss, "$missed, although the room has had every message");
            is_told = true;
        } else if let Some(place) = due.iter().position(|due| due == id) {
            assert!(place >= next, "{id} is late");
            assert!(place == next || is_told, "{:?} are lost without $missed", &due[next..place]);
            next = place + 1;
            is_told = false;
        } else {
            assert!(faults.contains(&Fault::Kill), "{id} is of a hook that the state lacks");
        }
    }
}

/// Each seed has every fault once, in rounds of two.
async fn play(arguments: &[&str], first_seed: u64) {
    use Fault::{Join, Kill, Leave, Move, Overflow, RefusedJoin, RefusedSave, Sleep};

    let mut cluster = post_nodes(3, arguments);
    cluster.start().await;
    for seed in (first_seed..).take(number_variable("SEEDS").map_or(2, |seeds| seeds.try_into().expect("a count"))) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut faults = [Join, RefusedJoin, Leave, Move, Kill, Sleep, RefusedSave, Overflow];
        faults.shuffle(&mut random);
        let mut play = Play { cluster: &mut cluster, random, key: seed.to_string(), phones: Vec::new() };
        for round in faults.chunks(2) {
            println!("seed {seed}: {round:?}");
            play.round(round).await;
        }
    }
}

#[tokio::test]
async fn messages_outlast_faults_on_raft() {
    play(&[], 0).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn messages_outlast_faults_on_redis() {
    let redis = RedisServer::start(&[]);
    play(&["--redis-url", &redis.url(), "--server-ttl-ms", "2000"], 1000).await;
}
