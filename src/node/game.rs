//! A game server as a program: the game's rooms with the settings of `roomraft node`.

use std::{
    fmt,
    time::{Duration, Instant},
};

use axum::Router;
use clap::Parser;

use super::{
    NodeFault, Setup, StopSignals,
    config::{Backend, ConfigError, LogFormat, NodeArguments, NodeConfig, check_worker_threads, clap_line},
    logs, run,
};
use crate::{
    game::Room,
    matchmaking::Queue,
    room::DistributedRoomManager,
    server::{ServerBuilder, players_runtime},
    util::threads,
};

/// A program that was built without optimisation takes some seconds to stretch the cluster's secret.
const SLOW: Duration = Duration::from_secs(1);

/// A game server as a program of its own. It can do all that `roomraft node` can, and takes the same settings.
///
/// ```no_run
/// # use roomraft::prelude::*;
/// # #[derive(Default, Serialize, Deserialize)]
/// # struct Arena;
/// # impl Room for Arena {
/// #     type Input = ();
/// # }
/// fn main() -> Result<(), GameError> {
///     Game::from_env()?.room::<Arena>("arena").run()
/// }
/// ```
///
/// With nothing set it is a single server in memory, with players on port 3000 of this machine. `ROOMRAFT_PEERS` and
/// `ROOMRAFT_SECRET_FILE` make it a node of a cluster; `roomraft node --help` lists everything. Each type of rooms must be in
/// the program of every server that is to run it.
#[must_use = "a game does nothing before `run`"]
pub struct Game {
    arguments: NodeArguments,
    setup: Setup,
    /// The seats of the largest room; 0 while there is no room.
    seats: u32,
}

/// Why a game server did not start or could not go on, in one line that says what to do. As a `main` returns it, it is shown
/// as it is.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
pub enum GameError {
    /// A setting cannot be used.
    #[error("{0}")]
    Configuration(String),
    /// Something has failed.
    #[error("{0}")]
    Failed(String),
}

/// An empty command line, which takes its values from the environment.
#[derive(Parser)]
struct CommandLine {
    #[command(flatten)]
    node: NodeArguments,
}

impl Game {
    /// Takes the settings from the variables `ROOMRAFT_…`, and from the file that `ROOMRAFT_CONFIG` names.
    ///
    /// # Errors
    /// [`GameError::Configuration`] for a value that is not of its type. [`run`](Self::run) checks everything else.
    pub fn from_env() -> Result<Self, GameError> {
        let given = CommandLine::try_parse_from(["game"]);
        given
            .map(|given| Self::new(given.node))
            .map_err(|error| GameError::Configuration(clap_line(&error)).logged(LogFormat::of_refused_command_line([])))
    }

    pub(crate) fn new(arguments: NodeArguments) -> Self {
        Self { arguments, setup: Setup::default(), seats: 0 }
    }

    /// Serves a type of rooms.
    pub fn room<R: Room>(mut self, room_type: &str) -> Self {
        let room_type = room_type.to_owned();
        self.seats = self.seats.max(R::CONFIG.max_players);
        self.setup.prepare.push(Box::new(move |server| server.room::<R>(&room_type)));
        self
    }

    /// Serves a [single room](crate::guide::single_rooms), such as a lobby or a leaderboard. It exists once in the cluster,
    /// is created when first needed, and has its name as its id.
    pub fn single<R: Room>(mut self, name: &str) -> Self {
        let name = name.to_owned();
        self.seats = self.seats.max(R::CONFIG.max_players);
        self.setup.prepare.push(Box::new(move |server| server.single::<R>(&name)));
        self
    }

    /// Serves a type of [named rooms](crate::guide::named_rooms), such as guilds. Each key has one room in the cluster, which
    /// is created when first needed.
    pub fn named<R: Room>(mut self, room_type: &str) -> Self {
        let room_type = room_type.to_owned();
        self.seats = self.seats.max(R::CONFIG.max_players);
        self.setup.prepare.push(Box::new(move |server| server.named::<R>(&room_type)));
        self
    }

    /// Serves a [queue](crate::guide::matchmaking) in which players wait for matches.
    pub fn queue(mut self, name: &str, queue: Queue) -> Self {
        self.setup.queues.push((name.to_owned(), queue));
        self
    }

