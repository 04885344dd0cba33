//! Defines the room types of `--room`, and the queues.

use std::{collections::BTreeMap, time::Duration};

use super::{
    config::{ConfigError, RoomSpec, SyncSpec},
    fault::NodeFault,
    sync::{RulesByType, SyncRoom},
};
use crate::{
    game::{Room, built_in},
    matchmaking::{Queue, SEATS_MAX, SkillMatcher},
    model::RoomType,
    registry::limits::ROOM_TYPES_MAX,
    room::{InvalidRoomType, RelayRoom, RoomConfig, SaveConfig},
    server::Server,
};

type Specs = BTreeMap<RoomType, RoomSpec>;

/// Defines the built-in types with their queues, and the game's own `queues`.
pub(super) fn define(server: &Server, specs: &Specs, mut queues: Vec<(String, Queue)>) -> Result<(), NodeFault> {
    let syncs = || specs.iter().filter_map(|(room_type, spec)| Some((room_type, spec.sync.as_ref()?)));
    server.manager().share(syncs().map(|(room_type, sync)| (room_type.clone(), sync.rules)).collect::<RulesByType>());
    for (room_type, spec) in specs {
        server.manager().set_clients_may_create(room_type.clone(), spec.clients_may_create);
        define_type(server, room_type.as_str(), spec).map_err(|error| ConfigError::new(&format!("--room: {error}")))?;
    }
    server.manager().let_creators_choose_seats(syncs().map(|(room_type, _)| room_type.clone()).collect());
    let sync_queues: Vec<_> = syncs().filter_map(|(room_type, sync)| sync_queue(room_type.as_str(), sync)).collect();
    // A server can register `ROOM_TYPES_MAX` type names. Each room type uses two, and each queue one more.
    if queues.is_empty() && 2 * specs.len() + sync_queues.len() < ROOM_TYPES_MAX {
        queues.extend(relay_queue(specs));
    }
    let define = |(name, queue): (String, Queue)| server.queue(&name, queue);
    queues.into_iter().chain(sync_queues).try_for_each(define).map_err(|error| NodeFault::Other(error.to_string()))
}

fn define_type(server: &Server, name: &str, spec: &RoomSpec) -> Result<(), InvalidRoomType> {
    let RoomSpec { max_players, tick_rate, auto_dispose, reconnect_grace, saving, .. } = *spec;
    let config = RoomConfig { max_players, tick_rate, auto_dispose, reconnect_grace, ..RoomConfig::default() };
    match &spec.sync {
        None => server.define(name, config, move || RelayRoom::new(saving)),
        Some(sync) if tick_rate == 0 => define_sync::<SyncRoom<false>>(server, name, config, saving, sync),
        Some(sync) => define_sync::<SyncRoom<true>>(server, name, config.patch_rate(tick_rate), saving, sync),
    }
}

fn define_sync<R: Room>(
    server: &Server,
    name: &str,
    config: RoomConfig,
    saving: SaveConfig,
    sync: &SyncSpec,
) -> Result<(), InvalidRoomType> {
    let (manager, config, room) = (server.manager(), config.spectators(sync.spectators), move || built_in::<R>(saving));
    if sync.is_named { manager.define_named(name, config, room) } else { manager.define(name, config, room) }
}

fn sync_queue(name: &str, sync: &SyncSpec) -> Option<(String, Queue)> {
    let (size, teams) = (sync.match_size.as_ref()?, sync.teams.unwrap_or(1) as usize);
    let team_size = *size.start() as usize / teams..=*size.end() as usize / teams;
    Some((name.to_owned(), Queue::new(name).teams(teams, team_size).team_difference_max(1)))
}

/// The queue `relay`, if a type of that kind has this name.
fn relay_queue(specs: &Specs) -> Option<(String, Queue)> {
    let (_, spec) = specs.iter().find(|(room_type, _)| room_type.as_str() == "relay")?;
    (spec.max_players > 1 && spec.sync.is_none()).then(|| {
        let matcher = SkillMatcher::new().fill_wait(Duration::from_secs(1));
        ("relay".to_owned(), Queue::new("relay").players(2..=SEATS_MAX.min(spec.max_players as usize)).matcher(matcher))
    })
}
