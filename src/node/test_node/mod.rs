//! `roomraft test-node`: a real node on virtual time, which `roomraft/testing` drives.
//!
//! ```text
//! standard input:  one order a line ─► a server on the memory backend, with players that need no socket
//! standard output: lists that begin with "packet", "closed", "webhook", "call" or "done"; objects for the log
//! ```
//! Time stands still unless an order waits. The lines are not a public interface: the kit checks the version.

mod pipe;
mod saved_seat;
mod webhook;

use std::{collections::BTreeMap, error::Error, sync::Arc, time::Duration};

use clap::Parser;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    runtime,
    sync::{Notify, mpsc::UnboundedSender},
    task::yield_now,
    time::timeout,
};

use self::pipe::{Input, write};
use super::{
    Guests, built_in,
    config::{Backend, NodeArguments, NodeConfig, clap_line},
    configured_builder, define_services,
};
use crate::{
    adapter::{MemoryAdapter, MemoryOptions},
    clock::Clock,
    gateway::{InProcess, User},
    manager::{DistributedRoomManager, ImportOptions},
    model::{PlayerId, RoomFile, RoomId},
    room::Outgoing,
    server::Server,
    util::{task::spawn, test_mode, threads::do_everything_here},
};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// With this lease, players are back 2 s after a crash.
const OWN_FLAGS: &str = "test-node --adapter memory --server-id test --server-ttl-ms 2000 --heartbeat-interval-ms 600";

type Outcome<T> = Result<T, Box<dyn Error>>;

/// The first line of the input.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Opening {
    now: i64,
    seed: i64,
    is_recording: bool,
    second_play: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Order {
    /// With the flags of `roomraft node`.
    Start(Vec<String>),
    Stop,
    Kill,
    /// The number of the connection, its player, and the claims of a login.
    Connect(u64, PlayerId, Option<Value>),
    Send(u64, String),
    Close(u64),
    Advance(u64),
    Request(String, String, Value),
    Export(String),
    Import(String),
    /// Answers with the session token of a player of an imported room, or with null.
    SavedSeat(RoomId, PlayerId),
}

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    node: NodeArguments,
}

struct TestNode {
    input: Arc<Input>,
    clock: Clock,
    /// Outlives the servers.
    memory: Option<MemoryAdapter>,
    server: Option<Server>,
    /// The claims of a player to whom the test has given none.
    default_login: Option<Value>,
    connections: BTreeMap<u64, UnboundedSender<String>>,
    /// Notified when no task can run, before the runtime would advance its time.
    idle: Arc<Notify>,
    has_failed: Arc<Notify>,
}

pub(crate) fn run() -> Outcome<()> {
    let has_failed = pipe::start_log();
    let input = Arc::new(Input::open());
    let Opening { now, seed, is_recording, second_play } = serde_json::from_str(&input.next_line())?;
    do_everything_here();
    let idle = Arc::new(Notify::new());
    let parking = Arc::clone(&idle);
    // Without a driver for I/O, nothing can open a socket.
    let mut builder = runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).on_thread_park(move || parking.notify_waiters()).build()?;
    runtime.block_on(async {
        let (clock, shift) = Clock::runtime().shifted();
        shift(now - clock.wall_ms().cast_signed());
        #[expect(clippy::cast_precision_loss, reason = "it was a number of JavaScript")]
        test_mode::turn_on(now as f64, seed.cast_unsigned(), is_recording, second_play);
        write(&json!(["done", now, { "Ok": crate::script::host_for_node() }]));
        let connections = BTreeMap::new();
        let mut node =
            TestNode { input, clock, memory: None, server: None, default_login: None, connections, idle, has_failed };
        loop {
            let line = node.input.next_line();
            let outcome = Box::pin(node.execute(&line)).await.map_err(|error| error.to_string());
            node.settle().await;
            node.check_states().await;
            write(&json!(["done", node.clock.wall_ms(), outcome]));
        }
    })
}

