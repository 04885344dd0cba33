//! A file system model that tracks synced state and unsynced changes.

use std::{collections::BTreeMap, fs, ops::Range, path::Path};

/// The unit in which a disk writes, in bytes.
pub(crate) const SECTOR: usize = 512;

/// Identifies a file or directory, like an inode number.
pub(crate) type Number = usize;

/// A file or directory whose unsynced changes may be only partly on disk.
#[derive(Debug, Clone)]
pub(crate) struct Cached<State, Change> {
    /// The durable state.
    pub(crate) synced: State,
    /// The state visible to programs.
    pub(crate) present: State,
    /// Changes since the last sync, oldest first.
    pub(crate) unsynced: Vec<Change>,
    /// Number of changes synced so far.
    settled: usize,
}

/// A modification of a file or directory.
pub(crate) trait Change: Sized {
    type State: Clone;
    fn apply(&self, state: &mut Self::State);
}

#[derive(Debug, Clone)]
pub(crate) enum FileChange {
    Written { at: usize, bytes: Vec<u8> },
    Length(usize),
}

/// An atomic update of directory entries. `None` removes the entry.
#[derive(Debug, Clone)]
pub(crate) struct NameChange(pub(crate) Vec<(String, Option<Number>)>);

pub(crate) type CachedFile = Cached<Vec<u8>, FileChange>;
pub(crate) type CachedFolder = Cached<BTreeMap<String, Number>, NameChange>;

#[derive(Debug, Clone)]
pub(crate) enum Node {
    File(CachedFile),
    Folder(CachedFolder),
}

/// Files and directories, indexed by number. The root directory is 0.
#[derive(Debug, Clone)]
pub(crate) struct Disk {
    pub(crate) nodes: Vec<Node>,
}

impl FileChange {
    /// The byte range that this change writes.
    pub(crate) fn range(&self) -> Range<usize> {
        match self {
            Self::Written { at, bytes } => *at..at + bytes.len(),
            Self::Length(_) => 0..0,
        }
    }
}

impl Change for FileChange {
    type State = Vec<u8>;

    fn apply(&self, content: &mut Vec<u8>) {
        match self {
            Self::Written { at, bytes } => {
                let end = at + bytes.len();
                content.resize(content.len().max(end), 0);
                content[*at..end].copy_from_slice(bytes);
            }
            Self::Length(length) => content.resize(*length, 0),
        }
    }
}

impl Change for NameChange {
    type State = BTreeMap<String, Number>;

    fn apply(&self, names: &mut BTreeMap<String, Number>) {
        for (name, node) in &self.0 {
            match node {
                Some(node) => names.insert(name.clone(), *node),
                None => names.remove(name),
            };
        }
    }
}

impl<C: Change> Cached<C::State, C> {
    /// Creates a fully synced state.
    pub(crate) fn durable(state: C::State) -> Self {
        Self { synced: state.clone(), present: state, unsynced: Vec::new(), settled: 0 }
    }

    pub(crate) fn change(&mut self, change: C) {
        change.apply(&mut self.present);
        self.unsynced.push(change);
    }

    /// Returns the total number of changes so far, synced or not. A sync that starts now makes all of them durable.
    pub(crate) fn changes(&self) -> usize {
        self.settled + self.unsynced.len()
    }

    /// Completes a sync. `changes` is the number of changes that had been made when the sync began. Only those changes
    /// become durable.
    pub(crate) fn sync(&mut self, changes: usize) {
        let covered = changes.saturating_sub(self.settled);
        for change in self.unsynced.drain(..covered) {
            change.apply(&mut self.synced);
        }
        self.settled += covered;
    }
}

impl Disk {
    /// Creates a fully synced disk from the contents of `folder`.
    pub(crate) fn with(folder: &Path) -> Self {
        let mut disk = Self { nodes: vec![Node::Folder(CachedFolder::durable(BTreeMap::new()))] };
        disk.load(0, folder);
        disk
    }

    fn load(&mut self, number: Number, folder: &Path) {
        let mut names = BTreeMap::new();
        for entry in fs::read_dir(folder).expect("listed") {
            let path = entry.expect("an entry").path();
            let below = if path.is_dir() {
                let below = self.add(Node::Folder(CachedFolder::durable(BTreeMap::new())));
                self.load(below, &path);
                below
            } else {
                self.add(Node::File(CachedFile::durable(fs::read(&path).expect("read"))))
            };
            names.insert(name(&path), below);
        }
        self.nodes[number] = Node::Folder(CachedFolder::durable(names));
    }

    pub(crate) fn add(&mut self, node: Node) -> Number {
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    pub(crate) fn folder(&mut self, number: Number) -> &mut CachedFolder {
        match &mut self.nodes[number] {
            Node::Folder(folder) => folder,
            Node::File(_) => panic!("{number} is a file"),
        }
    }

    pub(crate) fn file(&mut self, number: Number) -> &mut CachedFile {
        match &mut self.nodes[number] {
            Node::File(file) => file,
            Node::Folder(_) => panic!("{number} is a folder"),
        }
    }

    /// Whether any directory has several unsynced updates, which a power cut could reorder. Ignores the sled store,
    /// whose spare database mostly has such updates.
    pub(crate) fn may_reorder_names(&self, number: Number) -> bool {
        let Node::Folder(folder) = &self.nodes[number] else { return false };
        let mut below = folder.present.iter().filter(|(name, _)| *name != "sled").map(|(_, below)| *below);
        folder.unsynced.len() > 1 || below.any(|below| self.may_reorder_names(below))
    }

    /// Resolves a path relative to the root, including unsynced changes.
    pub(crate) fn find(&self, path: &Path) -> Option<Number> {
        path.iter().try_fold(0, |number, name| match &self.nodes[number] {
            Node::Folder(folder) => folder.present.get(name.to_str()?).copied(),
            Node::File(_) => None,
        })
    }
}

/// Returns the last component of `path`.
pub(crate) fn name(path: &Path) -> String {
    path.file_name().and_then(|name| name.to_str()).expect("a plain name").to_owned()
}
