//! Plays one plan: each fault in turn, and the checks after it.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::Arc,
    time::Instant,
};

use test_support::network::Network;

use crate::{
    matches::Matches,
    plan::{Fault, Plan, Setup},
    players::{Players, audit},
    raft_faults, redis_faults,
    redis_store::RedisStore,
    server_faults,
    servers::Servers,
    wait::until,
    world::World,
};

enum Store {
    Raft(Network),
    Redis(RedisStore),
}

impl Store {
    async fn start(setup: Setup, servers: &mut Servers) -> Self {
        if setup == Setup::Raft {
            return Self::Raft(servers.connect_by_raft().await);
        }
        let redis = RedisStore::start(setup, servers.cluster.folder.path());
        redis.configure(&mut servers.cluster.nodes);
        redis.configure(&mut servers.spares);
        Self::Redis(redis)
    }
}

/// Returns a summary, or a report of what went wrong. A fault that does not happen is a failure too.
pub fn play(plan: &Plan, game: &Path) -> Result<String, String> {
    // Faults block this thread while they talk to Redis. Players and proxies run on the worker.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let mut servers = runtime.block_on(async { Servers::new(plan, game) });
    let (folder, world) = (servers.cluster.folder.path().to_owned(), Arc::clone(&servers.world));
    let (mut matches, mut played, began) = (Matches::new(&world), Vec::new(), Instant::now());
    // Outlives a panic, so that the registry can still be read.
    let mut store = None;
    let drill = async {
        let store = store.insert(Store::start(plan.setup, &mut servers).await);
        servers.start_all().await;
        let players = Players::start(&world, plan.seed).await;
        players.all_served().await;
        matches.play().await;
        for fault in &plan.faults {
            played.push(format!("at {} s: {fault:?}", began.elapsed().as_secs()));
            world.note(format!("fault: {fault:?}"));
            inject(fault.clone(), &mut servers, store, &players, &mut matches).await;
            servers.start_all().await;
            world.note("the backend works");
            players.all_served().await;
            matches.play().await;
            check_ended_rooms(&servers, &world).await;
        }
        drop(players);
        audit(&world).await;
        check_ended_rooms(&servers, &world).await;
    };
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| runtime.block_on(drill))) {
        world.violation(panic.downcast_ref::<String>().map_or("see the panic above", String::as_str).to_owned());
    }
    if let Ok(rooms) = runtime.block_on(servers.cluster.nodes[0].rooms()) {
        for room in rooms {
            world.note(format!("in the registry: {room}"));
        }
    }
    let ledger = world.ledger.lock();
    if ledger.violations.is_empty() {
        let (faults, seconds, copies) = (played.len(), began.elapsed().as_secs(), matches.copies_checked);
        return Ok(format!("{faults} faults in {seconds} s; {copies} copies checked; {}", ledger.summary()));
    }
    servers.cluster.folder.disable_cleanup(true);
    let (played, violations) = (played.join("\n  "), ledger.violations.join("\n  "));
    let settings = format!("--fast-failover {} and a round trip of {:?}", plan.fast_failover, plan.round_trip);
    Err(format!("faults, with {settings}:\n  {played}\nfindings:\n  {violations}\nlogs: {}", folder.display()))
}

/// Returns when the store is whole again. Servers may be down.
async fn inject(fault: Fault, servers: &mut Servers, store: &mut Store, players: &Players, matches: &mut Matches) {
    let (world, voters) = (&Arc::clone(&servers.world), &servers.tolerate_a_failure().await);
    match (fault, store) {
        (Fault::Kills { count }, _) => server_faults::kills(servers, players, count, false).await,
        (Fault::Replacements { count }, _) => server_faults::kills(servers, players, count, true).await,
        (Fault::Stops { order, gap }, _) => server_faults::stops(servers, &order, gap).await,
        (Fault::InterruptedStarts { count }, _) => server_faults::interrupted_starts(servers, voters, count).await,
        (Fault::Reboots { length }, _) => server_faults::reboots(servers, voters, length).await,
        (Fault::StopWhileDead { length }, _) => server_faults::stop_while_dead(servers, players, voters, length).await,
        (Fault::NewMachines { gap }, _) => server_faults::new_machines(servers, gap).await,
        (Fault::QuietKill, _) => matches.check_copies(servers, false).await,
        (Fault::LateStandby, _) => matches.check_copies(servers, true).await,
        (Fault::Outage { length }, store) => {
            servers.internet.interrupt();
            match store {
                Store::Raft(network) => raft_faults::outage(&servers.cluster, network, length).await,
                Store::Redis(redis) => redis_faults::outage(redis, length).await,
            }
        }
        (Fault::Partition { length, .. }, Store::Raft(network)) => {
            raft_faults::partition(&servers.cluster, network, length).await;
        }
        (Fault::Lag { length, .. }, Store::Raft(network)) => raft_faults::lag(servers, network, length).await,
        (Fault::Raise { .. }, Store::Raft(_)) => unreachable!("Raft has no shards"),
        (Fault::Partition { server, master, length }, Store::Redis(redis)) => {
            redis_faults::partition(redis, world, server, master, length).await;
        }
        (Fault::Lag { master, length }, Store::Redis(redis)) => redis_faults::lag(redis, world, master, length).await,
        (Fault::Raise { shards }, Store::Redis(redis)) => {
            redis_faults::raise(redis, world, &servers.game, shards).await;
        }
    }
}

async fn check_ended_rooms(servers: &Servers, world: &World) {
    let ended = world.ledger.lock().ended_rooms();
    // A Raft follower's list may be stale for a moment. A room that has returned stays, since nobody ends it again.
    until("the absence of all ended rooms", async || {
        let rooms = servers.cluster.any().rooms().await?;
        let ids = rooms.iter().map(|room| room["roomId"].as_str().unwrap());
        let returned: Vec<&str> = ids.filter(|id| ended.contains(*id)).collect();
        if returned.is_empty() { Ok(()) } else { Err(format!("{} returned", returned.join(", "))) }
    })
    .await;
}
