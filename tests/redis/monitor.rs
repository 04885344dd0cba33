//! Records the commands that a Redis server runs.

use std::{
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
    sync::Arc,
};

use parking_lot::Mutex;
use test_support::{redis::RedisServer, wait::until};

/// Collects the output of `redis-cli monitor`.
pub(crate) struct Monitor {
    process: Child,
    lines: Arc<Mutex<Vec<String>>>,
}

impl Monitor {
    pub(crate) async fn start(redis: &RedisServer) -> Self {
        let mut command = Command::new("redis-cli");
        command.args(["-p", &redis.port.to_string(), "monitor"]).stdout(Stdio::piped());
        let mut process = command.spawn().expect("redis-cli starts");
        let output = BufReader::new(process.stdout.take().expect("its output"));
        let lines = Arc::new(Mutex::new(Vec::new()));
        let kept = Arc::clone(&lines);
        std::thread::spawn(move || output.lines().map_while(Result::ok).for_each(|line| kept.lock().push(line)));
        let monitor = Self { process, lines };
        monitor.seen(redis, "started").await;
        monitor
    }

    /// Sends a marker, waits for it to appear, and returns all lines so far.
    pub(crate) async fn seen(&self, redis: &RedisServer, mark: &str) -> Vec<String> {
        until("the mark in what Redis did", || async {
            redis.cli(&["echo", mark]);
            let lines = self.lines.lock().clone();
            if lines.iter().any(|line| line.contains(mark)) { Ok(lines) } else { Err(lines.len()) }
        })
        .await
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
