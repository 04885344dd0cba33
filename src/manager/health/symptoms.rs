//! Decides which states of the registry are problems. Pure functions.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    adapter::{StoreStatus, Totals},
    calls::health_finding::HealthFinding,
    health::ProblemKind,
    manager::hosting::orphans::is_reserved,
    model::{RoomId, RoomKind, RoomType, ServerRegistration},
    registry::{BacklogSummary, RoomGroup, RoomSurvey, StoreLevel},
    util::gather::Gather,
};

/// How long a room may wait for an owner. A failover takes far less; after this time, players lose their seats.
const OWNER_WAIT_MAX_MS: u64 = 15_000;
/// How late a sleeping room's timer may be. Servers wake rooms in batches if many timers are due at once.
const TIMER_DELAY_MAX_MS: u64 = 30_000;
/// How long a request to a service may wait for its next attempt. Longer than any pause after an error.
const CALL_DELAY_MAX_MS: u64 = 70_000;

const UNSERVED: &str = "no server runs this room type, so its rooms are kept but cannot be used: deploy a release that \
                        defines the type, or end them with `roomraft dispose`";
const WAITING: &str = "rooms wait for a server: add capacity, or look for the reason in the servers' logs";
const LACKS_MEMORY: &str = "the servers' memory is full, so add servers, or give them more memory";
const OVERLOADED: &str = "this server lacks CPU time, so its rooms answer late and skip ticks: add servers, or give it \
                          more CPU";
const OVERDUE: &str = "sleeping rooms are not woken for their timers: add capacity, and check that a server of the newest \
                       release runs with failover enabled";

/// Finds the problems of one type's rooms. Without `has_failover`, parked rooms are meant to wait for a join.
pub(super) fn of_rooms(survey: &RoomSurvey, servers: &[ServerRegistration], has_failover: bool) -> Vec<HealthFinding> {
    let mut findings = Vec::new();
    let mut add = |kind, group: &RoomGroup, message: &str| {
        if group.count > 0 {
            findings.push(HealthFinding {
                room_type: Some(survey.room_type.defined()),
                count: group.count as u64,
                rooms: group.named.clone(),
                ..HealthFinding::new(kind, message.to_owned())
            });
        }
    };
    add(ProblemKind::FailedRoom, &survey.failed, &failure_message(&survey.failure));
    if !servers.is_empty() && serving(servers, &survey.room_type).next().is_none() {
        for group in survey.groups() {
            add(ProblemKind::UnservedType, group, UNSERVED);
        }
        return findings;
    }
    let waiting = if lacks_memory(servers, &survey.room_type) {
        &format!("rooms wait for a server: {LACKS_MEMORY}")
    } else {
        WAITING
    };
    if survey.orphaned.waited_ms >= OWNER_WAIT_MAX_MS {
        add(ProblemKind::WaitingRoom, &survey.orphaned, waiting);
    }
    // The waiting time restarts when an orphaned room is parked, so it alone would leave a gap.
    let is_full = !serving(servers, &survey.room_type).any(has_place);
    if is_full || (has_failover && survey.parked.waited_ms >= OWNER_WAIT_MAX_MS) {
        add(ProblemKind::WaitingRoom, &survey.parked, waiting);
    }
    if survey.due.waited_ms >= TIMER_DELAY_MAX_MS {
        add(ProblemKind::OverdueTimer, &survey.due, OVERDUE);
    }
    findings
}

/// Finds the failed rooms of a backend that offers no survey.
pub(super) fn of_totals(totals: &Totals) -> Option<HealthFinding> {
    let failed = HealthFinding::new(ProblemKind::FailedRoom, failure_message("`roomraft rooms` has the error"));
    (totals.failed_rooms > 0).then_some(HealthFinding { count: totals.failed_rooms, ..failed })
}

