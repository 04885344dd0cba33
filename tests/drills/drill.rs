//! Plays one plan: each fault in turn, and the checks after it.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    time::Instant,
};

use test_support::{network::Network, process::Cluster};

use crate::{
    plan::{Fault, Plan, SERVERS, Setup},
    players::{Players, World},
    raft_faults, redis_faults,
    redis_store::RedisStore,
    servers::Servers,
    wait::until,
};

enum Store {
    Raft(Network),
    Redis(RedisStore),
}

/// Returns a summary, or a report of what went wrong. A fault that does not happen is a failure too.
pub fn play(plan: &Plan, game: &Path) -> Result<String, String> {
    // Faults block this thread while they talk to Redis. Players and proxies run on the worker.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let (cluster, network) = match plan.setup {
        Setup::Raft => {
            let (cluster, network) = runtime.block_on(Cluster::on_a_network(SERVERS, &[]));
            (cluster, Some(network))
        }
        Setup::Sentinel | Setup::RedisCluster => (Cluster::new(SERVERS, &["--adapter", "redis"]), None),
    };
    let folder = cluster.folder.path().to_owned();
    let world = World::new(&cluster.nodes, &folder);
    let (mut servers, mut played, began) = (Servers::new(cluster, plan, game), Vec::new(), Instant::now());
    // Outlives a panic, so that the registry can still be read.
    let mut store = None;
    let drill = async {
        let nodes = &mut servers.cluster.nodes;
        let store = store
            .insert(network.map_or_else(|| Store::Redis(RedisStore::start(plan.setup, &folder, nodes)), Store::Raft));
        servers.start().await;
        let players = Players::start(&world, plan.seed).await;
        players.all_served().await;
        for fault in &plan.faults {
            played.push(format!("at {} s: {fault:?}", began.elapsed().as_secs()));
            world.note(format!("fault: {fault:?}"));
            inject(*fault, &mut servers, store, &players, &world).await;
            servers.start().await;
            world.note("the backend works");
            players.all_served().await;
            check_ended_rooms(&servers, &world).await;
        }
        drop(players);
        world.audit().await;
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
        return Ok(format!("{} faults in {} s; {}", played.len(), began.elapsed().as_secs(), ledger.summary()));
    }
    servers.cluster.folder.disable_cleanup(true);
    let (played, violations) = (played.join("\n  "), ledger.violations.join("\n  "));
    let (fast, folder) = (plan.fast_failover, folder.display());
    Err(format!("faults, with --fast-failover {fast}:\n  {played}\nfindings:\n  {violations}\nlogs: {folder}"))
}

/// Returns when the store is whole again. Servers may be down.
async fn inject(fault: Fault, servers: &mut Servers, store: &mut Store, players: &Players, world: &World) {
    match (fault, store) {
        (Fault::Kills { count } | Fault::Replacements { count }, _) => {
            for _ in 0..count {
                let server = servers.owner(&players.busy_room_served().await).await;
                world.note(format!("killing {}", servers.cluster.nodes[server].server_id));
                servers.kill(server);
                if let Fault::Replacements { .. } = fault {
                    servers.replace(server);
                }
                servers.start().await;
            }
        }
        (Fault::Stops { order, gap }, _) => servers.stop_and_start(order, gap).await,
        (Fault::InterruptedStarts { count }, _) => servers.interrupt_starts(count).await,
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
