//! Measures reads from a real `redis-server`. The clients run in a separate process.

use std::{
    hint::black_box,
    time::{Duration, Instant},
};

use bench_support::child::{self, Child};
use serde_json::{Value, json};
use test_support::redis::{RedisServer, is_installed};

use super::callers::{self, Slice};

/// A Redis server and the child process that reads from it.
pub struct RedisReads {
    callers: Child,
    _server: RedisServer,
}

impl RedisReads {
    /// Starts a server with `record` stored both as a string and as a hash. Prints a notice and returns `None` if
    /// `redis-server` is missing.
    pub fn start(record: &Value) -> Option<Self> {
        if !is_installed() {
            eprintln!("Redis takes no part: install redis-server");
            return None;
        }
        let server = RedisServer::start(&[]);
        server.cli(&["SET", "value", &record.to_string()]);
        for (name, value) in record.as_object().expect("a room's record has fields") {
            server.cli(&["HSET", "fields", name, &value.to_string()]);
        }
        let callers = Child::start(&json!({ "redis": server.url() }));
        Some(Self { callers, _server: server })
    }

    /// Sends `command` repeatedly for `seconds`, with `callers` requests in flight.
    pub fn run(&mut self, command: &str, callers: usize, seconds: usize) -> Value {
        self.callers.ask(json!({ "command": command, "callers": callers, "seconds": seconds }))
    }
}

/// Entry point of the callers' process. Runs until the parent exits.
pub fn serve(role: &Value) {
    let runtime = bench_support::runtime();
    let client = redis::Client::open(role["redis"].as_str().expect("an address")).expect("an address");
    let connection = runtime.block_on(client.get_multiplexed_async_connection()).expect("a connection");
    child::serve(|command| {
        let order: Value = serde_json::from_str(command).expect("the parent writes JSON");
        let number = |key: &str| order[key].as_u64().expect("a number");
        let callers = usize::try_from(number("callers")).expect("a small number");
        let name = order["command"].as_str().expect("a command");
        if callers == 1 {
            let client = client.clone();
            return json!(alone(&client, name, number("seconds")));
        }
        json!(runtime.block_on(run(&connection, name, callers, number("seconds"))))
    });
}

/// Runs one caller on a blocking connection, which is fastest because it needs no task wakeups.
fn alone(client: &redis::Client, command: &str, seconds: u64) -> Slice {
    let mut connection = client.get_connection().expect("a connection");
    let command = read_command(command);
    let length = Duration::from_secs(seconds);
    let until = Instant::now() + length;
    let mut times = Vec::new();
    loop {
        let began = Instant::now();
        if began >= until {
            return callers::slice(times, length);
        }
        let answer: redis::Value = command.query(&mut connection).expect("an answer");
        black_box(answer);
        times.push(began.elapsed());
    }
}

/// Runs many callers on one multiplexed connection.
async fn run(connection: &redis::aio::MultiplexedConnection, command: &str, callers: usize, seconds: u64) -> Slice {
    let (connection, command) = (connection.clone(), read_command(command));
    let read = move |_| {
        let (mut connection, command) = (connection.clone(), command.clone());
        async move {
            let answer: redis::Value = command.query_async(&mut connection).await.expect("an answer");
            black_box(answer);
        }
    };
    callers::run(callers, seconds, read).await
}

fn read_command(command: &str) -> redis::Cmd {
    let key = if command == "GET" { "value" } else { "fields" };
    redis::cmd(command).arg(key).to_owned()
}
