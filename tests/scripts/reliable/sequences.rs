//! Generated faults. Each player keeps its seat, and gets its messages once and in order, or `$missed` first. Its room
//! handles each of its sends once and in order, or its client reports that send. Only a crash undoes one without that
//! report, only if it has not saved, and the client then reports a rollback. Each player gets the end of its room.
//!
//! The clients keep the books: a rollback would hide faults from the room. `FAULTS=Panic,Burst` plays only those, and
//! `PROGRAM` names another build of the server.

use std::{env, time::Duration};

use nix::sys::signal::Signal;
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
    KillDuringSave,
    Panic,
    Burst,
    Sleep,
    RefusedSave,
    Overflow,
    LargeMessage,
}

/// The nodes' `--packets-burst`.
const BURST: usize = 60;

/// A player, and what it must get and have sent in this round.
struct Seat {
    phone: Phone,
    due: Vec<Due>,
    may_miss: bool,
    /// The number of each send, and whether it saves.
    sent: Vec<(u64, bool)>,
    last_send: u64,
    has_seen_crash: bool,
    /// How many rollbacks it had reported before this round's first; `None` if there was none.
    rollbacks_before: Option<usize>,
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
    redis: Option<&'a RedisServer>,
    random: StdRng,
    room_type: &'a str,
    key: String,
    /// The first makes the room post, so its line stays up.
    seats: Vec<Seat>,
    last_number: u64,
    has_rolled_back: bool,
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
        let mut handled = Vec::new();
        for seat in &self.seats {
            let moves = seat.phone.ask("takeMoves", Value::Null).await;
            handled.push(serde_json::from_value::<Vec<u64>>(moves).expect("numbers"));
        }
        let last = self.post(json!({ "saves": true })).await;
        for (seat, handled) in self.seats.iter_mut().zip(handled) {
            seat.check_messages(&last).await;
            seat.check_sends(&handled).await;
        }
        self.cluster.start().await;
    }

    /// Ends the room after a crash, while some players are away, and one's join may be undone.
    async fn end(&mut self) {
        self.set_lines().await;
        self.cause(Fault::KillAfterJoin).await;
        let last = self.expect_post(&json!({}));
        self.seats[0].phone.ask("end", json!(last)).await;
        for seat in &mut self.seats {
            seat.phone.set_line(Line::Up);
            seat.check_messages(&last).await;
            assert_eq!(seat.phone.guest.heard("$left").await["reason"], "over");
        }
        self.seats.iter_mut().for_each(Seat::check_rollback);
        self.cluster.start().await;
    }

    /// The second phone is always away, and the others may be. Each sends around the moment at which its line fails.
    async fn set_lines(&mut self) {
        for (place, seat) in self.seats.iter_mut().enumerate().skip(1) {
            let lines = [Line::Up, Line::Broken, Line::Silent, Line::Deaf];
            let line = *lines[usize::from(place == 1)..].choose(&mut self.random).expect("a line");
            let was_up = seat.phone.line() == Line::Up;
            if was_up {
                seat.phone.ask("seated", Value::Null).await;
                seat.send(self.random.random_bool(0.3)).await;
            }
            seat.phone.set_line(line);
            if was_up && matches!(line, Line::Silent | Line::Deaf) {
                seat.send(self.random.random_bool(0.3)).await;
            }
        }
    }

    async fn talk(&mut self) {
        for _ in 0..3 {
            for seat in self.seats.iter_mut().filter(|seat| seat.phone.line() == Line::Up) {
                seat.send(self.random.random_bool(0.3)).await;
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
            sent: Vec::new(),
            last_send: 0,
            has_seen_crash: false,
            rollbacks_before: None,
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
            Fault::Kill | Fault::KillAfterJoin | Fault::KillDuringSave => self.kill(fault).await,
            Fault::Panic => {
                // Only its snapshot is left to a room without copies.
                self.expect_rollback(self.room_type == "bare");
                for _ in 0..5 {
                    self.seats[0].send(true).await;
                }
                self.seats[0].phone.guest.client.send("panic", Value::Null).await.expect("accepted");
            }
            Fault::Burst => {
                for _ in 0..BURST * 2 {
                    self.seats[0].send(false).await;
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

    async fn kill(&mut self, fault: Fault) {
        self.cluster.start().await;
        let owner = owner(self.cluster, &self.seats[0].phone.guest.seat.room_id).await;
        let has_rolled_back = self.has_rolled_back;
        self.expect_rollback(true);
        if fault == Fault::KillAfterJoin {
            self.join_and_vanish().await;
            let newcomer = self.seats.last_mut().expect("the newcomer");
            newcomer.may_be_unknown = true;
            // The room cannot tell which of its rollbacks has undone a join.
            newcomer.may_miss = has_rolled_back;
        }
        if fault == Fault::KillDuringSave {
            self.signal_store(owner, Signal::SIGSTOP);
            for seat in self.seats.iter_mut().filter(|seat| seat.phone.line() == Line::Up) {
                for _ in 0..3 {
                    seat.send(true).await;
                }
            }
            // The length of the outage: a client asks for its acknowledgements once a second.
            tokio::time::sleep(Duration::from_millis(1_500)).await;
        }
        self.cluster.nodes[owner].kill();
        self.signal_store(owner, Signal::SIGCONT);
    }

    /// Signals Redis, or the nodes without which `owner` has no majority.
    fn signal_store(&self, owner: usize, signal: Signal) {
        match self.redis {
            Some(redis) => redis.signal(signal),
            None => (1..3).for_each(|step| self.cluster.nodes[(owner + step) % 3].signal(signal)),
        }
    }

    fn expect_rollback(&mut self, undoes_sends: bool) {
        self.has_rolled_back = true;
        // A copy has only the latest messages.
        self.allow_missing();
        for seat in &mut self.seats {
            seat.has_seen_crash |= undoes_sends;
            seat.rollbacks_before.get_or_insert(seat.phone.rollbacks);
            seat.due.iter_mut().for_each(|due| due.may_be_undone |= !due.is_saved);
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
    async fn send(&mut self, saves: bool) {
        self.last_send += 1;
        self.sent.push((self.last_send, saves));
        self.phone.guest.client.send("move", json!([self.last_send, saves])).await.expect("accepted");
    }

    async fn check_sends(&mut self, handled: &[u64]) {
        let sent = std::mem::take(&mut self.sent);
        let is_in_order = handled.is_sorted_by(|earlier, later| earlier < later);
        let was_sent = |number: &u64| sent.iter().any(|(one, _)| one == number);
        assert!(is_in_order && handled.iter().all(was_sent), "{handled:?} of {sent:?}");
        let has_seen_crash = std::mem::take(&mut self.has_seen_crash);
        for (number, saves) in sent.into_iter().filter(|(number, _)| !handled.contains(number)) {
            assert!(self.rollbacks_before.is_some(), "send {number} is lost without a crash or a panic");
            if saves || !has_seen_crash {
                println!("send {number} is lost, and must be reported");
                while !self.phone.uncertain.contains(&number) {
                    self.phone.next().await;
                }
            }
        }
        self.check_rollback();
    }

    fn check_rollback(&mut self) {
        if let Some(before) = self.rollbacks_before.take() {
            assert!(self.phone.rollbacks > before, "no rollback is reported");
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

/// Each seed has every kind of fault once, in rounds of two. Every other one plays without copies, where a kill undoes more.
async fn play(redis: Option<&RedisServer>, first_seed: u64) {
    use Fault::{
        Burst, Join, Kill, KillDuringSave, LargeMessage, Leave, Move, Overflow, Panic, RefusedJoin, RefusedSave, Sleep,
    };
    let (burst, url) = (BURST.to_string(), redis.map(RedisServer::url));
    let on_redis = url.iter().flat_map(|url| ["--redis-url", url, "--server-ttl-ms", "2000"]);
    let mut cluster = post_nodes(3, &on_redis.chain(["--packets-burst", &burst]).collect::<Vec<_>>());
    cluster.nodes.iter_mut().for_each(|node| node.program = env::var_os("PROGRAM").map(Into::into));
    cluster.start().await;
    for seed in (first_seed..).take(number_variable("SEEDS").map_or(2, |seeds| seeds.try_into().expect("a count"))) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut faults = vec![
            Join,
            RefusedJoin,
            Leave,
            Move,
            if seed % 2 == 0 { Kill } else { Fault::KillAfterJoin },
            KillDuringSave,
            Panic,
            Burst,
            Sleep,
            RefusedSave,
            Overflow,
            LargeMessage,
        ];
        if let Ok(names) = env::var("FAULTS") {
            faults.retain(|fault| names.split(',').any(|name| name == format!("{fault:?}")));
        }
        faults.shuffle(&mut random);
        let room_type = if seed % 2 == 0 { "game" } else { "bare" };
        let key = seed.to_string();
        let mut play = Play {
            cluster: &mut cluster,
            redis,
            random,
            room_type,
            key,
            seats: Vec::new(),
            last_number: 0,
            has_rolled_back: false,
        };
        for round in faults.chunks(2) {
            println!("seed {seed}: {round:?}");
            play.round(round).await;
        }
        println!("seed {seed}: the end");
        play.end().await;
    }
}

#[tokio::test]
async fn messages_outlast_faults_on_raft() {
    play(None, 0).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn messages_outlast_faults_on_redis() {
    let redis = RedisServer::start(&[]);
    play(Some(&redis), 1000).await;
}
