//! Reads rooms and their snapshots from the node with the most up-to-date registry.

use std::collections::BTreeMap;

use futures_util::FutureExt;
use roomraft::{
    model::{RoomId, RoomQuery},
    raft::internals::RaftNode,
    registry::Registry,
};
use serde::Deserialize;
use serde_json::Value;

use crate::{node::Node, world::World};

#[derive(Debug, Default)]
pub(super) struct Records {
    /// Log index up to which the registry has been read.
    index: u64,
    rooms: BTreeMap<String, Record>,
}

#[derive(Debug, Default)]
pub(super) struct Record {
    pub(super) owner: Option<usize>,
    pub(super) is_asleep: bool,
    /// The saved state of a `game::Room`, or null.
    pub(super) state: Value,
    /// Index of the command that stored the snapshot.
    stored_by: Option<u64>,
}

/// Deserializes the `state` field of a snapshot. Used twice, because the game's state is nested at `state.state`.
#[derive(Default, Deserialize)]
struct Saved<S> {
    #[serde(default)]
    state: S,
}

impl Records {
    pub(super) fn has(&self, room: &str) -> bool {
        self.rooms.contains_key(room)
    }

    /// Iterates over the rooms that have a snapshot.
    pub(super) fn saved(&self) -> impl Iterator<Item = (&str, &Record)> {
        self.rooms.iter().filter(|(_, record)| !record.state.is_null()).map(|(room, record)| (room.as_str(), record))
    }

    /// Reads registry changes and reports new snapshots to the invariant checkers. Checks every node, because a command
    /// can have visible effects as soon as any one node has applied it.
    pub(super) fn read(&mut self, nodes: &[Node], world: &World) {
        for node in nodes.iter().filter_map(|node| node.server()?.adapter.node()) {
            if node.registry().read(Registry::last_index) > self.index {
                self.read_from(&node, world);
            }
        }
    }

    fn read_from(&mut self, node: &RaftNode, world: &World) {
        let (registry, mut before) = (node.registry().view(), std::mem::take(&mut self.rooms));
        self.index = registry.last_index();
        for room in registry.rooms(&RoomQuery::default()) {
            let name = room.room_id.as_str();
            let mut record = before.remove(name).unwrap_or_default();
            record.owner = room.server_id.as_ref().and_then(|server| server.as_str()[1..].parse().ok());
            record.is_asleep = room.is_asleep();
            let stored_by = registry.snapshot_meta(&room.room_id).map(|snapshot| snapshot.index);
            if stored_by != record.stored_by {
                (record.stored_by, record.state) = (stored_by, state(node, &room.room_id));
                let moment = record.state["moment"].as_u64().unwrap_or_default();
                world.check(|rules, _| rules.games.outputs.stored(name, moment, &rules.games.moments));
            }
            self.rooms.insert(name.to_owned(), record);
        }
    }
}

fn state(node: &RaftNode, room: &RoomId) -> Value {
    let loaded = node.registry().load_snapshot(room).now_or_never().expect("this thread reads the disk itself");
    let Some((_, bytes)) = loaded.expect("a stored snapshot can be read") else { return Value::Null };
    serde_json::from_slice::<Saved<Saved<Value>>>(&bytes).expect("a snapshot is JSON").state.state
}
