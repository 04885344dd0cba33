//! `roomraft demo` passes its own checks and cleans up after itself.

use std::{
    io::{BufRead, BufReader},
    os::unix::process::CommandExt,
    path::Path,
    process::{Child, ChildStdout, Command, Stdio},
};

use nix::{
    errno::Errno,
    sys::signal::{Signal, kill, killpg},
    unistd::Pid,
};
use test_support::{
    command::{ended, roomraft_through},
    signals::send,
    wait::until,
};

/// A running demo. Dropping it kills the demo and its nodes.
struct Demo(Child);

impl Drop for Demo {
    fn drop(&mut self) {
        if let Ok(None) = self.0.try_wait() {
            let _ = killpg(Pid::from_raw(self.0.id().cast_signed()), Signal::SIGKILL);
            let _ = self.0.wait();
        }
    }
}

/// Builds a demo command that puts its temporary files in `folder`.
fn demo(folder: &Path, arguments: &[&str]) -> Command {
    // Under `nohup` the tests ignore SIGHUP, and the demo would inherit that.
    let mut command = roomraft_through(&["env", "--default-signal=HUP"]);
    command.arg("demo").args(arguments).env("TMPDIR", folder).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn entries(folder: &Path) -> usize {
    std::fs::read_dir(folder).expect("the folder").count()
}

#[test]
fn demo_survives_a_leader_kill_and_cleans_up() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let told = ended(demo(folder.path(), &["--players", "12", "--seconds", "6"]).output().expect("it starts"));
    assert_eq!(told.code, Some(0), "{}\n{}", told.stdout, told.stderr);
    for line in
        ["cluster formed", "leader killed", "election", "play undone", "overfull rooms      0", "lost state          0"]
    {
        assert!(told.stdout.contains(line), "{line:?} is not in\n{}", told.stdout);
    }
    assert!(told.stdout.contains("Every promise was kept."), "{}", told.stdout);
    assert_eq!(entries(folder.path()), 0, "no folder is left");
}

#[tokio::test]
async fn sighup_stops_a_demo_started_with_the_keep_flag() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let mut command = demo(folder.path(), &["--players", "4", "--seconds", "3", "--keep"]);
    let mut demo = Demo(command.process_group(0).spawn().expect("it starts"));
    let child = &mut demo.0;
    let lines = BufReader::new(child.stdout.take().expect("its output")).lines();
    let (told, rest) = read_until(lines, "operators http://").await;
    let nodes = processes_in(folder.path());
    assert!(nodes.len() >= 2, "the survivors still run: {nodes:?}\n{told}");
    send(child, Signal::SIGHUP);
    let status = until("the end of the demo", || {
        let ended = child.try_wait().expect("a process of ours");
        async move { ended.ok_or("it still runs") }
    })
    .await;
    assert_eq!(status.code(), Some(0), "the demo itself had succeeded");
    drop(rest);
    for node in nodes {
        assert_eq!(kill(node, None), Err(Errno::ESRCH), "the process {node} is gone");
    }
    assert_eq!(entries(folder.path()), 0, "no folder is left");
}

type Output = std::io::Lines<BufReader<ChildStdout>>;

/// Reads until a line contains `word`. Returns the text so far and the remaining lines.
async fn read_until(mut lines: Output, word: &'static str) -> (String, Output) {
    let read = tokio::task::spawn_blocking(move || {
        let mut told = String::new();
        for line in lines.by_ref() {
            let line = line.expect("UTF-8");
            told.push_str(&line);
            told.push('\n');
            if line.contains(word) {
                return (told, lines);
            }
        }
        panic!("{word:?} never came:\n{told}");
    });
    read.await.expect("the line comes")
}

/// Returns the processes that have `folder` in their command line.
fn processes_in(folder: &Path) -> Vec<Pid> {
    let folder = folder.display().to_string();
    let processes = std::fs::read_dir("/proc").expect("a process table").flatten();
    let named = processes.filter_map(|entry| {
        let id = entry.file_name().to_str()?.parse().ok()?;
        let command = std::fs::read(entry.path().join("cmdline")).ok()?;
        String::from_utf8_lossy(&command).contains(&folder).then_some(Pid::from_raw(id))
    });
    named.collect()
}
