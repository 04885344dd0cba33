//! Runs an example that a test includes, as a child process of the test's own program.

use std::{
    path::Path,
    process::{ExitStatus, Stdio},
};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use test_support::{process::ARGUMENTS, wait::DEADLINE};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdout, Command},
    time::timeout,
};

pub(crate) struct Program {
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl Program {
    /// `test` is the ignored test that runs the example.
    pub(crate) fn start(test: &str, folder: &Path, arguments: &str) -> Self {
        let mut command = Command::new(std::env::current_exe().expect("a path"));
        command.args([test, "--exact", "--ignored", "--nocapture"]).env(ARGUMENTS, arguments);
        command.current_dir(folder).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().expect("a process");
        Self { output: BufReader::new(child.stdout.take().expect("a pipe")).lines(), child }
    }

    /// Skips to the next line that has `text`, and returns the rest of it.
    pub(crate) async fn shows(&mut self, text: &str) -> String {
        let search = async {
            loop {
                let line = self.output.next_line().await.expect("text").expect("the program runs");
                if let Some((_, rest)) = line.split_once(text) {
                    return rest.to_owned();
                }
            }
        };
        timeout(DEADLINE, search).await.unwrap_or_else(|_| panic!("no line has {text}"))
    }

    pub(crate) async fn types(&mut self, line: &str) {
        self.child.stdin.as_mut().expect("a pipe").write_all(format!("{line}\n").as_bytes()).await.expect("a reader");
    }

    /// Sends the signal unless the program has ended, and waits for its end.
    pub(crate) async fn end(&mut self, signal: Signal) -> ExitStatus {
        if let Some(id) = self.child.id() {
            kill(Pid::from_raw(id.cast_signed()), signal).expect("a signal");
        }
        timeout(DEADLINE, self.child.wait()).await.expect("its end").expect("a status")
    }
}
