//! Two histories of one registry. They share a manual clock, so their epochs, versions and timestamps coincide.

use std::{collections::BTreeMap, time::Duration};

use roomraft::{
    adapter::{AdapterResult, DistributedAdapter},
    internals::{LostRoom, Recovery, internal_registry},
    model::{NodeId, RoomClaim, RoomRegistration, RoomSnapshot, RoomState, RoomUpdate},
    redis::{RedisAdapter, RedisOptions},
};
use test_support::redis::RedisServer;

use crate::{
    growth::guilds::{Host, guild, options, snapshot},
    handles::connected,
};

const RETURNED: NodeId = NodeId(7);

/// What a side's server does with a room. A step that does not apply does nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Creates the room, or claims it if it has no owner.
    Start,
    Save,
    Lock,
    /// Takes the room from its owner, as the end of a lease does.
    Park,
    End,
}

#[derive(Debug)]
pub struct Run {
    pub record: RoomRegistration,
    origin: Option<RoomSnapshot>,
    pub last: Option<RoomSnapshot>,
}

impl Run {
    pub fn lost(&self) -> LostRoom {
        LostRoom::of_run(&self.record, self.origin.as_ref(), self.last.as_ref().unwrap()).unwrap()
    }

    pub async fn offer(&self, adapter: &RedisAdapter) -> AdapterResult<Recovery> {
        recover(adapter, &self.lost()).await
    }
}

pub async fn recover(adapter: &RedisAdapter, lost: &LostRoom) -> AdapterResult<Recovery> {
    internal_registry(adapter).unwrap().sharded().unwrap().recover_room(lost).await
}

pub async fn probe(adapter: &RedisAdapter) {
    internal_registry(adapter).unwrap().sharded().unwrap().check_for_loss(&[]).await;
}

/// A room's state is the list of all its saves, so it begins with the state of each ancestor.
pub fn saves(snapshot: Option<&RoomSnapshot>) -> &str {
    snapshot.map_or("", |snapshot| snapshot.state.as_str().unwrap())
}

pub struct Side {
    pub host: Host,
    /// The adapter of a server that has come back to this side.
    pub returned: RedisAdapter,
    pub options: RedisOptions,
    pub redis: RedisServer,
    /// All runs of each room on this side's server.
    pub runs: BTreeMap<usize, Vec<Run>>,
}

impl Side {
    pub async fn start() -> Self {
        let redis = RedisServer::start(&["--repl-diskless-sync", "no"]);
        let options = options(&redis);
        Self::of(Host::start("a", options.clone()).await, options, redis).await
    }

    async fn of(host: Host, options: RedisOptions, redis: RedisServer) -> Self {
        let returned = connected(RedisOptions { node_id: RETURNED, ..options.clone() }).await;
        Self { host, returned, options, redis, runs: BTreeMap::new() }
    }

    /// Promotes a replica, for another server.
    pub async fn fork(&self) -> Self {
        let server = Host::start("b", self.options.clone()).await.server;
        let redis = RedisServer::start(&["--replicaof", "127.0.0.1", &self.redis.port.to_string()]);
        redis.wait_for(&["info", "replication"], "master_link_status:up");
        redis.cli(&["replicaof", "no", "one"]);
        let options = RedisOptions { urls: vec![redis.url()], ..self.options.clone() };
        Self::of(Host { adapter: connected(options.clone()).await, server }, options, redis).await
    }

    /// Lets the next probe of the returned server find a loss.
    pub async fn notice_loss(&self) {
        probe(&self.returned).await;
        self.redis.cli(&["del", &format!("dist:{{servers}}:probe:{}", RETURNED.0)]);
    }

    pub fn tick(&self) {
        self.options.clock.advance(Duration::from_millis(1));
    }

    pub fn last_run(&self, number: usize) -> &Run {
        self.runs[&number].last().unwrap()
    }

    pub async fn stored(&self, number: usize) -> (Option<RoomRegistration>, Option<RoomSnapshot>) {
        (self.host.find(number).await, self.host.adapter.load_snapshot(&guild(number)).await.unwrap())
    }

    pub async fn play(&mut self, number: usize, steps: &[Step]) {
        for step in steps {
            self.tick();
            self.step(number, *step).await;
        }
    }

    pub async fn step(&mut self, number: usize, step: Step) {
        let (record, stored) = self.stored(number).await;
        let (Host { adapter, server }, runs) = (&self.host, self.runs.entry(number).or_default());
        let Some(record) = record else {
            if step == Step::Start {
                // Skips the pause after a loss.
                self.redis.cli(&["zrem", "dist:{servers}:expiries", "recovering"]);
                runs.push(Run { record: self.host.create(number).await.unwrap(), origin: None, last: None });
            }
            return;
        };
        let (room, unchanged) = (record.room_epoch(), RoomUpdate::default());
        match (step, record.server_id) {
            (Step::Start, None) => {
                let record = adapter.claim_room(RoomClaim { claimant: server.clone(), room }).await.unwrap();
                let live = RoomUpdate { state: Some(RoomState::Live), ..unchanged };
                adapter.update_room(&record.room_epoch(), live).await.unwrap();
                runs.push(Run { record, origin: stored.clone(), last: stored });
            }
            (Step::Save, Some(owner)) if owner == server.server_id => {
                let state = format!("{}{owner}{},", saves(stored.as_ref()), room.epoch).into();
                let next = RoomSnapshot { state, ..snapshot(&room.room_id, record.snapshot_version.unwrap_or(0) + 1) };
                adapter.save_snapshot(room.epoch, &next).await.unwrap();
                runs.last_mut().unwrap().last = Some(next);
            }
            (Step::Lock, Some(_)) => {
                adapter.update_room(&room, RoomUpdate { is_locked: Some(true), ..unchanged }).await.unwrap();
            }
            (Step::Park, Some(_)) if stored.is_some() => {
                adapter.update_room(&room, RoomUpdate { state: Some(RoomState::Parked), ..unchanged }).await.unwrap();
            }
            (Step::End, Some(_)) => adapter.unregister_room(&room, "it is over").await.unwrap(),
            _ => {}
        }
    }
}
