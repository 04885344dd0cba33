//! Replays recorded system calls on the disk model.

use std::{
    collections::{BTreeMap, HashMap},
    path::{Path, PathBuf},
};

use super::{
    calls::Call,
    disk::{CachedFile, CachedFolder, Disk, FileChange, NameChange, Node, Number, name},
};

/// The disk model and the recorded process's open files.
pub(crate) struct Replay<'a> {
    pub(crate) disk: Disk,
    /// The modelled directory. Paths outside it are ignored.
    root: PathBuf,
    /// The file to which the process writes progress reports.
    report: PathBuf,
    /// Maps descriptors to indexes in `opened`. Duplicated descriptors share a file position.
    descriptors: HashMap<i64, usize>,
    opened: Vec<Opened>,
    /// The sync that each thread has in progress, as (file or directory, number of changes when the sync started).
    syncs: HashMap<&'a str, (Number, usize)>,
}

#[derive(Debug, Clone)]
struct Opened {
    path: PathBuf,
    node: Option<Number>,
    position: usize,
    appends: bool,
}

/// The effect of a replayed call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The disk is unchanged.
    None,
    /// The disk's contents changed or were synced.
    Disk,
    /// The process wrote a progress report.
    Report(String),
}

impl<'a> Replay<'a> {
    pub(crate) fn new(disk: Disk, root: &Path, report: &Path) -> Self {
        let (root, report) = (root.to_owned(), report.to_owned());
        Self { disk, root, report, descriptors: HashMap::new(), opened: Vec::new(), syncs: HashMap::new() }
    }

    /// Replays one call.
    pub(crate) fn step(&mut self, call: &Call<'a>) -> Effect {
        match call.result {
            None => self.begin(call),
            Some(error) if error < 0 => Effect::None,
            Some(result) => self.end(call, result),
        }
    }

    fn begin(&mut self, call: &Call<'a>) -> Effect {
        match call.name {
            // Another thread may reuse the descriptor before `close` returns.
            "close" => drop(self.descriptors.remove(&call.number(0))),
            "fsync" | "fdatasync" => {
                if let Some(node) = self.opened(call.number(0)).and_then(|opened| opened.node) {
                    let changes = match &self.disk.nodes[node] {
                        Node::File(file) => file.changes(),
                        Node::Folder(folder) => folder.changes(),
                    };
                    self.syncs.insert(call.thread, (node, changes));
                }
            }
            _ => {}
        }
        Effect::None
    }

    fn end(&mut self, call: &Call<'a>, result: i64) -> Effect {
        match call.name {
            "openat" => return self.open(call, result),
            "fcntl" if call.argument(1).starts_with("F_DUPFD") => self.copy_descriptor(call.number(0), result),
            "dup" | "dup2" | "dup3" => self.copy_descriptor(call.number(0), result),
            "lseek" => {
                let position = usize::try_from(result).expect("a position");
                if let Some(opened) = self.opened(call.number(0)) {
                    opened.position = position;
                }
            }
            "write" | "writev" | "pwrite64" | "pwritev" => return self.write(call, result),
            "copy_file_range" => return self.copy(call, result),
            "ftruncate" => return self.change_length(call),
            "fsync" | "fdatasync" => return self.sync(call.thread),
            "rename" | "renameat" | "renameat2" | "unlink" | "unlinkat" | "rmdir" | "mkdir" | "mkdirat" => {
                return self.change_names(call);
            }
            "fcntl" | "close" => {}
            other => panic!("{other} is not modelled: {call:?}"),
        }
        Effect::None
    }

    fn opened(&mut self, descriptor: i64) -> Option<&mut Opened> {
        self.descriptors.get(&descriptor).map(|opened| &mut self.opened[*opened])
    }

    fn copy_descriptor(&mut self, from: i64, to: i64) {
        match self.descriptors.get(&from) {
            Some(opened) => drop(self.descriptors.insert(to, *opened)),
            None => drop(self.descriptors.remove(&to)),
        }
    }

    /// Resolves a path argument, relative to `folder` if that is a directory descriptor.
    fn path(&mut self, folder: &str, text: &[u8]) -> PathBuf {
        let path = PathBuf::from(String::from_utf8(text.to_vec()).expect("plain text"));
        match folder.parse() {
            Ok(folder) => self.opened(folder).map_or(PathBuf::from("/"), |opened| opened.path.clone()).join(path),
            Err(_) => path,
        }
    }

    /// Returns the parent directory and file name of `path` on the modelled disk.
    fn place(&self, path: &Path) -> Option<(Number, String)> {
        let below = path.strip_prefix(&self.root).ok()?;
        let parent = below.parent()?;
        Some((
            self.disk.find(parent).unwrap_or_else(|| panic!("the folder of {} is known", path.display())),
            name(path),
        ))
    }

