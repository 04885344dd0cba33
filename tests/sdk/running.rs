//! A running program that exchanges lines with the test over stdin and stdout.

use std::{process::Stdio, time::Duration};

use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdout, Command},
    time::timeout,
};

/// Timeout for the next line of output. Exceeds the program's own timeouts, which give better error messages.
const SILENCE_MAX: Duration = Duration::from_mins(2);

pub(crate) struct Running {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Running {
    /// Starts the program with inherited stderr. Dropping the result kills it.
    pub(crate) fn start(command: &mut Command) -> Self {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().expect("the program starts");
        let lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
        Self { child, lines }
    }

    /// Returns the next line of output, or `None` after a successful exit. Panics if the program fails.
    pub(crate) async fn line(&mut self) -> Option<String> {
        let line = timeout(SILENCE_MAX, self.lines.next_line()).await.expect("the program goes on").expect("text");
        if line.is_none() {
            let status = self.child.wait().await.expect("its exit");
            assert!(status.success(), "the program has failed with {status}: see its standard error");
        }
        line
    }

    /// Writes a line to the program's stdin.
    pub(crate) async fn tell(&mut self, line: &str) {
        let input = self.child.stdin.as_mut().expect("a pipe");
        input.write_all(format!("{line}\n").as_bytes()).await.expect("the program reads");
    }
}
