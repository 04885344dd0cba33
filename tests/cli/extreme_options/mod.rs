//! Gives each number and time of the library's options its extreme values. Each is refused at the start with the
//! option's name, or the servers run without a panic or a hang.

mod cases;

use std::{
    cell::RefCell,
    error::Error,
    net::Ipv4Addr,
    panic,
    sync::{Arc, Once},
    time::Duration,
};

use futures_util::{StreamExt, stream};
use roomraft::{
    adapter::{Consistency, MemoryOptions},
    client::{Client, ClientConfig, Event, JoinOptions},
    gateway::GatewayConfig,
    model::NodeId,
    prelude::*,
};
use test_support::{
    ports::{free_address, raise_open_file_limit},
    redis::RedisServer,
    wait::{DEADLINE, until},
};
use tokio::time::timeout;

use self::cases::{Case, Setup};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;
type Adapters = Vec<Arc<dyn DistributedAdapter>>;

/// How long a player tries to play with a small value, which may rule that out.
const SHORT_TRY: Duration = Duration::from_secs(1);

thread_local! {
    /// The panics of this test's tasks, which its runtime would only print.
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

fn base() -> Setup {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            let _ = PANICS.try_with(|panics| panics.borrow_mut().push(panic.to_string()));
            print(panic);
        }));
    });
    raise_open_file_limit();
    let security = ClusterSecurity::Secret(ClusterSecret::parse("a secret of these tests alone").expect("a secret"));
    Setup {
        manager: ManagerOptions::default(),
        gateway: GatewayConfig::default(),
        room: RoomConfig::new(),
        saving: SaveConfig::new(),
        client: ClientConfig::default(),
        memory: MemoryOptions::default(),
        raft: RaftOptions::new(RaftConfig::new("s0".parse().expect("an id"), "unset".into(), security)),
        redis: RedisOptions::new(["unset"]),
        tick_rate: 0,
        rooms_per_address: 0,
        store_quota: 0,
        queue: Queue::new("chat"),
    }
}

async fn assert_all(cases: Vec<Case>, at_once: usize, run: impl AsyncFn(&Case) -> Outcome) {
    let failure = async |case: &Case| {
        let outcome = timeout(2 * DEADLINE, Box::pin(run(case))).await.unwrap_or_else(|_| Err("it hangs".into()));
        outcome.err().map(|error| format!("{}: {error}", case.name))
    };
    let outcomes: Vec<_> = stream::iter(&cases).map(failure).buffer_unordered(at_once).collect().await;
    let failures: Vec<_> = outcomes.into_iter().flatten().chain(PANICS.take()).collect();
    assert!(failures.is_empty(), "{failures:#?}");
}

/// Starts a server on each adapter, plays on the first, and stops them in turn.
async fn run(case: &Case, adapters: Adapters) -> Outcome {
    let mut servers = Vec::new();
    for (number, adapter) in adapters.iter().enumerate() {
        match start(&case.setup, number, adapter).await {
            Ok(server) => servers.push(server),
            Err(error) if is_named(case, &error.to_string()) => return Ok(adapter.disconnect().await?),
            Err(error) => return Err(error),
        }
    }
    if case.is_large {
        play(&case.setup, &servers).await?;
    } else {
        let _ = timeout(SHORT_TRY, play(&case.setup, &servers)).await;
    }
    for server in &servers {
        match server.stop(true).await {
            // A small value may rule out saving, as a snapshot limit of one byte does.
            Err(error) if !case.is_large && error.to_string().contains("rooms were not saved") => {}
            stopped => stopped?,
        }
        server.manager().adapter().disconnect().await?;
    }
    Ok(())
}

/// Whether a refusal names the option by its field, or by Raft's flag for it.
fn is_named(case: &Case, refusal: &str) -> bool {
    let field = case.name.split(' ').next().and_then(|option| option.rsplit('.').next()).unwrap_or_default();
    refusal.contains(field) || (refusal.contains("--") && refusal.contains(&flag_of(field)))
}