impl TestNode {
    async fn execute(&mut self, line: &str) -> Outcome<Value> {
        match serde_json::from_str(line)? {
            Order::Start(flags) => self.start(flags).await?,
            Order::Stop => self.stop(false).await?,
            Order::Kill => self.stop(true).await?,
            Order::Connect(number, player_id, login) => self.connect(number, player_id, login)?,
            Order::Send(number, packet) => drop(self.connections.get(&number).map(|packets| packets.send(packet))),
            Order::Close(number) => drop(self.connections.remove(&number)),
            // A failure ends the wait, or a hook that loops would use its second of CPU time again and again.
            Order::Advance(ms) => _ = timeout(Duration::from_millis(ms), self.has_failed.notified()).await,
            Order::Request(to, kind, data) => {
                let to = RoomId::addressed(&to)?;
                return Ok(json!(self.manager()?.request::<Value>(&to, &kind, &data, REQUEST_TIMEOUT).await));
            }
            Order::Export(id) => return Ok(json!(self.manager()?.export_room(&RoomId::addressed(&id)?, false).await?)),
            Order::Import(file) => {
                let file = RoomFile::parse(&file)?;
                file.players.iter().for_each(|player| test_mode::avoid_id(player.seat_id.0));
                let options =
                    ImportOptions { room: None, room_type: None, may_replace: true, allows_unknown_fields: true };
                return Ok(json!(self.manager()?.import_room(file, &options).await?));
            }
            Order::SavedSeat(room_id, player_id) => {
                return Ok(json!(saved_seat::register(self.manager()?, &room_id, player_id).await?));
            }
        }
        Ok(Value::Null)
    }

    async fn start(&mut self, flags: Vec<String>) -> Outcome<()> {
        let flags = Flags::try_parse_from(OWN_FLAGS.split(' ').map(str::to_owned).chain(flags));
        let given = flags.map_err(|error| clap_line(&error))?.node;
        // The test is the webhook, whatever the flags and the file say.
        let mut config =
            NodeConfig::load(NodeArguments { webhook: None, config: None, ..super::config::merged(given)? }, 0)?;
        let Backend::Memory(options) = &config.backend else { return Err("a test needs --adapter memory".into()) };
        let options = MemoryOptions { clock: self.clock.clone(), ..options.clone() };
        let adapter = Arc::new(self.memory.get_or_insert_with(|| MemoryAdapter::new(options)).sibling());
        config.manager.clock = self.clock.clone();
        config.relay = None;
        let mut builder = configured_builder(&config, None).adapter(adapter).without_listener();
        self.default_login = match (config.has_guests, &config.login) {
            (true, _) => Some(json!({ "guest": true })),
            (false, accounts) => accounts.as_ref().map(|_| json!({})),
        };
        if self.default_login.is_some() {
            builder = builder.authentication(Guests { accounts: None });
        }
        let server = builder.build().await?;
        webhook::define(server.manager(), &self.input)?;
        define_services(&server, &config)?;
        built_in::define(&server, &config.rooms, Vec::new())?;
        server.start().await?;
        self.server = Some(server);
        Ok(())
    }

    /// There may be no server, after a release that has failed to start.
    async fn stop(&mut self, is_crash: bool) -> Outcome<()> {
        let Some(server) = self.server.take() else { return Ok(()) };
        let stopped = if is_crash {
            server.manager().cancel_work();
            server.halt().await;
            Ok(())
        } else {
            server.stop(true).await
        };
        server.manager().adapter().disconnect().await?;
        Ok(stopped?)
    }

    fn connect(&mut self, number: u64, player_id: PlayerId, login: Option<Value>) -> Outcome<()> {
        let login = login.or_else(|| self.default_login.clone());
        let user = login.map(|profile| User { player_id: player_id.clone(), profile });
        let gateway = self.server()?.open_gateway().ok_or("the node has stopped")?;
        let InProcess { packets, mut received } = gateway.connect_in_process(player_id, user);
        self.connections.insert(number, packets);
        let clock = self.clock.clone();
        spawn(async move {
            while let Some(message) = received.recv().await {
                if let Outgoing::Text(text) = message {
                    println!(r#"["packet",{number},{},{}]"#, &*text, clock.wall_ms());
                }
            }
            write(&json!(["closed", number]));
        });
        Ok(())
    }

    /// Runs all that can run now, without advancing the time.
    async fn settle(&self) {
        // The second round runs the node's own waits that are due at once. A script's timer takes at least 1 ms.
        for _ in 0..2 {
            yield_now().await;
            self.idle.notified().await;
        }
    }

    /// Serializes the states that may have changed, so a value that is not plain data fails the call that has left it.
    async fn check_states(&self) {
        let called = test_mode::end_order();
        for room in called.iter().filter_map(|id| self.manager().ok()?.room(&id.parse().ok()?)) {
            spawn(async move { drop(room.inspect().await) });
        }
        self.settle().await;
    }

    fn server(&self) -> Outcome<&Server> {
        Ok(self.server.as_ref().ok_or("the node is not running, since its last restart has failed")?)
    }

    fn manager(&self) -> Outcome<&DistributedRoomManager> {
        Ok(self.server()?.manager())
    }
}
