//! One connection to a Redis server or a Redis Cluster. It is opened at its first use, and again after a failure.

use std::sync::Arc;

use parking_lot::Mutex;
use redis::{
    Cmd, ErrorKind, Pipeline, RedisResult, ServerErrorKind, Value, aio::MultiplexedConnection, cluster::NodeAddress,
};
use tokio::{runtime::Handle, sync::watch, time::timeout};

use super::{access::Access, announced, failure::Failure, mode::is_cluster_node, router::Router};
use crate::{
    redis::scripts::Script,
    util::{log_limit::log_limited, task::boxed},
};

/// The nodes that a [`SharedConnection`] connects to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::redis) enum Reach {
    /// The single server, or every node of a cluster.
    All,
    /// One node at a time, switching to the next after a failure.
    OneNode,
}

#[derive(Clone)]
pub(in crate::redis) enum Connection {
    Single(MultiplexedConnection),
    Cluster(Arc<Router>),
}

#[derive(Debug, Clone, Copy)]
pub(in crate::redis) enum Request<'a> {
    Command(&'a Cmd),
    Pipeline(&'a Pipeline),
    /// A script, to run on the node that has the keys beginning with `base`.
    Script {
        script: &'a Script,
        base: &'a str,
        args: &'a [Vec<u8>],
    },
}

impl Connection {
    async fn open(access: &Arc<Access>, reach: Reach, turn: usize) -> Result<Self, Failure> {
        if let Some(master) = access.master() {
            announced::check(access, &master).await?;
        }
        if reach == Reach::All && access.nodes().len() > 1 {
            return Router::connect(access).await.map(Self::Cluster);
        }
        // The first use of a single node may come late, so skip the turn of the URLs.
        let turn = turn + usize::from(reach == Reach::OneNode);
        let mut connection = access.connect(access.node(turn)).await?;
        if reach == Reach::OneNode || !is_cluster_node(&mut connection).await? {
            return Ok(Self::Single(connection));
        }
        match Router::connect(access).await {
            // The ACL may forbid `CLUSTER SLOTS`. Fall back to this node, which suffices if the cluster has one master.
            Err(failure) if failure.lacks_permission() => {
                log_limited!(warn, problem = failure.problem(), "using only one node of the Redis Cluster");
                Ok(Self::Single(connection))
            }
            outcome => outcome.map(Self::Cluster),
        }
    }

    pub(in crate::redis) async fn send(mut self, request: Request<'_>) -> RedisResult<Value> {
        match request {
            Request::Command(command) => self.query(command).await,
            Request::Pipeline(commands) => match &mut self {
                Self::Single(connection) => commands.query_async(connection).await,
                Self::Cluster(_) => Err((ErrorKind::Client, "a pipeline needs a connection to one node").into()),
            },
            Request::Script { script, base, args } => {
                let answer = self.query(&script_call("EVALSHA", &script.hash, base, args)).await;
                match answer {
                    // Use `EVAL` instead of `SCRIPT LOAD`, since the retry may be redirected to another node.
                    Err(error) if error.kind() == ErrorKind::Server(ServerErrorKind::NoScript) => {
                        self.query(&script_call("EVAL", &script.code, base, args)).await
                    }
                    answer => answer,
                }
            }
        }
    }

    async fn query(&mut self, command: &Cmd) -> RedisResult<Value> {
        match self {
            Self::Single(connection) => command.query_async(connection).await,
            Self::Cluster(router) => Box::pin(router.send(command)).await,
        }
    }
}

/// Returns the command that runs a script, given by its hash or its code.
///
/// The command declares two keys that never exist, so neither node runs it while its slot moves: the source answers
/// `ASK`, and the target `TRYAGAIN`. With only one key, the target would accept it before all data has arrived.
pub(super) fn script_call(command: &str, script: &str, base: &str, args: &[Vec<u8>]) -> Cmd {
    let mut call = redis::cmd(command);
    call.arg(script).arg(2).arg(base).arg(format!("{base}-")).arg(args);
    call
}

/// A connection that several callers share. It is opened at its first use, and again after a failure.
#[derive(Clone)]
pub(in crate::redis) struct SharedConnection {
    access: Arc<Access>,
    reach: Reach,
    /// The runtime that drives the connection.
    runtime: Handle,
    state: Arc<Mutex<State>>,
    opened: watch::Sender<()>,
}

#[derive(Default)]
struct State {
    present: Option<OpenConnection>,
    /// The outcome of the current attempt to connect.
    opening: Option<watch::Receiver<Option<Result<OpenConnection, Failure>>>>,
    /// The master that the current connection or connection attempt goes to; `None` without Sentinels.
    master: Option<NodeAddress>,
    /// Number of connection attempts so far.
    turn: usize,
}

#[derive(Clone)]
pub(in crate::redis) struct OpenConnection {
    pub(in crate::redis) connection: Connection,
    turn: usize,
}

impl SharedConnection {
    pub(in crate::redis) fn new(access: Arc<Access>, reach: Reach, runtime: Handle) -> Self {
        Self { access, reach, runtime, state: Arc::default(), opened: watch::Sender::new(()) }
    }

    /// Returns a receiver that is notified each time the connection is opened.
    pub(in crate::redis) fn reconnections(&self) -> watch::Receiver<()> {
        self.opened.subscribe()
    }

    /// Returns the connection, opening it if necessary.
    pub(in crate::redis) async fn connection(&self) -> Result<OpenConnection, Failure> {
        let mut opening = {
            let mut state = self.state.lock();
            let master = self.access.master();
            if state.master != master {
                *state = State { master, turn: state.turn, ..State::default() };
            }
            if let Some(present) = &state.present {
                return Ok(present.clone());
            }
            match &state.opening {
                Some(opening) => opening.clone(),
                None => self.open(&mut state),
            }
        };
        let outcome = opening.wait_for(Option::is_some).await.map(|outcome| outcome.clone());
        outcome.ok().flatten().unwrap_or_else(|| Err(Failure::no_connection()))
    }

    /// Opens the connection in a task of its own, since a caller may be dropped or not polled while others wait.
    fn open(&self, state: &mut State) -> watch::Receiver<Option<Result<OpenConnection, Failure>>> {
        let (tell, opening) = watch::channel(None);
        let turn = state.turn;
        if turn > 0 {
            self.access.note_trouble();
        }
        state.turn += 1;
        state.opening = Some(opening.clone());
        let shared = self.clone();
        self.runtime.spawn(boxed(async move {
            let access = &shared.access;
            // Allow four times the connect timeout, because the handshake sends several commands in sequence.
            let outcome = match timeout(access.opening * 4, Connection::open(access, shared.reach, turn)).await {
                Ok(opened) => opened.map(|connection| OpenConnection { connection, turn }),
                Err(_) => Err(Failure::no_connection()),
            };
            let mut state = shared.state.lock();
            // Do not store the result if a master change has started a newer attempt.
            if state.turn == turn + 1 {
                state.opening = None;
                if let Ok(opened) = &outcome {
                    state.present = Some(opened.clone());
                    shared.opened.send_replace(());
                }
            }
            tell.send_replace(Some(outcome));
        }));
        opening
    }

    /// Discards a failed connection. A cluster's router replaces the connections to its nodes itself.
    pub(super) fn discard(&self, failed: &OpenConnection) {
        if matches!(failed.connection, Connection::Single(_)) {
            self.state.lock().present.take_if(|present| present.turn == failed.turn);
        }
    }

    /// Returns `None` unless this is an open connection to a cluster.
    pub(super) fn router(&self) -> Option<Arc<Router>> {
        match &self.state.lock().present.as_ref()?.connection {
            Connection::Cluster(router) => Some(Arc::clone(router)),
            Connection::Single(_) => None,
        }
    }
}