fn flag_of(field: &str) -> String {
    match field {
        "request" => "peer-timeout".to_owned(),
        "room_bytes_max" => "room-snapshot-bytes-max".to_owned(),
        _ => field.replace('_', "-"),
    }
}

async fn start(setup: &Setup, number: usize, adapter: &Arc<dyn DistributedAdapter>) -> Outcome<Server> {
    let options = ManagerOptions { server_id: format!("s{number}").parse()?, ..setup.manager.clone() };
    let builder = Server::builder().bind_address(Ipv4Addr::LOCALHOST.into()).port(0).adapter(Arc::clone(adapter));
    let builder = builder.distributed(options).gateway(setup.gateway.clone()).tick_rate(setup.tick_rate);
    let (server, saving) = (builder.rooms_per_address(setup.rooms_per_address).build().await?, setup.saving);
    server.define("chat", setup.room.clone(), move || RelayRoom::new(saving))?;
    server.queue("duel", setup.queue.clone())?;
    server.start().await?;
    Ok(server)
}

/// A player's change comes back, its room is saved by the timer, and the room outlives its server.
async fn play(setup: &Setup, servers: &[Server]) -> Outcome {
    let (client, mut events) = Client::connect([servers[0].address().to_string()], setup.client.clone()).await?;
    let room_id = client.join(JoinOptions::room_type("chat".parse()?)).await?.room_id;
    client.send("$set", json!({ "key": "greeting", "value": "hello" })).await?;
    while !matches!(events.next().await.ok_or("no events")?, Event::Message { data, .. } if data.to_string().contains("hello"))
    {
    }
    let record = async || servers[0].manager().adapter().room(&room_id, Consistency::Linearizable).await;
    until("a snapshot", async || record().await.ok().flatten().and_then(|room| room.snapshot_version).ok_or("none"))
        .await;
    let report = servers[0].drain().await;
    let owner = record().await?.ok_or("the room is lost")?.server_id;
    let heir = servers.get(1).map(|server| server.manager().options().server_id.clone());
    if owner == heir { Ok(()) } else { Err(format!("the room is on {owner:?}: {report:?}").into()) }
}

#[tokio::test]
async fn extreme_options_in_memory_work_or_are_refused() {
    let base = base();
    let cases = [cases::of_any_backend, cases::of_gateway_and_client, cases::of_memory].map(|cases| cases(&base));
    assert_all(cases.into_iter().flatten().collect(), 32, async |case| {
        let memory = MemoryAdapter::new(case.setup.memory.clone());
        run(case, vec![Arc::new(memory.sibling()), Arc::new(memory)]).await
    })
    .await;
}

#[tokio::test]
async fn extreme_options_on_raft_work_or_are_refused() {
    assert_all(cases::of_raft(&base()), 4, async |case| {
        let (mut options, folder) = (case.setup.raft.clone(), tempfile::tempdir()?);
        (options.node.listen, options.node.data_dir) = (free_address(), folder.path().into());
        run(case, vec![Arc::new(RaftAdapter::new(options).with_store_quota(case.setup.store_quota))]).await
    })
    .await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn extreme_options_on_redis_work_or_are_refused() {
    let (redis, base) = (RedisServer::start(&[]), base());
    let large = cases::of_any_backend(&base).into_iter().filter(|case| case.is_large);
    assert_all(large.chain(cases::of_redis(&base)).collect(), 8, async |case| {
        let options = RedisOptions { urls: vec![redis.url()], prefix: case.name.clone(), ..case.setup.redis.clone() };
        let adapter =
            |id| RedisAdapter::new(RedisOptions { node_id: NodeId(id), ..options.clone() }).accept_no_aof(true);
        run(case, vec![Arc::new(adapter(1)), Arc::new(adapter(2))]).await
    })
    .await;
}
