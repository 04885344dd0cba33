//! Runs a game's rooms as a standalone server with the settings of `roomraft node`.

use std::{
    fmt,
    time::{Duration, Instant},
};

use axum::Router;
use clap::Parser;
use serde::Serialize;

use super::{
    NodeFault, Setup, StopSignals,
    config::{ConfigError, LogFormat, NodeArguments, NodeConfig, check_worker_threads, clap_line},
    logs, run,
};
use crate::{
    game::Room,
    manager::DistributedRoomManager,
    matchmaking::Queue,
    room::{ServiceError, ServiceRequest},
    server::{ServerBuilder, players_runtime},
    util::{crash_point, threads},
};

/// A debug build warns about slow, unoptimized key derivation if loading the configuration takes longer than this.
const SLOW: Duration = Duration::from_secs(1);

/// A standalone game server with all the features and settings of `roomraft node`.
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
/// By default this runs a single in-memory server that accepts local players on port 3000. Set `ROOMRAFT_PEERS` and
/// `ROOMRAFT_SECRET_FILE` to run it as a cluster node; `roomraft node --help` lists all settings. A server can only run
/// the room types that its own program defines.
#[must_use = "a game does nothing before `run`"]
pub struct Game {
    arguments: NodeArguments,
    setup: Setup,
    /// Capacity of the largest room type; 0 if none is defined.
    seats: u32,
}

/// Why a game server failed to start or stopped, as one line that includes the fix. `Debug` prints the same line, so
/// the error reads well when returned from `main`.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum GameError {
    /// A setting cannot be used.
    #[error("{0}")]
    Configuration(String),
    /// The server failed during startup or while running.
    #[error("{0}")]
    Failed(String),
}

/// The node's settings. They are parsed from an empty command line, so that clap reads only the environment.
#[derive(Parser)]
struct CommandLine {
    #[command(flatten)]
    node: NodeArguments,
}

impl Game {
    /// Reads the settings from the `ROOMRAFT_…` environment variables and the file named by `ROOMRAFT_CONFIG`.
    ///
    /// # Errors
    /// [`GameError::Configuration`] if a variable cannot be parsed. [`run`](Self::run) validates everything else.
    pub fn from_env() -> Result<Self, GameError> {
        let given = CommandLine::try_parse_from(["game"]);
        given
            .map(|given| Self::new(given.node))
            .map_err(|error| GameError::Configuration(clap_line(&error)).logged(LogFormat::of_refused_command_line([])))
    }

    pub(crate) fn new(arguments: NodeArguments) -> Self {
        Self { arguments, setup: Setup::default(), seats: 0 }
    }

    /// Serves a room type.
    pub fn room<R: Room>(mut self, room_type: &str) -> Self {
        let room_type = room_type.to_owned();
        self.seats = self.seats.max(R::CONFIG.max_players);
        self.setup.prepare.push(Box::new(move |server| server.room::<R>(&room_type)));
        self
    }

    /// Serves a [single room](crate::guide::lasting_rooms#single-rooms), such as a lobby or a leaderboard. It exists once in the
    /// cluster, is created when first needed, and has its name as its id.
    pub fn single<R: Room>(mut self, name: &str) -> Self {
        let name = name.to_owned();
        self.seats = self.seats.max(R::CONFIG.max_players);
        self.setup.prepare.push(Box::new(move |server| server.single::<R>(&name)));
        self
    }

    /// Serves a type of [named rooms](crate::guide::lasting_rooms#named-rooms), such as guilds. Each key has one room in the cluster,
    /// which is created when first needed.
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

