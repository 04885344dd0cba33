//! Decides which nodes of a Redis Cluster get a command.

use redis::{Arg, Cmd, cluster_routing::Slot};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    /// A script, which needs all keys of this slot on one node.
    Script(Slot),
    /// A command with one key in this slot.
    Key(Slot),
    AnyMaster,
    AllMasters,
    AllNodes,
}

impl Route {
    /// Covers only the commands that this backend sends.
    pub(super) fn of(command: &Cmd) -> Self {
        let word = |index| word(command, index);
        match word(0) {
            b"EVAL" | b"EVALSHA" => Self::Script(Slot::for_key(word(3))),
            b"PING" => Self::AnyMaster,
            b"INFO" => Self::AllMasters,
            b"PUBSUB" => Self::AllNodes,
            _ => Self::Key(Slot::for_key(word(1))),
        }
    }
}

pub(super) fn is_get(command: &Cmd) -> bool {
    word(command, 0) == b"GET"
}

fn word(command: &Cmd, index: usize) -> &[u8] {
    match command.args_iter().nth(index) {
        Some(Arg::Simple(word)) => word,
        _ => &[],
    }
}
