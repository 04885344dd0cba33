//! Generated faults. Each player keeps its seat, and gets its messages once and in order, or `$missed` first. Its room
//! handles each of its sends once and in order. The test knows what is due: a rollback would hide faults from the room.

use rand::{
    RngExt, SeedableRng,
    rngs::StdRng,
    seq::{IndexedMutRandom, IndexedRandom, SliceRandom},
};
use serde_json::{Value, json};
use test_support::{command::number_variable, line::Line, process::Cluster, redis::RedisServer, wait::until};

use super::{move_room, phone::Phone, post_nodes};
use crate::fixture::{Guest, owner};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Join,
    RefusedJoin,
    Leave,
    Move,
    Kill,
    KillAfterJoin,
    Sleep,
    RefusedSave,
    Overflow,
    LargeMessage,
}

/// A player, and what it must get and have sent in this round.
struct Seat {
    phone: Phone,
    due: Vec<Due>,
    may_miss: bool,
    /// The numbers of its last send, and of the last one of the former round.
    sent: u64,
    checked: u64,
    has_seen_crash: bool,
    /// Whether the room may not know the player, and so cannot write to it alone.
    may_be_unknown: bool,
}

struct Due {
    id: String,
    is_saved: bool,
    may_be_undone: bool,
}

struct Play<'a> {
    cluster: &'a mut Cluster,
    random: StdRng,
    room_type: &'a str,
    key: String,
    /// The first makes the room post, so its line stays up.
    seats: Vec<Seat>,
    last_number: u64,
}

impl Play<'_> {
    async fn round(&mut self, faults: &[Fault]) {
        while self.seats.len() < 4 {
            self.join().await;
        }
        self.post(json!({ "saves": true })).await;
        for fault in faults {
            self.set_lines().await;
            self.talk().await;
            self.cause(*fault).await;
        }
        self.talk().await;
        self.seats.iter().for_each(|seat| seat.phone.set_line(Line::Up));
        for seat in &mut self.seats {
            let handled = seat.phone.ask("takeMoves", Value::Null).await;
            seat.check_sends(&serde_json::from_value::<Vec<u64>>(handled).expect("numbers"));
        }
        let last = self.post(json!({ "saves": true })).await;
        for seat in &mut self.seats {
            seat.check_messages(&last).await;
        }
        self.cluster.start().await;
    }

    /// The second phone is always away, and the others may be. Each sends around the moment at which its line fails.
    async fn set_lines(&mut self) {
        for (place, seat) in self.seats.iter_mut().enumerate().skip(1) {
            let lines = [Line::Up, Line::Broken, Line::Silent];
            let line = *lines[usize::from(place == 1)..].choose(&mut self.random).expect("a line");
            let was_up = seat.phone.line() == Line::Up;
            if was_up {
                seat.phone.ask("seated", Value::Null).await;
                seat.send().await;
            }
            seat.phone.set_line(line);
            if was_up && line == Line::Silent {
                seat.send().await;
            }
        }
    }

    async fn talk(&mut self) {
        for _ in 0..3 {
            for seat in self.seats.iter_mut().filter(|seat| seat.phone.line() == Line::Up) {
                seat.send().await;
            }
            let player = self.seats.choose(&mut self.random).expect("a player").phone.id();
            let options = [json!({}), json!({ "to": player }), json!({ "except": player })];
            let mut options = options.choose(&mut self.random).expect("one").clone();
            options["saves"] = self.random.random_bool(0.5).into();
            self.post(options).await;
        }
    }

    async fn post(&mut self, mut options: Value) -> String {
        let id = self.expect_post(&options);
        options["id"] = id.clone().into();
        let saves = options["saves"] == true;
        self.seats[0].phone.ask("post", options).await;
        self.seats.iter_mut().flat_map(|seat| &mut seat.due).for_each(|due| due.is_saved |= saves);
        id
    }

    fn expect_post(&mut self, options: &Value) -> String {
        self.last_number += 1;
        let id = self.last_number.to_string();
        for seat in &mut self.seats {
            let player = seat.phone.id();
            if options["except"] != player && options.get("to").is_none_or(|to| to == player) {
                let may_be_undone = seat.may_be_unknown && options["to"] == player;
                seat.due.push(Due { id: id.clone(), is_saved: false, may_be_undone });
            }
        }
        id
    }

    async fn join(&mut self) {
        let mut gateways = self.cluster.gateways();
        gateways.shuffle(&mut self.random);
        let phone = Phone::join(gateways, self.room_type, &self.key).await;
        self.seats.push(Seat {
            phone,
            due: Vec::new(),
            may_miss: false,
            sent: 0,
            checked: 0,
            has_seen_crash: false,
            may_be_unknown: false,
        });
    }

    async fn join_and_vanish(&mut self) {
        self.join().await;
        self.seats.last().expect("the newcomer").phone.set_line(Line::Broken);
    }

    async fn cause(&mut self, fault: Fault) {
        let host = &self.seats[0].phone;
        let room = host.guest.seat.room_id.clone();
        match fault {
            Fault::Join => self.join_and_vanish().await,
            Fault::RefusedJoin => assert!(Guest::try_join(self.cluster, "refused", host.guest.room()).await.is_err()),
            Fault::Leave => leave(self.seats.pop().expect("a player").phone).await,
            Fault::Move => {
                self.cluster.start().await;
                move_room(self.cluster, &room, (owner(self.cluster, &room).await + 1) % 3).await;
            }
            Fault::Kill | Fault::KillAfterJoin => {
                self.cluster.start().await;
                let owner = owner(self.cluster, &room).await;
                // A copy has only the latest messages.
                self.allow_missing();
                if fault == Fault::KillAfterJoin {
                    self.join_and_vanish().await;
                    self.seats.last_mut().expect("the newcomer").may_be_unknown = true;
                }
                self.cluster.nodes[owner].kill();
                for seat in &mut self.seats {
                    seat.has_seen_crash = true;
                    seat.due.iter_mut().for_each(|due| due.may_be_undone |= !due.is_saved);
                }
            }
            Fault::Sleep => self.sleep().await,
            Fault::RefusedSave => {
                host.guest.client.send("refusedSave", Value::Null).await.expect("sent");
                // An answer that waits for that save is dropped with it.
                drop(host.guest.ask("seated", Value::Null).await);
                self.allow_missing();
            }
            Fault::Overflow => {
                let ids: Vec<String> = (0..40).map(|_| self.expect_post(&json!({}))).collect();
                self.seats[0].phone.ask("flood", json!(ids)).await;
                self.allow_missing();
            }
            Fault::LargeMessage => {
                let receiver = self.seats.choose_mut(&mut self.random).expect("a player");
                receiver.may_miss = true;
                let options = json!({ "to": receiver.phone.id(), "padding": 17_000 });
                self.post(options).await;
            }
        }
    }

    fn allow_missing(&mut self) {
        self.seats.iter_mut().for_each(|seat| seat.may_miss = true);
    }

    async fn sleep(&mut self) {
        let room = self.seats[0].phone.guest.seat.room_id.clone();
        for seat in self.seats.drain(..) {
            leave(seat.phone).await;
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
        self.post(json!({ "saves": true })).await;
    }
}

