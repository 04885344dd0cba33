//! Records and parses a process's system calls with `strace`.

use std::{collections::HashMap, path::Path, process::Command};

/// The system calls that modify files or file descriptors.
const TRACED: &str = "trace=openat,open,creat,close,dup,dup2,dup3,fcntl,lseek,write,writev,pwrite64,pwritev,\
                      pwritev2,ftruncate,truncate,fallocate,copy_file_range,sendfile,fsync,fdatasync,rename,renameat,\
                      renameat2,link,linkat,symlink,symlinkat,unlink,unlinkat,mkdir,mkdirat,rmdir";

/// Builds a command that runs `program` under `strace`, with the trace written to `recording`.
pub(crate) fn recorded(program: &Path, recording: &Path) -> Command {
    let mut command = Command::new("strace");
    // Print strings in hexadecimal, without truncation.
    command.args(["--follow-forks", "--seccomp-bpf", "-qq", "-a1", "-xx", "--string-limit=67108864"]);
    command.args(["-e", "signal=none", "-e", TRACED, "-o"]).arg(recording).arg(program);
    command
}

/// A trace event that marks the start or the end of a system call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Call<'a> {
    pub(crate) thread: &'a str,
    pub(crate) name: &'a str,
    /// The system call's arguments, as printed by `strace`.
    pub(crate) arguments: &'a str,
    /// The system call's return value, negative on error. `None` if this event marks the start of the call.
    pub(crate) result: Option<i64>,
}

impl Call<'_> {
    /// Returns the string arguments in order.
    pub(crate) fn texts(&self) -> Vec<Vec<u8>> {
        let mut parts = self.arguments.split('"');
        let mut texts = Vec::new();
        while let (Some(_), Some(text)) = (parts.next(), parts.next()) {
            texts.push(
                text.split("\\x").skip(1).map(|byte| u8::from_str_radix(byte, 16).expect("hexadecimal")).collect(),
            );
        }
        texts
    }

    /// Returns an argument by index. Does not support calls with array arguments.
    pub(crate) fn argument(&self, place: usize) -> &str {
        self.arguments.split(", ").nth(place).unwrap_or_default()
    }

    /// Returns a numeric argument by index.
    pub(crate) fn number(&self, place: usize) -> i64 {
        self.argument(place).parse().unwrap_or_else(|_| panic!("argument {place} of {self:?} is a number"))
    }
}

/// Parses a trace into an entry event and an exit event for each call.
pub(crate) fn read(recording: &str) -> Vec<Call<'_>> {
    let mut calls = Vec::new();
    let mut begun = HashMap::new();
    for line in recording.lines() {
        let (thread, line) = line.split_once(' ').expect("each line begins with the thread");
        let line = line.trim_start();
        if let Some(line) = line.strip_prefix("<... ") {
            let (name, arguments) = begun.remove(thread).expect("it has begun");
            calls.extend(result(line).map(|result| Call { thread, name, arguments, result: Some(result) }));
        } else if let Some((name, arguments)) = line.split_once('(') {
            let unfinished = arguments.strip_suffix(" <unfinished ...>");
            let arguments =
                unfinished.unwrap_or_else(|| arguments.rsplit_once(") = ").map_or(arguments, |(all, _)| all));
            calls.push(Call { thread, name, arguments, result: None });
            if unfinished.is_some() {
                begun.insert(thread, (name, arguments));
            } else {
                calls.extend(result(line).map(|result| Call { thread, name, arguments, result: Some(result) }));
            }
        }
    }
    calls
}

/// Parses the return value. Returns `None` if the process exited during the call.
fn result(line: &str) -> Option<i64> {
    let (_, result) = line.rsplit_once(" = ")?;
    result.split(' ').next()?.parse().ok()
}

#[test]
fn parser_handles_interleaved_system_calls() {
    let recording = r#"7  write(3, "\x61\x62", 2 <unfinished ...>
8  fsync(4) = 0
7  <... write resumed>) = 2
8  openat(AT_FDCWD, "\x2f\x61", O_RDONLY|O_CLOEXEC) = -1 ENOENT (No such file or directory)
8  fsync(4 <unfinished ...>
8  <... fsync resumed>) = ?
8  +++ exited with 0 +++
"#;
    let calls = read(recording);
    let found: Vec<_> = calls.iter().map(|call| (call.thread, call.name, call.result)).collect();
    let expected = [
        ("7", "write", None),
        ("8", "fsync", None),
        ("8", "fsync", Some(0)),
        ("7", "write", Some(2)),
        ("8", "openat", None),
        ("8", "openat", Some(-1)),
        ("8", "fsync", None),
    ];
    assert_eq!(found, expected);
    assert_eq!((calls[3].number(0), calls[3].texts()), (3, vec![b"ab".to_vec()]));
}