    fn open(&mut self, call: &Call<'a>, descriptor: i64) -> Effect {
        let path = self.path(call.argument(0), &call.texts()[0]);
        let flags = call.argument(2).to_owned();
        let has = |flag: &str| flags.split('|').any(|found| found == flag);
        let mut effect = Effect::None;
        let node = if path == self.root {
            Some(0)
        } else if let Some((folder, name)) = self.place(&path) {
            let known = self.disk.folder(folder).present.get(&name).copied();
            let node = known.unwrap_or_else(|| {
                assert!(has("O_CREAT"), "{} is known", path.display());
                effect = Effect::Disk;
                let node = self.disk.add(Node::File(CachedFile::durable(Vec::new())));
                self.disk.folder(folder).change(NameChange(vec![(name, Some(node))]));
                node
            });
            if has("O_TRUNC") && !self.disk.file(node).present.is_empty() {
                effect = Effect::Disk;
                self.disk.file(node).change(FileChange::Length(0));
            }
            Some(node)
        } else {
            None
        };
        self.opened.push(Opened { path, node, position: 0, appends: has("O_APPEND") });
        self.descriptors.insert(descriptor, self.opened.len() - 1);
        effect
    }

    fn write(&mut self, call: &Call<'a>, result: i64) -> Effect {
        let written = usize::try_from(result).expect("a length");
        let Some(opened) = self.opened(call.number(0)).cloned() else { return Effect::None };
        let mut bytes = call.texts().concat();
        bytes.truncate(written);
        if opened.path == self.report {
            return Effect::Report(String::from_utf8(bytes).expect("plain text"));
        }
        let Some(node) = opened.node else { return Effect::None };
        let file = self.disk.file(node);
        let positioned = call.name.starts_with('p');
        let at = match positioned {
            _ if opened.appends => file.present.len(),
            true => call.arguments.rsplit(", ").next().and_then(|at| at.parse().ok()).expect("a position"),
            false => opened.position,
        };
        file.change(FileChange::Written { at, bytes });
        if !positioned && let Some(opened) = self.opened(call.number(0)) {
            opened.position = at + written;
        }
        Effect::Disk
    }

    /// A copy between the positions of two descriptors.
    fn copy(&mut self, call: &Call<'a>, result: i64) -> Effect {
        let length = usize::try_from(result).expect("a length");
        let [Some((source, from)), Some((target, at))] = [0, 2].map(|place| {
            let opened = self.opened(call.number(place))?;
            opened.position += length;
            Some((opened.node?, opened.position - length))
        }) else {
            return Effect::None;
        };
        let bytes = self.disk.file(source).present[from..from + length].to_vec();
        self.disk.file(target).change(FileChange::Written { at, bytes });
        Effect::Disk
    }

    fn change_length(&mut self, call: &Call<'a>) -> Effect {
        let length = usize::try_from(call.number(1)).expect("a length");
        let Some(node) = self.opened(call.number(0)).and_then(|opened| opened.node) else { return Effect::None };
        self.disk.file(node).change(FileChange::Length(length));
        Effect::Disk
    }

    fn sync(&mut self, thread: &str) -> Effect {
        let Some((node, changes)) = self.syncs.remove(thread) else { return Effect::None };
        match &mut self.disk.nodes[node] {
            Node::File(file) => file.sync(changes),
            Node::Folder(folder) => folder.sync(changes),
        }
        Effect::Disk
    }

    fn change_names(&mut self, call: &Call<'a>) -> Effect {
        let texts = call.texts();
        let at = |place| if call.name.contains("at") { call.argument(place) } else { "" }.to_owned();
        let path = self.path(&at(0), &texts[0]);
        let Some((folder, name)) = self.place(&path) else { return Effect::None };
        let change = match call.name {
            "mkdir" | "mkdirat" => {
                vec![(name, Some(self.disk.add(Node::Folder(CachedFolder::durable(BTreeMap::new())))))]
            }
            "unlink" | "unlinkat" | "rmdir" => vec![(name, None)],
            _ => {
                let target = self.path(&at(2), &texts[1]);
                let (target_folder, target) = self.place(&target).expect("renamed within the disk");
                assert_eq!(folder, target_folder, "a file that moves to another folder is not modelled: {call:?}");
                let node = self.disk.folder(folder).present[&name];
                vec![(name, None), (target, Some(node))]
            }
        };
        self.disk.folder(folder).change(NameChange(change));
        Effect::Disk
    }
}
