//! Records the system calls of a child process. A dedicated directory stands in for the process's disk.
//!
//! ```text
//! FOLDER/before   the disk when the process began
//! FOLDER/disk     the disk on which it worked
//! FOLDER/report   its progress reports
//! FOLDER/calls    its system calls
//! ```

use std::{
    collections::HashMap,
    fs,
    path::{Path, PathBuf},
};

use super::{
    calls::{self, Call},
    disk::{Disk, Node, Number, name},
    replay::{Effect, Replay},
};
use crate::files::copy;

/// A system call trace. Its directory holds everything needed to replay a power cut.
#[derive(Debug)]
pub(crate) struct Recording {
    folder: PathBuf,
    calls: String,
}

impl Recording {
    /// Prepares `folder` for a process that starts from the disk image `before`.
    pub(crate) fn prepare(folder: &Path, before: Option<&Path>) {
        for name in ["before", "disk"] {
            fs::create_dir_all(folder.join(name)).expect("made");
            if let Some(before) = before {
                copy(before, &folder.join(name));
            }
        }
    }

    /// Runs the test named `process` as a child process and records its system calls until it exits. The child receives
    /// `folder` in the environment variable named by `variable`.
    pub(crate) fn run(folder: &Path, process: &str, variable: &str) {
        let program = std::env::current_exe().expect("this program");
        let mut command = calls::recorded(&program, &folder.join("calls"));
        let ended = command.args(["--ignored", "--exact", process, "--nocapture"]).env(variable, folder).output();
        let ended = ended.expect("strace is installed");
        assert!(ended.status.success(), "{process} in {}: {ended:?}", folder.display());
    }

    pub(crate) fn load(folder: &Path) -> Self {
        let calls = fs::read_to_string(folder.join("calls")).expect("read");
        Self { folder: folder.to_owned(), calls }
    }

    pub(crate) fn play(&self) -> Play<'_> {
        let disk = Disk::with(&self.folder.join("before"));
        let replay = Replay::new(disk, &self.folder.join("disk"), &self.folder.join("report"));
        Play { folder: &self.folder, calls: calls::read(&self.calls), passed: 0, replay }
    }
}

/// A replay of a recording on the disk model.
pub(crate) struct Play<'a> {
    folder: &'a Path,
    calls: Vec<Call<'a>>,
    /// Number of calls replayed so far.
    pub(crate) passed: usize,
    replay: Replay<'a>,
}

impl Play<'_> {
    /// Advances to the next disk change or progress report. Returns `None` at the end.
    pub(crate) fn next(&mut self) -> Option<Effect> {
        loop {
            let call = self.calls.get(self.passed)?;
            self.passed += 1;
            match self.replay.step(call) {
                Effect::None => {}
                effect => return Some(effect),
            }
        }
    }

    pub(crate) fn disk(&self) -> &Disk {
        &self.replay.disk
    }

    /// Compares the model with the real files, to verify that no call was missed.
    pub(crate) fn assert_exact(&self) {
        let last: HashMap<_, _> = self.calls.iter().map(|call| (call.thread, call.result)).collect();
        // If the process exited during a call, the call's effect is unknown.
        if last.values().all(Option::is_some) {
            self.assert_same(0, &self.folder.join("disk"));
        }
    }

    fn assert_same(&self, number: Number, path: &Path) {
        match &self.disk().nodes[number] {
            Node::File(file) => assert!(fs::read(path).expect("read") == file.present, "{}", path.display()),
            Node::Folder(folder) => {
                let entries = fs::read_dir(path).expect("listed").map(|entry| name(&entry.expect("read").path()));
                let mut names: Vec<String> = entries.collect();
                names.sort();
                assert_eq!(names, folder.present.keys().cloned().collect::<Vec<_>>(), "{}", path.display());
                for (name, below) in &folder.present {
                    self.assert_same(*below, &path.join(name));
                }
            }
        }
    }
}
