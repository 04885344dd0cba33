//! No room is lost or doubled, wherever servers and runs of `raise-shards` are paused or killed.
//!
//! Each actor is a future that advances by about one request to Redis when the seed chooses it.

use std::{cell::RefCell, collections::BTreeMap, future::poll_fn, task::Poll, time::Duration};

use futures_util::future::{FutureExt, LocalBoxFuture, join_all};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roomraft::{
    adapter::{AdapterError, DistributedAdapter},
    model::{RoomClaim, RoomId, RoomRegistration},
    redis::RedisOptions,
    registry::Rejection,
};
use test_support::redis::RedisServer;
use tokio::{sync::oneshot, time::timeout};

use super::guilds::{Host, guild, keys, options, raise};
use crate::proxies::holding;

const NAMES: usize = 8;

/// A room that exists.
#[derive(Debug, Clone, Copy)]
struct Expected {
    first_epoch: u64,
    epoch: u64,
    version: u64,
    is_awake: bool,
}

#[derive(Default)]
struct Model(RefCell<BTreeMap<RoomId, Expected>>);

impl Model {
    fn first_epoch(&self, number: usize) -> Option<u64> {
        self.0.borrow().get(&guild(number)).map(|room| room.first_epoch)
    }

    async fn create(&self, host: &Host, number: usize) {
        let room = match host.create(number).await {
            Err(AdapterError::Rejected(Rejection::RoomExists(_))) => return,
            created => created.unwrap(),
        };
        let new = Expected { first_epoch: room.epoch.0, epoch: room.epoch.0, version: 1, is_awake: false };
        assert!(self.0.borrow_mut().insert(guild(number), new).is_none(), "{} is doubled", room.room_id);
        host.save_and_sleep(&room, 1).await;
    }

    async fn visit(&self, host: &Host, number: usize, ends: bool) {
        let before = self.first_epoch(number);
        let assert_ended = || assert!(before.is_none() || before != self.first_epoch(number), "{number} is lost");
        let Some(room) = host.find(number).await else { return assert_ended() };
        if room.is_asleep() {
            match host.adapter.claim_room(RoomClaim { claimant: host.server.clone(), room: room.room_epoch() }).await {
                Err(AdapterError::Rejected(Rejection::RoomOwned(_))) => {}
                Err(AdapterError::Rejected(Rejection::RoomUnknown(_))) => assert_ended(),
                claimed => self.run(host, &claimed.unwrap(), ends).await,
            }
        }
    }

    async fn ring(&self, host: &Host, limit: u32) -> usize {
        let woken = host.wake_by_timer(limit).await;
        for room in &woken {
            self.run(host, room, false).await;
        }
        woken.len()
    }

    async fn run(&self, host: &Host, room: &RoomRegistration, ends: bool) {
        let set = |expected| self.0.borrow_mut().insert(room.room_id.clone(), expected);
        let before = *self.0.borrow().get(&room.room_id).expect("an ended room does not return");
        assert!(!before.is_awake && before.epoch < room.epoch.0, "{room:?} after {before:?}");
        set(Expected { is_awake: true, ..before });
        assert_eq!(host.version(&room.room_id).await, Some(before.version), "{}", room.room_id);
        if ends {
            self.0.borrow_mut().remove(&room.room_id);
            host.adapter.unregister_room(&room.room_epoch(), "over").await.unwrap();
        } else {
            set(Expected { epoch: room.epoch.0, version: before.version + 1, ..before });
            host.save_and_sleep(room, before.version + 1).await;
        }
    }
}

/// Polls an actor once, and waits briefly for its reply. Returns whether it has finished.
async fn advance(actor: &mut LocalBoxFuture<'_, ()>) -> bool {
    let mut is_polled = false;
    let step = poll_fn(|context| {
        if std::mem::replace(&mut is_polled, true) {
            Poll::Ready(false)
        } else {
            actor.poll_unpin(context).map(|()| true)
        }
    });
    timeout(Duration::from_millis(20), step).await.unwrap_or(false)
}

async fn command(options: &RedisOptions, count: u32) {
    match raise(options, count).await {
        Err(AdapterError::Rejected(Rejection::Invalid(problem))) if problem.contains("the registry has") => {}
        raised => assert_eq!(raised.unwrap().conflicts, []),
    }
}

