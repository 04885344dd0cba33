//! Chooses the servers that get the rooms of a draining server. Pure.

use std::collections::BTreeSet;

use crate::model::{RoomType, ServerId, ServerRegistration, ServerStatus};

/// A room that needs another server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RoomToMove {
    pub(crate) room_type: RoomType,
    /// Servers that the room must not be offered to.
    pub(crate) excluded: BTreeSet<ServerId>,
    /// Servers that get the room only if no other can take it.
    pub(crate) avoided: BTreeSet<ServerId>,
}

impl RoomToMove {
    pub(crate) fn new(room_type: RoomType) -> Self {
        Self { room_type, excluded: BTreeSet::new(), avoided: BTreeSet::new() }
    }
}

/// Returns a target for each room, `None` if no server can take it. Each room goes to the server with the fewest rooms
/// so far, so that the servers end up with similar numbers of rooms. Busy servers come last.
pub(crate) fn spread(rooms: &[RoomToMove], servers: &[ServerRegistration], own: &ServerId) -> Vec<Option<ServerId>> {
    let others = servers.iter().filter(|server| server.server_id != *own && server.status == ServerStatus::Online);
    let mut room_counts: Vec<(u32, &ServerRegistration)> = others.map(|server| (server.room_count, server)).collect();
    let mut target = |room: &RoomToMove| {
        let able = room_counts.iter_mut().filter(|(count, server)| {
            *count < server.capacity
                && server.room_types.contains_key(&room.room_type)
                && !room.excluded.contains(&server.server_id)
        });
        let (count, server) = able.min_by_key(|&&mut (count, server)| {
            (room.avoided.contains(&server.server_id), server.busy_rank(count), count, &server.server_id)
        })?;
        *count += 1;
        Some(server.server_id.clone())
    };
    rooms.iter().map(&mut target).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Epoch, NewServer, RoomTypeSpec};

    fn room_type(name: &str) -> RoomType {
        RoomType::new(name).expect("a valid type")
    }

    fn server(name: &str, rooms: u32, capacity: u32, types: &[&str]) -> ServerRegistration {
        let spec = RoomTypeSpec { max_players: 1, ..RoomTypeSpec::default() };
        let server = NewServer::new(ServerId::new(name).expect("a valid id"), "", 0);
        ServerRegistration {
            room_count: rooms,
            capacity,
            room_types: types.iter().map(|name| (room_type(name), spec.clone())).collect(),
            ..ServerRegistration::new(&server, Epoch(1), 0)
        }
    }

    fn targets(rooms: &[RoomToMove], servers: &[ServerRegistration]) -> Vec<String> {
        let own = ServerId::new("own").expect("a valid id");
        let name = |target: Option<ServerId>| target.map_or_else(|| "-".to_owned(), |target| target.to_string());
        spread(rooms, servers, &own).into_iter().map(name).collect()
    }

    fn rooms(types: &[&str]) -> Vec<RoomToMove> {
        types.iter().map(|name| RoomToMove::new(room_type(name))).collect()
    }

    #[test]
    fn servers_end_up_with_similar_numbers_of_rooms() {
        let servers = [server("a", 3, 9, &["x"]), server("b", 1, 9, &["x"]), server("own", 0, 9, &["x"])];
        assert_eq!(targets(&rooms(&["x"; 6]), &servers), ["b", "b", "a", "b", "a", "b"]);
    }

    #[test]
    fn targets_respect_capacity_and_room_types() {
        let mut draining = server("d", 0, 9, &["x"]);
        draining.status = ServerStatus::Draining;
        let servers = [server("a", 0, 1, &["x"]), server("b", 0, 9, &["y"]), draining];
        assert_eq!(targets(&rooms(&["x", "x", "y"]), &servers), ["a", "-", "b"]);
    }

    #[test]
    fn excluded_servers_are_not_chosen() {
        let servers = [server("a", 0, 9, &["x"]), server("b", 5, 9, &["x"])];
        let mut rooms = rooms(&["x"]);
        rooms[0].excluded.insert(servers[0].server_id.clone());
        assert_eq!(targets(&rooms, &servers), ["b"]);
    }

    #[test]
    fn avoided_server_is_chosen_once_the_others_are_full() {
        let servers = [server("a", 0, 9, &["x"]), server("b", 7, 9, &["x"])];
        let room = RoomToMove { avoided: [servers[0].server_id.clone()].into(), ..RoomToMove::new(room_type("x")) };
        assert_eq!(targets(&vec![room; 4], &servers), ["b", "b", "a", "a"]);
    }
}
