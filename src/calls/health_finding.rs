//! One entry in the list of a cluster's problems.

use serde::{Deserialize, Serialize};

use crate::{
    health::ProblemKind,
    model::{RoomId, RoomType, ServerId},
    registry::ROOMS_NAMED_MAX,
};

/// The length of a message from which on it names no further cut link.
const LINKS_BYTES: usize = 300;

/// All problems of one kind and room type. The JSON form is part of `GET /status`, and is sent between servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthFinding {
    /// What is wrong.
    pub kind: ProblemKind,
    /// The room type as the game defined it, for problems that the registry shows.
    pub room_type: Option<RoomType>,
    /// The number of affected rooms, or of affected servers if the problem concerns no room.
    pub count: u64,
    /// The first few affected rooms.
    pub rooms: Vec<RoomId>,
    /// The first few servers that report the problem.
    pub servers: Vec<ServerId>,
    /// The cause and remedy for the first room or server, or the first few cut links.
    pub message: String,
}

impl HealthFinding {
    pub(crate) fn new(kind: ProblemKind, message: String) -> Self {
        Self { kind, room_type: None, count: 1, rooms: Vec::new(), servers: Vec::new(), message }
    }
}

/// Combines findings of the same kind and room type, so that the list does not grow with the size of the cluster.
pub(crate) fn merge(mut findings: Vec<HealthFinding>) -> Vec<HealthFinding> {
    findings.sort_by_key(|finding| (finding.kind, finding.room_type.clone()));
    findings.dedup_by(|next, first| {
        let is_same = next.kind == first.kind && next.room_type == first.room_type;
        if is_same {
            first.count = first.count.saturating_add(next.count);
            add_names(&mut first.rooms, &next.rooms);
            add_names(&mut first.servers, &next.servers);
            // Only several links together show which server is at fault.
            if first.kind == ProblemKind::UnreachableServer && first.message.len() < LINKS_BYTES {
                first.message = format!("{}; {}", first.message, next.message);
            }
        }
        is_same
    });
    findings
}

fn add_names<T: Clone + PartialEq>(names: &mut Vec<T>, more: &[T]) {
    for name in more {
        if names.len() < ROOMS_NAMED_MAX && !names.contains(name) {
            names.push(name.clone());
        }
    }
}
