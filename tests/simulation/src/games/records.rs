//! Reads rooms and their snapshots from the node with the most up-to-date registry.

use std::collections::BTreeMap;

use futures_util::FutureExt;
use roomraft::{
    internals::RaftNode,
    model::{RoomId, RoomQuery, RoomRegistration, RoomState, Seat, SeatState, ServerId},
    registry::Registry,
};
use serde::Deserialize;
use serde_json::Value;

use super::{Game, releases};
use crate::{deployments::FIRST, node::Node, world::World};

#[derive(Debug)]
pub(super) struct Records {
    game: Game,
    /// Log index up to which the registry has been read.
    index: u64,
    rooms: BTreeMap<String, Record>,
}

#[derive(Debug, Default)]
pub(super) struct Record {
    pub(super) owner: Option<usize>,
    asleep_since_ms: Option<u64>,
    /// Whether a disconnected player may still return.
    pub(super) awaits_player: bool,
    /// The release of the server on which the room is live.
    release: Option<u64>,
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
    pub(super) fn new(game: Game) -> Self {
        Self { game, index: 0, rooms: BTreeMap::new() }
    }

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
        for node in nodes.iter().filter_map(|node| node.server()?.raft_node()) {
            if node.registry().read(Registry::last_index) > self.index {
                self.read_from(&node, world);
            }
        }
    }

    fn read_from(&mut self, node: &RaftNode, world: &World) {
        let (registry, mut before) = (node.registry().view(), std::mem::take(&mut self.rooms));
        self.index = registry.last_index();
        let mut releases = BTreeMap::new();
        for server in registry.servers() {
            let release = serde_json::to_value(&server.metadata).ok().and_then(|it| it["release"].as_u64());
            releases.insert(node_of(&server.server_id), release.expect("every server has a release"));
        }
        for room in registry.rooms(&RoomQuery::default()) {
            let name = room.room_id.as_str();
            let mut record = before.remove(name).unwrap_or_default();
            if let Some(release) = record.release.filter(|_| self.game == Game::Releases && room.is_asleep()) {
                world.check(|_, _| releases::check_seats(name, room.max_players, release));
            }
            world.rules(|rules| rules.games.letters.owned(name, room.server_id.as_ref().map(|_| room.epoch.0)));
            record.update(&room, &releases, world.now_ms());
            // The new owner confirms such a seat before its player is back.
            let is_awaited = |seat: &Seat| record.awaits_player || seat.state == SeatState::Away;
            record.awaits_player = registry.seats(&room.room_id).iter().any(is_awaited);
            let stored_by = registry.snapshot_meta(&room.room_id).map(|snapshot| snapshot.index);
            if stored_by != record.stored_by {
                record.stored_by = stored_by;
                record.store(name, state(node, &room.room_id), world);
            }
            self.rooms.insert(name.to_owned(), record);
        }
        for room in before.keys() {
            world.rules(|rules| rules.games.letters.owned(room, None));
        }
        for (room, record) in before.iter().filter(|_| self.game.keeps_rooms()) {
            record.check_deletion(room, world);
        }
        let now_ms = world.now_ms();
        for (node, release) in releases {
            world.rules(|rules| rules.games.expiries.registered(node, release, now_ms));
        }
    }
}

impl Record {
    pub(super) fn is_asleep(&self) -> bool {
        self.asleep_since_ms.is_some()
    }

    fn update(&mut self, room: &RoomRegistration, releases: &BTreeMap<usize, u64>, now_ms: u64) {
        self.owner = room.server_id.as_ref().map(node_of);
        self.release = self.owner.filter(|_| room.state == RoomState::Live).and_then(|it| releases.get(&it).copied());
        self.asleep_since_ms = room.is_asleep().then(|| self.asleep_since_ms.unwrap_or(now_ms));
    }

    /// Checks that a new snapshot has all that the previous one had.
    fn store(&mut self, room: &str, state: Value, world: &World) {
        let [moment, gems, gems_before] =
            [&state["moment"], &state["gems"], &self.state["gems"]].map(|it| it.as_u64().unwrap_or_default());
        world.check(|rules, _| rules.games.outputs.stored(room, moment, &rules.games.moments));
        world.check(|rules, _| rules.games.moments.check(room, "its new field", gems_before, gems));
        if gems > 0 && self.release == Some(FIRST) {
            world.print_once("the first release has saved a field of the second");
        }
        self.state = state;
    }

    fn check_deletion(&self, room: &str, world: &World) {
        // A room that has stored no change holds nothing that was acknowledged.
        if self.state["moment"].as_u64().unwrap_or_default() == 0 {
            return;
        }
        world.print_once(&format!("a {} has expired", room.split(':').next().unwrap_or(room)));
        world.check(|rules, now_ms| {
            rules.games.outputs.deleted(room);
            rules.games.expiries.deleted(room, self.asleep_since_ms, |it| releases::expiry_ms(room, it), now_ms)
        });
    }
}

fn node_of(server: &ServerId) -> usize {
    server.as_str()[1..].parse().expect("the name of a node")
}

fn state(node: &RaftNode, room: &RoomId) -> Value {
    let loaded = node.registry().load_snapshot(room).now_or_never().expect("this thread reads the disk itself");
    let Some((_, bytes)) = loaded.expect("a stored snapshot can be read") else { return Value::Null };
    serde_json::from_slice::<Saved<Saved<Value>>>(&bytes).expect("a snapshot is JSON").state.state
}