    /// Runs a [service](crate::guide::services), such as the write of a result to a database. Rooms reach it with
    /// `ctx.request(name, …)`. It is called until it succeeds, also after the room or its server has ended, so it may
    /// be called more than once with the same [id](ServiceRequest::id). Each call gets a clone of `handler`.
    pub fn service<T: Serialize, F: Future<Output = Result<T, ServiceError>> + Send + 'static>(
        mut self,
        name: &str,
        handler: impl FnOnce(ServiceRequest) -> F + Clone + Send + Sync + 'static,
    ) -> Self {
        let name = name.to_owned();
        self.setup.prepare.push(Box::new(move |server| server.service(&name, handler)));
        self
    }

    /// Shares a value, such as a database pool, with all rooms. See
    /// [`RoomContext::shared`](crate::room::RoomContext::shared).
    pub fn share<T: Send + Sync + 'static>(mut self, value: T) -> Self {
        self.setup.prepare.push(Box::new(move |server| {
            server.manager().share(value);
            Ok(())
        }));
        self
    }

    /// Serves custom HTTP routes on the players' port. The closure receives the manager, for use as router state.
    ///
    /// The routes receive all requests except WebSocket upgrades and downloads of the browser and C# clients. The
    /// operator endpoints use a different port. Routes get the caller's address, and
    /// [time to finish at a stop](crate::guide::embedding#in-your-runtime).
    pub fn routes(mut self, routes: impl FnOnce(&DistributedRoomManager) -> Router + Send + 'static) -> Self {
        self.setup.prepare.push(Box::new(move |server| {
            server.routes(routes(server.manager()));
            Ok(())
        }));
        self
    }

    /// Sets server options that have no flag, such as a custom login:
    /// `.server(|server| server.authentication(Login))`.
    pub fn server(mut self, change: impl FnOnce(ServerBuilder) -> ServerBuilder + Send + 'static) -> Self {
        self.setup.build.push(Box::new(change));
        self
    }

    /// Serves players until SIGTERM, SIGHUP or Ctrl-C, then moves the rooms to other servers and returns. Prints one
    /// line when ready, and logs to standard error. Creates its own Tokio runtime, so do not call it from inside one.
    ///
    /// SIGHUP does not stop a program that ignores it (`nohup`) or, on Linux, already has a handler for it.
    ///
    /// # Errors
    /// Returns a [`GameError`], which is also logged if `--log-format` is `json`. Rust prints an error returned from
    /// `main` as plain text, so return an [`ExitCode`](std::process::ExitCode) to keep the log pure JSON. If
    /// nobody reads the log by then, the process exits with 1 instead, since printing the error would never end.
    pub fn run(self) -> Result<(), GameError> {
        let outcome = self.run_without_error_log().map_err(|(error, format)| error.logged(format));
        if outcome.is_err() && !logs::flush() {
            std::process::exit(1);
        }
        outcome
    }

    /// Like `run`, but leaves error logging to the caller and returns the log format to use.
    pub(crate) fn run_without_error_log(self) -> Result<(), (GameError, LogFormat)> {
        let arguments = self.arguments.clone();
        let mut format = None;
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
        let _crash_points = crash_point::arm();
        check_worker_threads()?;
        let runtime =
            players_runtime().map_err(|error| GameError::Failed(format!("cannot start threads ({error})")))?;
        let outcome = runtime.block_on(self.load_and_run(loaded));
        // Do not wait for tasks: some are still running if a second stop signal cut the shutdown short.
        runtime.shutdown_background();
        logs::flush();
        outcome
    }

    /// Serves players like [`run`](Self::run), but on the caller's Tokio runtime and without setting up logging. The
    /// signal handlers stay installed after this returns.
    ///
    /// The future can be spawned. Await it to its end: if it is dropped, no room is moved or saved.
    ///
    /// # Errors
    /// [`GameError`].
    pub async fn serve(self) -> Result<(), GameError> {
        self.load_and_run(|_, _| Ok(())).await
    }

    /// Calls `loaded` with the configuration and the time at which loading began, then runs the node.
    async fn load_and_run(
        self,
        loaded: impl FnOnce(&NodeConfig, Instant) -> Result<(), ConfigError>,
    ) -> Result<(), GameError> {
        let mut signals = StopSignals::listen();
        let Self { arguments, setup, seats } = self;
        let began = Instant::now();
        // Load on a blocking thread, so that file I/O and key derivation do not delay signal handling.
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
    if cfg!(debug_assertions) && config.secret().is_some() && began.elapsed() > SLOW {
        let ms = crate::clock::millis(began.elapsed());
        tracing::warn!(
            ms,
            "the secret took long to read: for a development build, set opt-level = 3 for argon2 and blake2 in Cargo.toml"
        );
    }
    Ok(())
}

impl fmt::Debug for Game {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Game").field("seats", &self.seats).finish_non_exhaustive()
    }
}

impl GameError {
    /// Logs the error in JSON mode only. In text mode, returning it from `main` already prints it.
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
