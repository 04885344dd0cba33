//! The system calls of a process, as `strace` writes them down.

use std::{collections::HashMap, path::Path, process::Command};

/// The calls that change files, or say which file is meant.
const TRACED: &str = "trace=openat,open,creat,close,dup,dup2,dup3,fcntl,lseek,write,writev,pwrite64,pwritev,\
                      pwritev2,ftruncate,truncate,fallocate,copy_file_range,sendfile,fsync,fdatasync,rename,renameat,\
                      renameat2,link,linkat,symlink,symlinkat,unlink,unlinkat,mkdir,mkdirat,rmdir";

/// `program`, with its calls written to the file `recording`.
pub(crate) fn recorded(program: &Path, recording: &Path) -> Command {
    let mut command = Command::new("strace");
    // Every text in hexadecimal and at its full length.
    command.args(["--follow-forks", "--seccomp-bpf", "-qq", "-a1", "-xx", "--string-limit=67108864"]);
    command.args(["-e", "signal=none", "-e", TRACED, "-o"]).arg(recording).arg(program);
    command
}

/// A system call, when it begins or when it has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Call<'a> {
    pub(crate) thread: &'a str,
    pub(crate) name: &'a str,
    /// Without those that the system fills in.
    pub(crate) arguments: &'a str,
    /// What it returned, negative after an error; `None` when it begins.
    pub(crate) result: Option<i64>,
}

impl Call<'_> {
    /// The texts among its arguments, in order.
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

    /// The argument at this place, for calls whose arguments are no lists.
    pub(crate) fn argument(&self, place: usize) -> &str {
        self.arguments.split(", ").nth(place).unwrap_or_default()
    }

    /// The same as a number.
    pub(crate) fn number(&self, place: usize) -> i64 {
        self.argument(place).parse().unwrap_or_else(|_| panic!("argument {place} of {self:?} is a number"))
    }
}

/// Reads a recording: every call twice, when it began and when it had ended.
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

/// What a call returned; `None` if the process ended within it.
fn result(line: &str) -> Option<i64> {
    let (_, result) = line.rsplit_once(" = ")?;
    result.split(' ').next()?.parse().ok()
}

#[test]
fn a_recording_is_read_with_calls_that_overlap() {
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