/// Finds the room types for which no online server has a free place.
pub(super) fn of_servers(servers: &[ServerRegistration]) -> Option<HealthFinding> {
    if servers.is_empty() {
        return Some(HealthFinding::new(ProblemKind::NoCapacity, "no server takes players: start one".to_owned()));
    }
    let room_types: BTreeSet<&RoomType> = servers.iter().flat_map(|server| server.room_types.keys()).gather();
    // A single room needs no second place, and private rooms run on the same servers as ordinary ones.
    let is_full = |room_type: &&RoomType| {
        matches!(room_type.kind(), RoomKind::Ordinary | RoomKind::Named) && !serving(servers, room_type).any(has_place)
    };
    let full: Vec<_> = room_types.into_iter().filter(is_full).collect();
    let is_memory = full.iter().any(|room_type| lacks_memory(servers, room_type));
    let remedy = if is_memory { LACKS_MEMORY } else { "add servers, or raise --capacity" };
    let names: Vec<_> = full.iter().map(|full| full.defined().to_string()).collect();
    let message = format!("no server has capacity for a room of type {}: {remedy}", names.join(", "));
    (!full.is_empty()).then(|| HealthFinding::new(ProblemKind::NoCapacity, message))
}

/// Finds the overloaded servers.
pub(super) fn of_loads(servers: &[ServerRegistration]) -> impl Iterator<Item = HealthFinding> {
    servers.iter().filter(|server| server.is_overloaded()).map(|server| HealthFinding {
        servers: vec![server.server_id.clone()],
        ..HealthFinding::new(ProblemKind::OverloadedServer, OVERLOADED.to_owned())
    })
}

/// Whether a server of this type is full only because of its memory.
fn lacks_memory(servers: &[ServerRegistration], room_type: &RoomType) -> bool {
    serving(servers, room_type).any(ServerRegistration::lacks_memory)
}

/// Finds the backlogs that need an operator, also if no server runs their service.
pub(super) fn of_services(backlogs: &BTreeMap<RoomId, BacklogSummary>) -> Option<HealthFinding> {
    let problems: Vec<_> = backlogs.iter().filter_map(|(service, backlog)| backlog_problem(service, backlog)).collect();
    let message = format!("{}: see `roomraft backlog`", problems.join("; "));
    (!problems.is_empty()).then(|| HealthFinding::new(ProblemKind::FailingService, message))
}

fn backlog_problem(service: &RoomId, backlog: &BacklogSummary) -> Option<String> {
    let problem = if backlog.is_full {
        "has a full backlog, and refuses requests until some succeed or are discarded"
    } else if backlog.postponed_ms > CALL_DELAY_MAX_MS {
        "has requests during which servers have repeatedly ended or stalled"
    } else if backlog.overdue_ms > CALL_DELAY_MAX_MS {
        "has overdue requests, because it fails, is too slow, or runs on no server"
    } else {
        (backlog.failed > 0).then_some("has requests that failed for good")?
    };
    Some(format!("service {service} {problem}"))
}

/// Finds a store that is near or above its quota.
pub(super) fn of_store(store: &StoreStatus) -> Option<HealthFinding> {
    let kind = if store.level() == StoreLevel::Full { ProblemKind::FullStore } else { ProblemKind::FillingStore };
    store.quota_warning().map(|message| HealthFinding::new(kind, message))
}

fn failure_message(reason: &str) -> String {
    let reason = if reason.is_empty() { "each server ended while it tried" } else { reason };
    format!(
        "rooms could not be restored, and are kept ({reason}): remove the cause or roll the release back, then run \
         `roomraft retry --all`; or repair their state with `export` and `import --replace`"
    )
}

fn serving<'a>(
    servers: &'a [ServerRegistration],
    room_type: &RoomType,
) -> impl Iterator<Item = &'a ServerRegistration> {
    servers.iter().filter(move |server| server.room_types.contains_key(room_type))
}

fn has_place(server: &ServerRegistration) -> bool {
    server.room_count < server.capacity && !is_reserved(server)
}
