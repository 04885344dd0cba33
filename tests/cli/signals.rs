//! SIGHUP, and signals that arrive while a node starts.

use std::{
    fs::{self, File},
    os::unix::fs::OpenOptionsExt,
    process::{Command, Stdio},
};

use nix::{
    libc::O_NONBLOCK,
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use tempfile::NamedTempFile;
use test_support::{ports::free_address, process::Node, wait::until};

/// After this time, another signal is a second request to stop.
pub(crate) const SAME_REQUEST: std::time::Duration = std::time::Duration::from_millis(500);

/// A node on the memory backend. It is started through `env`, so that it does not inherit an ignored SIGHUP from the
/// test runner.
struct Wrapped {
    child: tokio::process::Child,
    log: NamedTempFile,
}

impl Wrapped {
    async fn start(wrapper: &str, drain_wait_ms: &str) -> Self {
        let log = NamedTempFile::new().expect("a log file");
        let output = || log.as_file().try_clone().expect("a second handle");
        let child = tokio::process::Command::new("env")
            .args([wrapper, env!("CARGO_BIN_EXE_roomraft"), "node", "--adapter", "memory"])
            .args(["--gateway", &free_address().to_string(), "--ops", &free_address().to_string()])
            .args(["--drain-wait-ms", drain_wait_ms])
            .stdin(Stdio::null())
            .stdout(output())
            .stderr(output())
            .kill_on_drop(true)
            .spawn();
        let node = Self { child: child.expect("it starts"), log };
        node.logs("ready server=").await;
        node
    }

    fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id().expect("it runs").cast_signed()), signal).expect("sent");
    }

    async fn logs(&self, text: &str) {
        until(text, || async {
            let log = fs::read_to_string(self.log.path()).expect("a log");
            if log.contains(text) { Ok(()) } else { Err(log) }
        })
        .await;
    }

    async fn exit_code(mut self) -> Option<i32> {
        self.logs("stopped").await;
        self.child.wait().await.expect("it ends").code()
    }
}

#[tokio::test]
async fn sighup_stops_gracefully_and_never_forces_exit() {
    let node = Wrapped::start("--default-signal=HUP", "1000").await;
    node.signal(Signal::SIGHUP);
    node.logs("signal=\"SIGHUP\"").await;
    node.signal(Signal::SIGHUP);
    node.signal(Signal::SIGTERM);
    assert_eq!(node.exit_code().await, Some(0));
}

#[tokio::test]
async fn node_under_nohup_ignores_sighup_but_not_a_second_sigterm() {
    let node = Wrapped::start("nohup", "60000").await;
    node.signal(Signal::SIGHUP);
    node.signal(Signal::SIGTERM);
    node.logs("signal=\"SIGTERM\"").await;
    let status = fs::read_to_string(format!("/proc/{}/status", node.child.id().expect("it runs"))).expect("a status");
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:\t")).expect("a mask");
    assert_eq!(u64::from_str_radix(ignored, 16).expect("hexadecimal") & 1, 1, "SIGHUP is still ignored");
    tokio::time::sleep(SAME_REQUEST).await;
    node.signal(Signal::SIGTERM);
    assert_eq!(node.exit_code().await, Some(1));
}

#[tokio::test]
async fn signal_that_arrives_twice_stops_gracefully() {
    let node = Wrapped::start("--default-signal=HUP", "1000").await;
    // Two equal signals might merge.
    node.signal(Signal::SIGTERM);
    node.signal(Signal::SIGINT);
    assert_eq!(node.exit_code().await, Some(0));
}

/// Exit code 0 shows that a handler ran. Without a handler, a node running as PID 1 would ignore the signal.
#[tokio::test]
async fn sigterm_is_handled_while_reading_the_config() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let pipe = folder.path().join("node.toml");
    assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo").success());
    let mut node = Node::new(folder.path(), "s1").with(&["--config", &pipe.display().to_string()]);
    node.start();
    let open = || async { File::options().write(true).custom_flags(O_NONBLOCK).open(&pipe) };
    let _writer = until("the node to open its configuration", open).await;
    node.signal(Signal::SIGTERM);
    assert_eq!(node.exit().await.code(), Some(0), "{}", node.log());
}