impl Seat {
    async fn send(&mut self) {
        self.sent += 1;
        self.phone.guest.client.send("move", json!(self.sent)).await.expect("accepted");
    }

    fn check_sends(&mut self, handled: &[u64]) {
        let sent: Vec<u64> = (self.checked + 1..=self.sent).collect();
        self.checked = self.sent;
        if std::mem::take(&mut self.has_seen_crash) {
            let is_in_order = handled.is_sorted_by(|earlier, later| earlier < later);
            assert!(is_in_order && handled.iter().all(|one| sent.contains(one)), "{handled:?} of {sent:?}");
        } else {
            assert_eq!(handled, sent);
        }
    }

    async fn check_messages(&mut self, last: &str) {
        let due = std::mem::take(&mut self.due);
        self.may_be_unknown = false;
        let may_miss = std::mem::take(&mut self.may_miss);
        let mut next = 0;
        let mut is_told = false;
        for id in self.phone.hears_until(last).await.iter().filter(|id| !id.starts_with("room")) {
            if id == "$missed" {
                assert!(may_miss, "$missed, although the room has had every message");
                is_told = true;
                continue;
            }
            let place = due.iter().position(|due| due.id == *id).unwrap_or_else(|| panic!("{id} is not due"));
            assert!(place >= next, "{id} is late");
            let gap: Vec<_> = due[next..place].iter().filter(|due| !due.may_be_undone).map(|due| &due.id).collect();
            assert!(gap.is_empty() || is_told, "{gap:?} are lost without $missed");
            next = place + 1;
            is_told = false;
        }
    }
}

async fn leave(phone: Phone) {
    phone.set_line(Line::Up);
    phone.ask("seated", Value::Null).await;
    phone.guest.client.leave().await.expect("it leaves");
}

/// Each seed has every fault once, in rounds of two. Every other one plays without copies, where a kill undoes more.
async fn play(arguments: &[&str], first_seed: u64) {
    use Fault::{Join, Kill, KillAfterJoin, LargeMessage, Leave, Move, Overflow, RefusedJoin, RefusedSave, Sleep};

    let mut cluster = post_nodes(3, arguments);
    cluster.start().await;
    for seed in (first_seed..).take(number_variable("SEEDS").map_or(2, |seeds| seeds.try_into().expect("a count"))) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut faults =
            [Join, RefusedJoin, Leave, Move, Kill, KillAfterJoin, Sleep, RefusedSave, Overflow, LargeMessage];
        faults.shuffle(&mut random);
        let room_type = if seed % 2 == 0 { "game" } else { "bare" };
        let key = seed.to_string();
        let mut play = Play { cluster: &mut cluster, random, room_type, key, seats: Vec::new(), last_number: 0 };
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