async fn interleave(redis: &RedisServer, options: &RedisOptions, hosts: &[Host], model: &Model, mut dice: StdRng) {
    // The first two actors are commands. Each actor is paused until the round that is noted with it.
    let mut actors: Vec<(Option<LocalBoxFuture<'_, ()>>, usize)> = (0..6).map(|_| (None, 0)).collect();
    for round in 0..1_500 {
        let place = dice.random_range(0..actors.len() + 2) % actors.len();
        let (host, number) = (&hosts[dice.random_range(0..hosts.len())], dice.random_range(0..NAMES));
        let (kind, count) = (dice.random_range(0..6), [2, 2, 4, 6, 12][round / 400 + dice.random_range(0..2)]);
        let (actor, paused_until) = &mut actors[place];
        options.clock.advance(Duration::from_millis(1));
        match dice.random_range(0..300) {
            0 => options.clock.advance(Duration::from_mins(2)),
            1 if number < 2 => drop(redis.cli(&["del", &format!("dist:{{name:{}}}:shard", guild(NAMES - 1))])),
            2..4 if place < 2 => *actor = None,
            4..8 => *paused_until = round + dice.random_range(0..400),
            _ if round < *paused_until => {}
            _ => {
                let running = actor.get_or_insert_with(|| match kind {
                    _ if place < 2 => command(options, count).boxed_local(),
                    0 | 1 => model.create(host, number).boxed_local(),
                    2 => model.ring(host, 1).map(drop).boxed_local(),
                    _ => model.visit(host, number % (NAMES - 1), kind == 3).boxed_local(),
                });
                if advance(running).await {
                    *actor = None;
                }
            }
        }
    }
    join_all(actors.into_iter().filter_map(|(actor, _)| actor)).await;
}

async fn play(redis: &RedisServer, seed: u64) {
    let (options, model) = (options(redis), Model::default());
    // On its own channel, a server misses the announcement of a new count.
    let deaf = || RedisOptions { channel: "other".to_owned(), ..options.clone() };
    let hosts =
        [Host::start("a", options.clone()).await, Host::start("b", deaf()).await, Host::start("c", deaf()).await];
    for number in 2..NAMES {
        model.create(&hosts[0], number).await;
    }
    interleave(redis, &options, &hosts, &model, StdRng::seed_from_u64(seed)).await;
    finish_and_check(redis, options, &model).await;
}

async fn finish_and_check(redis: &RedisServer, options: RedisOptions, model: &Model) {
    assert_eq!(raise(&options, 12).await.unwrap().remaining, 0);
    let (late, rooms) = (Host::start("late", options).await, model.0.borrow().len());
    assert_eq!((keys(redis, "*}:room:*").len(), keys(redis, "*}:snap:*").len()), (rooms, rooms));
    assert_eq!(model.ring(&late, 100).await, rooms, "each room has kept its timer");
    for number in 0..NAMES {
        model.create(&late, number).await;
    }
    assert_eq!(model.0.borrow().len(), NAMES, "no name stays blocked");
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn no_room_is_lost_or_doubled() {
    for seed in 0..std::env::var("PROPTEST_CASES").map_or(4, |cases| cases.parse().unwrap()) {
        println!("seed {seed}");
        Box::pin(play(&RedisServer::start(&[]), seed)).await;
    }
}

/// A run of the command, whose next request a proxy holds back. Dropping it kills the run.
struct PausedRun {
    run: LocalBoxFuture<'static, ()>,
    resume: oneshot::Sender<()>,
    /// The number of the room that it is moving.
    number: usize,
}

impl PausedRun {
    /// Runs the command up to its first request that has `word` as a JSON string.
    async fn before(word: &str, redis: &RedisServer, options: &RedisOptions) -> Self {
        let (url, mut reports) = holding(word, redis).await;
        let options = RedisOptions { urls: vec![url], ..options.clone() };
        let mut run = async move { command(&options, 4).await }.boxed_local();
        let (sent, resume) = tokio::select! {
            () = &mut run => panic!("no room has moved"),
            held = reports.recv() => held.unwrap(),
        };
        Self { run, resume, number: sent.rsplit_once("guild:").unwrap().1[..1].parse().unwrap() }
    }
}

/// The first run resumes after its room has ended, and after a second run was killed in the move of another room.
#[tokio::test]
#[ignore = "needs redis-server"]
async fn late_steps_of_a_move_change_nothing() {
    for step in ["depart", "arrive", "moved_to", "delivered"] {
        let redis = RedisServer::start(&[]);
        let (options, model) = (options(&redis), Model::default());
        let host = Host::start("a", options.clone()).await;
        for number in 0..NAMES {
            model.create(&host, number).await;
        }
        let first = PausedRun::before(step, &redis, &options).await;
        model.create(&host, first.number).await;
        model.visit(&host, first.number, true).await;
        drop(PausedRun::before("arrive", &redis, &options).await);
        first.resume.send(()).unwrap();
        first.run.await;
        finish_and_check(&redis, options.clone(), &model).await;
    }
}
