//! The connection to one node of a Redis Cluster. It opens and fails independently of the other nodes.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::future::{BoxFuture, FutureExt, Shared, join};
use parking_lot::Mutex;
use redis::{Cmd, ErrorKind, RedisError, RedisResult, Value, aio::MultiplexedConnection, cluster::NodeAddress};
use tokio::{
    runtime::Handle,
    time::{sleep, timeout},
};

use super::{
    access::{Access, no_response},
    announced,
    failure::Failure,
    route::is_get,
};
use crate::util::task::boxed;

/// Delay before each further attempt to connect.
const RECONNECT_PAUSE: Duration = Duration::from_millis(50);

type Connecting = Shared<BoxFuture<'static, Result<MultiplexedConnection, Failure>>>;

pub(super) struct Node {
    pub(super) address: NodeAddress,
    access: Arc<Access>,
    /// The runtime that drives the connection.
    runtime: Handle,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    connection: Option<Connecting>,
    /// An idle connection for commands that block.
    spare: Option<MultiplexedConnection>,
    /// The time of the first failure since the last successful connect.
    down_since: Option<Instant>,
    pause: Option<Pause>,
    /// The latest failure.
    problem: String,
}

/// The node answers a ping, but not the script behind it.
struct Pause {
    since: Instant,
    /// A connection without writes. On the usual one, a read would wait behind them.
    reader: MultiplexedConnection,
}

impl State {
    fn fail(&mut self, problem: String) {
        self.connection = None;
        self.problem = problem;
        self.down_since.get_or_insert_with(Instant::now);
    }
}

impl Node {
    pub(super) fn new(address: NodeAddress, access: Arc<Access>, runtime: Handle) -> Self {
        Self { address, access, runtime, state: Arc::default() }
    }

    pub(super) fn down_since(&self) -> Option<Instant> {
        self.state.lock().down_since
    }

    pub(super) fn paused_since(&self) -> Option<Instant> {
        self.state.lock().pause.as_ref().map(|pause| pause.since)
    }

    /// Sends a command once. With `asking`, it may use a slot that this node is importing.
    pub(super) async fn send(&self, command: &Cmd, asking: bool) -> RedisResult<Value> {
        if let Some(mut reader) = self.reader().filter(|_| !asking && is_get(command)) {
            return reader.send_packed_command(command).await?.extract_error();
        }
        let connecting = self.connection()?;
        let mut connection = connecting.clone().await.map_err(|failure| not_sent(failure.problem()))?;
        let reply = async {
            if !asking {
                return connection.send_packed_command(command).await;
            }
            // `ASKING` applies to the connection's next command, so no other caller may come between the two.
            let mut both = redis::pipe();
            both.cmd("ASKING").add_command(command.clone());
            connection.send_packed_commands(&both, 0, 2).await?.pop().ok_or_else(no_response)
        };
        // Time out before the caller does, which would drop this future and leave the connection in use.
        let reply = timeout(self.access.attempt * 9 / 10, reply).await.unwrap_or_else(|_| Err(no_response()));
        let is_broken = reply.is_err();
        reply.and_then(Value::extract_error).inspect_err(|error| {
            if is_broken || error.code() == Some("NOAUTH") {
                let mut state = self.state.lock();
                if state.connection.as_ref().is_some_and(|present| present.ptr_eq(&connecting)) {
                    state.fail(format!("at {}: {error}", self.address));
                    if error.is_timeout() && state.pause.is_none() {
                        self.watch_for_pause();
                    }
                }
            }
        })
    }

    fn reader(&self) -> Option<MultiplexedConnection> {
        self.state.lock().pause.as_ref().map(|pause| pause.reader.clone())
    }

    /// Tells `CLIENT PAUSE WRITE` from a congested link, and keeps `pause` set while the pause lasts. A ping and a
    /// script leave together, so congestion delays both answers alike, and only a pause separates them.
    fn watch_for_pause(&self) {
        let access = Arc::clone(&self.access);
        let address = self.address.clone();
        let state = Arc::clone(&self.state);
        self.runtime.spawn(boxed(async move {
            while let (Ok(connection), Ok(reader)) = join(open(&access, &address), open(&access, &address)).await {
                let ping = async {
                    if connection.clone().send_packed_command(&redis::cmd("PING")).await.is_ok() {
                        let mut state = state.lock();
                        let since = state.pause.as_ref().map_or_else(Instant::now, |pause| pause.since);
                        state.pause = Some(Pause { since, reader });
                    }
                };
                let script =
                    async { connection.clone().send_packed_command(redis::cmd("EVAL").arg("return 1").arg(0)).await };
                if !join(ping, script).await.1.is_err_and(|error| error.is_timeout()) {
                    break;
                }
            }
            state.lock().pause = None;
        }));
    }

    /// Makes the next command connect anew. Commands in flight keep their connection.
    pub(super) fn disconnect(&self) {
        let mut state = self.state.lock();
        state.connection = None;
        state.spare = None;
    }

    /// Returns a connection that no other caller uses.
    pub(super) async fn take_spare(&self) -> RedisResult<MultiplexedConnection> {
        if let Some(spare) = self.state.lock().spare.take() {
            return Ok(spare);
        }
        let opened = self.runtime.spawn({
            let access = Arc::clone(&self.access);
            let address = self.address.clone();
            boxed(async move { open(&access, &address).await })
        });
        opened.await.map_err(|_| no_response())?.map_err(|failure| not_sent(failure.problem()))
    }

    pub(super) fn return_spare(&self, spare: MultiplexedConnection) {
        self.state.lock().spare = Some(spare);
    }

    /// Fails at once while the node is down, and reconnects in the background.
    fn connection(&self) -> RedisResult<Connecting> {
        let mut state = self.state.lock();
        let is_retry = state.down_since.is_some();
        let connecting = state.connection.get_or_insert_with(|| self.connect(is_retry)).clone();
        if is_retry { Err(not_sent(&state.problem)) } else { Ok(connecting) }
    }

    /// Connects in a task of its own, since a caller may be dropped or not polled while others wait.
    fn connect(&self, is_retry: bool) -> Connecting {
        let access = Arc::clone(&self.access);
        let address = self.address.clone();
        let state = Arc::clone(&self.state);
        let task = self.runtime.spawn(boxed(async move {
            if is_retry {
                sleep(RECONNECT_PAUSE).await;
            }
            let outcome = open(&access, &address).await;
            match &outcome {
                Ok(_) => state.lock().down_since = None,
                Err(failure) => state.lock().fail(failure.problem().to_owned()),
            }
            outcome
        }));
        boxed(async { task.await.unwrap_or_else(|_| Err(Failure::no_connection())) }).shared()
    }
}

async fn open(access: &Access, address: &NodeAddress) -> Result<MultiplexedConnection, Failure> {
    announced::check(access, address).await?;
    let connection = access.connect(access.endpoint(address)).await;
    connection.map_err(|failure| failure.reworded(|problem| format!("at {address}: {problem}")))
}

/// Returns the temporary error for a command that reached no node.
pub(super) fn not_sent(problem: &str) -> RedisError {
    (ErrorKind::ClusterConnectionNotFound, "a part of the cluster is unavailable", problem.to_owned()).into()
}
