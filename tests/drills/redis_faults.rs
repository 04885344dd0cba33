//! The faults of Redis. Each but the outage is a split, as the ledger calls it.

use std::{
    path::Path,
    process::{Output, Stdio},
    time::Duration,
};

use tokio::{
    process::{Child, Command},
    time::{sleep, timeout},
};

use crate::{
    ledger::{Coins, Contents},
    links::{CUT, Host},
    plan::SERVERS_MAX,
    redis_store::{Pair, RedisStore},
    wait::{DEADLINE, until},
    world::World,
};

/// How far replicas are behind during a raise of shards.
const LAG: Duration = Duration::from_millis(400);
/// Reading all snapshots is costly.
const READ_INTERVAL: Duration = Duration::from_millis(250);

pub async fn partition(redis: &mut RedisStore, world: &World, server: usize, last_pair: usize, length: Duration) {
    begin_split(redis, world).await;
    let masters: Vec<usize> = redis.pairs[..=last_pair].iter().map(|pair| pair.master).collect();
    let processes = masters.iter().chain(redis.sentinels.first()).copied();
    let zone: Vec<Host> = processes.map(Host::Redis).chain([Host::Server(server)]).collect();
    let hosts = (0..SERVERS_MAX).map(Host::Server).chain((0..redis.processes.len()).map(Host::Redis));
    for outside in hosts.filter(|host| !zone.contains(host)) {
        for inside in &zone {
            redis.links.cut(*inside, outside);
        }
    }
    world.note(format!("cut off: {zone:?}"));
    (0..=last_pair).for_each(|pair| redis.fail_over(pair));
    let before = coins(read_survivors(redis, world));
    until("a save after the failover", async || {
        sleep(READ_INTERVAL).await;
        if coins(read_survivors(redis, world)).is_subset(&before) { Err("none") } else { Ok(()) }
    })
    .await;
    sleep(length).await;
    for master in masters {
        assert!(redis.processes[master].cli(&["role"]).starts_with("master"), "Redis {master} was not cut off");
    }
    end_split(redis, world).await;
}

pub async fn outage(redis: &RedisStore, length: Duration) {
    for server in 0..SERVERS_MAX {
        (0..redis.processes.len()).for_each(|process| redis.links.cut(Host::Server(server), Host::Redis(process)));
    }
    sleep(length).await;
    redis.links.heal();
}

pub async fn lag(redis: &mut RedisStore, world: &World, pair: usize, length: Duration) {
    begin_split(redis, world).await;
    let Pair { master, replica } = redis.pairs[pair];
    delay_replica(redis, pair, CUT);
    sleep(length).await;
    until("a lag", async || (redis.offset(master) > redis.offset(replica)).then_some(()).ok_or("none")).await;
    crash_master(redis, world, pair).await;
}

pub async fn raise(redis: &mut RedisStore, world: &World, game: &Path, shards: u32) {
    begin_split(redis, world).await;
    let before: Vec<Contents> = redis.pairs.iter().map(|pair| redis.contents([pair.master])).collect();
    (0..redis.pairs.len()).for_each(|pair| delay_replica(redis, pair, LAG));
    let mut command = Command::new(game);
    command.args(["raise-shards", &shards.to_string(), "--redis-url", &redis.url("")]);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut interrupted = command.spawn().unwrap();
    let target = until("an arrival that is not replicated", async || {
        // On a slow machine, the command may give up on the replicas before a room has moved.
        if interrupted.try_wait().unwrap().is_some_and(|status| !status.success()) {
            interrupted = command.spawn().unwrap();
        }
        (0..redis.pairs.len()).find(|pair| hold_arrival(redis, *pair, &before[*pair])).ok_or("none")
    })
    .await;
    // Time for the command to do harm, if it does not wait for the replica.
    sleep(LAG).await;
    crash_master(redis, world, target).await;
    finish(interrupted, world).await;
    let repeated = finish(command.spawn().unwrap(), world).await;
    if !repeated.status.success() {
        world.violation(format!("raise-shards fails although Redis works: {repeated:?}"));
    }
}

/// Cuts a replica off if it lacks a guild that is new on its master.
fn hold_arrival(redis: &RedisStore, pair: usize, before: &Contents) -> bool {
    let Pair { master, replica } = redis.pairs[pair];
    delay_replica(redis, pair, CUT);
    let (arrived, replicated) = (redis.contents([master]), redis.contents([replica]));
    let mut guilds = arrived.keys().filter(|room| room.starts_with("guild:"));
    let is_lacking = guilds.any(|room| !before.contains_key(room) && !replicated.contains_key(room));
    if !is_lacking {
        delay_replica(redis, pair, LAG);
    }
    is_lacking
}

async fn finish(command: Child, world: &World) -> Output {
    let output = timeout(DEADLINE, command.wait_with_output()).await.expect("raise-shards ends").unwrap();
    world.note(format!("raise-shards: {output:?}"));
    output
}

fn delay_replica(redis: &RedisStore, pair: usize, delay: Duration) {
    let Pair { master, replica } = redis.pairs[pair];
    redis.links.delay(Host::Redis(master), Host::Redis(replica), delay);
}

async fn crash_master(redis: &mut RedisStore, world: &World, pair: usize) {
    let Pair { master, replica } = redis.pairs[pair];
    let lost = &coins(redis.contents([master])) - &coins(redis.contents([replica]));
    world.note(format!("killing Redis {master}, whose replica lacks {lost:?}"));
    redis.processes[master].kill();
    redis.fail_over(pair);
    read_survivors(redis, world);
    redis.processes[master].restart();
    end_split(redis, world).await;
}

async fn begin_split(redis: &RedisStore, world: &World) {
    // In this order, every save that was answered before the split is on a replica.
    world.ledger.lock().begin_split();
    redis.replicated().await;
}

async fn end_split(redis: &RedisStore, world: &World) {
    read_survivors(redis, world);
    world.note("healing the links");
    redis.links.heal();
    redis.replicated().await;
    world.ledger.lock().end_split();
    read_survivors(redis, world);
}

/// Tells the ledger what the masters hold after the failover.
fn read_survivors(redis: &RedisStore, world: &World) -> Contents {
    // Locked first, so that the ledger learns of no room that is newer than the contents.
    let mut ledger = world.ledger.lock();
    let contents = redis.contents(redis.pairs.iter().map(|pair| pair.master));
    ledger.found(contents.clone());
    contents
}

fn coins(contents: Contents) -> Coins {
    contents.into_values().flatten().collect()
}