    /// Gives all rooms a value, such as a database: see [`RoomContext::shared`](crate::room::RoomContext::shared).
    pub fn share<T: Send + Sync + 'static>(mut self, value: T) -> Self {
        self.setup.prepare.push(Box::new(move |server| {
            server.manager().share(value);
            Ok(())
        }));
        self
    }

    /// Serves the game's own HTTP routes on the players' port. The manager can be their state.
    ///
    /// Only what is no WebSocket and does not ask for the client for browsers comes to them. Operators have another port.
    pub fn routes(mut self, routes: impl FnOnce(&DistributedRoomManager) -> Router + Send + 'static) -> Self {
        self.setup.prepare.push(Box::new(move |server| {
            server.routes(routes(server.manager()));
            Ok(())
        }));
        self
    }

    /// Changes options of the server that have no setting, such as the login:
    /// `.server(|server| server.authentication(Login))`.
    pub fn server(mut self, change: impl FnOnce(ServerBuilder) -> ServerBuilder + Send + 'static) -> Self {
        self.setup.build.push(Box::new(change));
        self
    }

    /// Serves players until a signal (SIGTERM, SIGHUP, Ctrl-C) ends the program; then the rooms move to other servers
    /// first. Prints one line when players can come, and logs to standard error. It has threads of its own: call it outside
    /// of any runtime.
    ///
    /// SIGHUP does not stop a program that ignores it (`nohup`) or, on Linux, already has a handler for it.
    ///
    /// # Errors
    /// [`GameError`]. With `--log-format json` it is logged too. Rust prints an error that `main` returns as plain text: for a
    /// log of JSON only, return an [`ExitCode`](std::process::ExitCode) instead. A text log does not get the error.
    pub fn run(self) -> Result<(), GameError> {
        self.run_without_error_log().map_err(|(error, format)| error.logged(format))
    }

    /// An error comes with the format in which the caller is to report it.
    pub(crate) fn run_without_error_log(self) -> Result<(), (GameError, LogFormat)> {
        let (arguments, mut format) = (self.arguments.clone(), None);
        let outcome = self.run_on_own_threads(|config, began| {
            format = Some(config.log_format);
            start_logs(config, began)
        });
        outcome.map_err(|error| (error, format.unwrap_or_else(|| LogFormat::of_refused_settings(&arguments))))
    }

    fn run_on_own_threads(
        self,
        loaded: impl FnOnce(&NodeConfig, Instant) -> Result<(), ConfigError>,
    ) -> Result<(), GameError> {
        check_worker_threads()?;
        let runtime =
            players_runtime().map_err(|error| GameError::Failed(format!("cannot start threads ({error})")))?;
        let outcome = runtime.block_on(self.load_and_run(loaded));
        // After a second signal some tasks still run; the program ends without waiting for them.
        runtime.shutdown_background();
        outcome
    }

    /// The same as [`run`](Self::run) in the program's own Tokio runtime, without setting up logs. Its signal handlers
    /// stay installed after it returns.
    ///
    /// # Errors
    /// [`GameError`].
    pub async fn serve(self) -> Result<(), GameError> {
        let loaded = |config: &NodeConfig, _| {
            log_backend(config);
            Ok(())
        };
        self.load_and_run(loaded).await
    }

    /// `loaded` gets the configuration and the time at which loading began.
    async fn load_and_run(
        self,
        loaded: impl FnOnce(&NodeConfig, Instant) -> Result<(), ConfigError>,
    ) -> Result<(), GameError> {
        let mut signals = StopSignals::listen();
        let Self { arguments, setup, seats } = self;
        let began = Instant::now();
        // On another thread, because reading files and stretching the secret must not delay a stop.
        let load = threads::blocking(move || NodeConfig::load(arguments, seats));
        let config = tokio::select! {
            config = load => config.map_err(|error| GameError::Failed(format!("cannot load the settings ({error})")))??,
            _ = signals.next() => return Ok(()),
        };
        loaded(&config, began)?;
        Ok(Box::pin(run(config, setup, signals)).await?)
    }
}

fn start_logs(config: &NodeConfig, began: Instant) -> Result<(), ConfigError> {
    logs::to_standard_error(config.log_format)?;
    log_backend(config);
    if cfg!(debug_assertions) && config.secret().is_some() && began.elapsed() > SLOW {
        let ms = crate::clock::millis(began.elapsed());
        tracing::warn!(
            ms,
            "the secret took long to read: for a development build, set opt-level = 3 for argon2 and blake2 in Cargo.toml"
        );
    }
    Ok(())
}

/// The first line of the log says whether rooms outlive this process, and where.
fn log_backend(config: &NodeConfig) {
    match &config.backend {
        Backend::Memory(_) => tracing::info!("starting on the memory backend: rooms end with this process"),
        Backend::Redis(..) => tracing::info!("starting on the redis backend"),
        Backend::Raft(raft, _) => {
            let purpose = if config.dev.is_some() { ", for development" } else { "" };
            tracing::info!(data_dir = %raft.data_dir.display(), "starting on the raft backend{purpose}");
        }
    }
}

impl fmt::Debug for Game {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Game").field("seats", &self.seats).finish_non_exhaustive()
    }
}

impl GameError {
    /// In a text log, the error that `main` returns is enough.
    fn logged(self, format: LogFormat) -> Self {
        if format == LogFormat::Json {
            logs::log_json_error(&self.to_string());
        }
        self
    }
}

impl fmt::Debug for GameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl From<ConfigError> for GameError {
    fn from(error: ConfigError) -> Self {
        Self::Configuration(error.to_string())
    }
}

impl From<NodeFault> for GameError {
    fn from(fault: NodeFault) -> Self {
        match fault {
            NodeFault::Configuration(error) => error.into(),
            fault => Self::Failed(fault.to_string()),
        }
    }
}
