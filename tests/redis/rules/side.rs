//! Runs steps on one backend, and tracks the ids and epochs that it returns.

use std::{collections::BTreeMap, sync::Arc};

use roomraft::{
    adapter::{AdapterError, AdapterResult, Consistency, DistributedAdapter},
    internals::{CarriedDetails, RoomImport, Sleep, import_room, internal_registry},
    model::{
        Epoch, Metadata, NewRoom, NewServer, OrphanClaim, PlayerId, RoomClaim, RoomEpoch, RoomId, RoomOffer, RoomQuery,
        RoomRegistration, RoomSnapshot, RoomState, RoomType, RoomTypeSpec, RoomUpdate, SeatConfirmation, SeatGrant,
        SeatId, SeatRelease, SeatRequest, SeatTarget, ServerEpoch, ServerId, ServerStatus, ServerUpdate, TokenHash,
    },
};
use serde_json::json;

use super::steps::{MATCH_SEATS, ProbationCall, SEATS, SERVERS, START_MS, Step, TYPES};

/// How long a seat is held, in milliseconds.
const HOLD_MS: u64 = 5000;
/// The bits that mark a seat id as reserved by matchmaking; see `model/match_seat.rs`.
const MATCH_MARK: u128 = 0x7ea3_5ea7 << 96;

/// A call's result as text, with room ids and epochs normalised.
pub type Seen = Result<String, String>;

/// One of the two compared backends, with the room ids and epochs that it has returned so far.
pub struct Side {
    pub handles: Vec<Arc<dyn DistributedAdapter>>,
    /// For each server, the index of its adapter and all its epochs so far.
    servers: Vec<(usize, Vec<Epoch>)>,
    /// The rooms in order of creation, each with all its epochs so far.
    pub rooms: Vec<(RoomId, Vec<Epoch>)>,
}

pub fn server_id(number: usize) -> ServerId {
    ServerId::new(["a", "b", "c"][number]).unwrap()
}

pub fn room_type(number: usize) -> RoomType {
    RoomType::new(["x", "y"][number]).unwrap()
}

fn seat_id(room_type: usize, seat: usize) -> SeatId {
    let mark = if seat >= SEATS - MATCH_SEATS { MATCH_MARK } else { 0 };
    SeatId(mark | (room_type * SEATS + seat + 1) as u128)
}

/// Returns one of several overlapping attribute sets. The sets cover integers, floats and each size class of the index.
fn metadata(number: usize) -> Metadata {
    let map = "desert/\u{e9}";
    let (named, further) = match number {
        0 => (json!({}), 0),
        1 => (json!({ "map": map }), 0),
        2 => (json!({ "level": 3 }), 0),
        3 => (json!({ "map": map, "level": 3.0 }), 0),
        4 => (json!({ "map": map, "big": [1.5, {}] }), 0),
        5 => (json!({ "map": "ice", "level": 3 }), 2),
        6 => (json!({ "map": map, "level": 3 }), 3),
        _ => (json!({ "map": map, "level": 3.0 }), 30),
    };
    let further = (0..further).map(|number| (format!("k{number}"), json!(number)));
    named.as_object().unwrap().clone().into_iter().chain(further).collect()
}

fn specs(mask: u8) -> BTreeMap<RoomType, RoomTypeSpec> {
    let spec = |number: usize| RoomTypeSpec {
        max_players: 2,
        reconnect_grace_ms: if number == 0 { 0 } else { 4000 },
        metadata: [("kind", json!(number))].into_iter().collect(),
    };
    (0..TYPES).filter(|number| mask & (1 << number) != 0).map(|number| (room_type(number), spec(number))).collect()
}

/// Each release has other settings, which rooms take when they change their owner.
fn specs_of_release(mask: u8, release: u64) -> BTreeMap<RoomType, RoomTypeSpec> {
    let mut specs = specs(mask);
    for spec in specs.values_mut() {
        spec.max_players = [2, 1, 3, 1][usize::try_from(release % 4).unwrap()];
        spec.reconnect_grace_ms += release / 2 * 20_000;
    }
    specs
}

fn token(stranger: bool) -> TokenHash {
    TokenHash([if stranger { 9 } else { 7 }; 32])
}

impl Side {
    pub fn new(handles: Vec<Arc<dyn DistributedAdapter>>) -> Self {
        Self { handles, servers: vec![(0, Vec::new()); SERVERS], rooms: Vec::new() }
    }

    fn handle_of(&self, server: usize) -> &Arc<dyn DistributedAdapter> {
        &self.handles[self.servers[server].0]
    }

    pub fn server(&self, number: usize, stale: bool) -> ServerEpoch {
        ServerEpoch { server_id: server_id(number), epoch: pick(&self.servers[number].1, stale) }
    }

    fn room(&self, number: usize, stale: bool) -> RoomEpoch {
        match self.rooms.iter().rev().nth(number) {
            Some((room_id, epochs)) => RoomEpoch { room_id: room_id.clone(), epoch: pick(epochs, stale) },
            None => RoomEpoch { room_id: RoomId::new("nowhere").unwrap(), epoch: Epoch(1) },
        }
    }

    /// Returns the number of a room's type, or `TYPES` if the id belongs to no type. Each number selects a separate set
    /// of seat ids, because a seat id must not be reused with a different join target.
    fn type_of(room_id: &RoomId) -> usize {
        ["x", "y"].iter().position(|kind| room_id.as_str().starts_with(kind)).unwrap_or(TYPES)
    }

    /// Records a room's id and epoch, and returns the room as text with a normalised id and epoch.
    pub fn note(&mut self, room: &RoomRegistration) -> String {
        let number = self.number(&room.room_id);
        let epochs = &mut self.rooms[number].1;
        let is_new = epochs.last() != Some(&room.epoch);
        if is_new {
            assert!(epochs.last() < Some(&room.epoch), "epochs only grow: {epochs:?} {}", room.epoch);
            epochs.push(room.epoch);
        }
        let mut plain = room.clone();
        plain.room_id = RoomId::new(format!("room {number}")).unwrap();
        plain.epoch = Epoch(epochs.len() as u64);
        if let Some(failure) = &mut plain.failure {
            failure.tried.fill(Epoch(0));
        }
        format!("{plain:?}")
    }

    fn number(&mut self, room_id: &RoomId) -> usize {
        let known = self.rooms.iter().position(|(known, _)| known == room_id);
        known.unwrap_or_else(|| {
            self.rooms.push((room_id.clone(), Vec::new()));
            self.rooms.len() - 1
        })
    }

    /// Replaces the room ids in `text` with their numbers.
    pub fn plain(&self, text: &str) -> String {
        let mut numbered: Vec<_> = self.rooms.iter().enumerate().collect();
        numbered.sort_by_key(|(_, (room_id, _))| std::cmp::Reverse(room_id.as_str().len()));
        let plain = |text: String, (number, (room_id, _)): &(usize, &(RoomId, _))| {
            text.replace(room_id.as_str(), &format!("room {number}"))
        };
        numbered.iter().fold(text.to_owned(), plain)
    }

    fn grant(&mut self, grant: &SeatGrant) -> String {
        format!("{:?} created {} in {}", grant.seat, grant.created, self.note(&grant.room))
    }

    fn describe<T>(&mut self, outcome: AdapterResult<T>, show: impl FnOnce(&mut Self, T) -> String) -> Seen {
        match outcome {
            Ok(value) => Ok(show(self, value)),
            Err(AdapterError::Fenced { present }) => Err(format!("fenced, nobody owns it: {}", present == Epoch(0))),
            Err(error) => Err(self.plain(&format!("{error:?}"))),
        }
    }

    pub async fn run(&mut self, step: &Step) -> Seen {
        match step {
            Step::Register { .. } | Step::Unregister { .. } | Step::UpdateServer { .. } | Step::Heartbeat { .. } => {
                self.run_on_server(step).await
            }
            Step::Join { .. } | Step::Confirm { .. } | Step::Release { .. } => self.run_on_seat(step).await,
            Step::Claim { .. } | Step::Offer { .. } | Step::ClaimOrphans { .. } => self.run_on_owner(step).await,
            Step::Sleep { .. } | Step::DeclareSleep { .. } | Step::ClaimDue { .. } => self.run_on_sleep(step).await,
            Step::Import { .. } => self.import(step).await,
            Step::Probation { room, stale, call } => self.run_on_probation(&self.room(*room, *stale), *call).await,
            Step::Wait { .. } | Step::SpoilIndex { .. } => Ok(String::new()),
            _ => self.run_on_room(step).await,
        }
    }

    async fn run_on_probation(&mut self, room: &RoomEpoch, call: ProbationCall) -> Seen {
        let registry = internal_registry(self.handles[0].as_ref()).unwrap();
        let outcome = match call {
            ProbationCall::Report(evidence) => registry.report_run(room, evidence).await,
            ProbationCall::Carry(has_own_grace, verdict_pause_ms) => {
                registry.carry_details(room, CarriedDetails { has_own_grace, verdict_pause_ms }).await
            }
            ProbationCall::End => registry.end_probation(room).await,
            ProbationCall::Park => registry.park_crashing_room(room, "it crashes", 60_000).await,
            ProbationCall::Dispose => registry.dispose_ownerless(room, "an operator").await,
        };
        self.describe(outcome, |_, ()| "done".to_owned())
    }

    /// Returns a room's backoff and probation as text, without epochs.
    pub async fn probation(&self, room: &RoomRegistration) -> String {
        let registry = internal_registry(self.handles[1].as_ref()).unwrap();
        let (_, details) = registry.claim_details(&room.room_epoch()).await.unwrap().unwrap();
        let probation = details.probation.map(|probation| {
            let runs: Vec<_> = probation.runs.iter().map(|(epoch, seen)| (*epoch > probation.judged, *seen)).collect();
            (probation.lost_at, probation.pause_ms, probation.release, runs)
        });
        format!("{:?}, {probation:?}", details.backoff)
    }

    async fn run_on_server(&mut self, step: &Step) -> Seen {
        match *step {
            Step::Register { server, handle, capacity, types, release } => {
                let room_types = specs_of_release(types, release);
                let release = (release > 0).then(|| ("release".to_owned(), json!(release)));
                let new = NewServer {
                    capacity,
                    metadata: metadata(4).entries().clone().into_iter().chain(release).collect(),
                    room_types,
                    ..NewServer::new(server_id(server), "game.example".to_owned(), 3000)
                };
                let outcome = self.handles[handle].register_server(new).await;
                if let Ok(epoch) = outcome {
                    let known = &mut self.servers[server];
                    assert!(known.1.last() < Some(&epoch), "epochs only grow");
                    known.0 = handle;
                    known.1.push(epoch);
                }
                self.describe(outcome, |_, _| "registered".to_owned())
            }
            Step::Unregister { server, stale } => {
                let outcome = self.handle_of(server).unregister_server(&self.server(server, stale)).await;
                self.describe(outcome, |_, ()| "done".to_owned())
            }
            Step::UpdateServer { server, stale, draining, capacity, types } => {
                let status = |draining| if draining { ServerStatus::Draining } else { ServerStatus::Online };
                let room_types = types.map(specs);
                let update = ServerUpdate { status: draining.map(status), capacity, metadata: None, room_types };
                let outcome = self.handle_of(server).update_server(&self.server(server, stale), update).await;
                self.describe(outcome, |_, ()| "done".to_owned())
            }
            Step::Heartbeat { server, stale } => {
                let outcome = self.handle_of(server).heartbeat(&self.server(server, stale)).await;
                self.describe(outcome, |_, _| "done".to_owned())
            }
            _ => unreachable!("another kind of step"),
        }
    }

    async fn run_on_room(&mut self, step: &Step) -> Seen {
        let handle = Arc::clone(&self.handles[0]);
        match *step {
            Step::MakeRoom { server, stale, room_type: kind, max, grace, live, attributes, name } => {
                let name = name.map(|name| RoomId::new(format!("{} chosen {name}", room_type(kind))).unwrap());
                let room = NewRoom {
                    room_id: name,
                    state: if live { RoomState::Live } else { RoomState::Creating },
                    options: r#"{"rounds":3}"#.to_owned(),
                    ..NewRoom::new(
                        room_type(kind),
                        RoomTypeSpec {
                            max_players: max,
                            reconnect_grace_ms: if grace { 4000 } else { 0 },
                            metadata: metadata(attributes),
                        },
                    )
                };
                let (handle, server) = (self.handle_of(server), self.server(server, stale));
                let outcome = if max == 2 {
                    internal_registry(&**handle).unwrap().register_unused_room(&server, room).await
                } else {
                    handle.register_room(&server, room).await
                };
                self.describe(outcome, |side, room| side.note(&room))
            }
            Step::RemoveRoom { room, stale } => {
                let outcome = handle.unregister_room(&self.room(room, stale), "over").await;
                self.describe(outcome, |_, ()| "done".to_owned())
            }
            Step::UpdateRoom { room, stale, locked, attributes, max, state } => {
                let update = RoomUpdate {
                    is_locked: locked,
                    metadata: attributes.map(metadata),
                    max_players: max,
                    state: state.map(|live| if live { RoomState::Live } else { RoomState::Parked }),
                };
                let outcome = handle.update_room(&self.room(room, stale), update).await;
                self.describe(outcome, |_, ()| "done".to_owned())
            }
            Step::Save { room, stale, version } => {
                let room = self.room(room, stale);
                let outcome = handle.save_snapshot(room.epoch, &snapshot(&room.room_id, version)).await;
                self.describe(outcome, |_, ()| "saved".to_owned())
            }
            Step::Fail { room, stale, is_final } => {
                let (room, reason) = (self.room(room, stale), "missing field \"best\"");
                let parking =
                    if is_final { handle.give_up_room(&room, reason) } else { handle.park_failed_room(&room, reason) };
                self.describe(parking.await, |_, ()| "failed".to_owned())
            }
            Step::SetUsed { room, stale } => {
                let outcome = internal_registry(&*handle).unwrap().set_room_used(&self.room(room, stale)).await;
                self.describe(outcome, |_, ()| "done".to_owned())
            }
            Step::Retry { room } => {
                let outcome = handle.retry_room(&self.room(room, false).room_id).await;
                self.describe(outcome, |_, ()| "done".to_owned())
            }
            Step::Forget { room, stale } => {
                let outcome = handle.delete_snapshot(&self.room(room, stale)).await;
                self.describe(outcome, |_, ()| "done".to_owned())
            }
            _ => unreachable!("another kind of step"),
        }
    }

    async fn import(&mut self, step: &Step) -> Seen {
        let Step::Import { server, room, version, attributes, may_replace } = *step else {
            unreachable!("another kind of step")
        };
        let known = room.map(|room| self.room(room, false).room_id).filter(|id| Self::type_of(id) < TYPES);
        let room_id = known.unwrap_or_else(|| RoomId::new("x chosen 0").unwrap());
        let import = RoomImport {
            server: self.server(server, false),
            room_id: room_id.clone(),
            room_type: room_type(Self::type_of(&room_id)),
            spec: RoomTypeSpec { max_players: 2, reconnect_grace_ms: 0, metadata: metadata(attributes) },
            is_locked: version.is_multiple_of(4),
            may_replace,
        };
        let handle = Arc::clone(self.handle_of(server));
        let outcome = import_room(&*handle, import, &snapshot(&room_id, version)).await;
        let record = handle.room(&room_id, Consistency::Linearizable).await.unwrap();
        self.describe(outcome, |side, ()| side.note(&record.unwrap()))
    }

    async fn run_on_seat(&mut self, step: &Step) -> Seen {
        match step {
            Step::Join {
                server,
                stale,
                room_type: kind,
                room,
                seat,
                stranger,
                address_hash,
                attributes,
                candidates,
                near,
            } => {
                let room = room.map(|room| self.room(room, false).room_id);
                let kind = room.as_ref().map_or(*kind, Self::type_of);
                let target = match room {
                    Some(room_id) => SeatTarget::Room(room_id),
                    None if *near => SeatTarget::Nearest {
                        room_type: room_type(kind),
                        metadata: metadata(*attributes),
                        tiers: candidates.iter().map(|number| vec![server_id(*number)]).collect(),
                        options: "{}".to_owned(),
                    },
                    None => SeatTarget::Type {
                        room_type: room_type(kind),
                        metadata: metadata(*attributes),
                        candidates: candidates.iter().map(|number| server_id(*number)).collect(),
                        options: "{}".to_owned(),
                    },
                };
                let request = SeatRequest {
                    seat_id: seat_id(kind, *seat),
                    player_id: PlayerId::new(if *stranger { "stranger" } else { "a|b" }).unwrap(),
                    target,
                    caller: self.server(*server, *stale),
                    token: token(false),
                    hold_ms: HOLD_MS,
                    address_hash: *address_hash * (u64::MAX / 3),
                };
                let outcome = self.handle_of(*server).reserve_seat(request).await;
                self.describe(outcome, |side, grant| side.grant(&grant))
            }
            Step::Confirm { room, stale, seat, stranger, replaces } => {
                let room = self.room(*room, *stale);
                let seat_id = seat_id(Self::type_of(&room.room_id), *seat);
                let confirmation = SeatConfirmation { room, seat_id, token: token(*stranger) };
                let outcome = if *replaces {
                    internal_registry(&*self.handles[1]).unwrap().replace_token(confirmation).await
                } else {
                    self.handles[1].confirm_seat(confirmation).await
                };
                self.describe(outcome, |side, grant| side.grant(&grant))
            }
            Step::Release { server, stale, room, seats, away_ms } => {
                let room_id = self.room(*room, false).room_id;
                let release = |seat: &usize| SeatRelease {
                    room_id: room_id.clone(),
                    seat_id: seat_id(Self::type_of(&room_id), *seat),
                    away_ms: *away_ms,
                };
                let releases = seats.iter().map(release).collect();
                let outcome = self.handle_of(*server).release_seats(&self.server(*server, *stale), releases).await;
                self.describe(outcome, |_, ()| "done".to_owned())
            }
            _ => unreachable!("another kind of step"),
        }
    }

    async fn run_on_sleep(&mut self, step: &Step) -> Seen {
        let handle = Arc::clone(&self.handles[0]);
        match *step {
            Step::Sleep { room, is_outdated, wakes_at_ms } => {
                let room = self.room(room, false);
                let record = handle.room(&room.room_id, Consistency::Linearizable).await.unwrap();
                let version = record.and_then(|record| record.snapshot_version).unwrap_or(0) + 1;
                let sleep = Sleep::new(wakes_at_ms.map(|ms| START_MS + ms), None);
                let outcome = async {
                    handle.save_snapshot(room.epoch, &snapshot(&room.room_id, version)).await?;
                    internal_registry(&*handle)
                        .unwrap()
                        .put_to_sleep(&room, version - u64::from(is_outdated), sleep)
                        .await
                };
                let outcome = outcome.await;
                self.describe(outcome, |_, ()| "asleep".to_owned())
            }
            Step::DeclareSleep { server, rule } => {
                // Only an adapter that has declared a rule deletes rooms, and this one reads the state.
                let registry = internal_registry(&*self.handles[1]).unwrap();
                let outcome = registry.declare_sleep(&self.server(server, false), &room_type(0), rule).await;
                self.describe(outcome, |_, ()| "declared".to_owned())
            }
            Step::ClaimDue { server, types } => {
                let rooms = handle.rooms(&RoomQuery::default(), Consistency::Linearizable).await.unwrap();
                let has_timer = |room: &&RoomRegistration| room.is_asleep() && !room.options.starts_with("$asleep 0");
                // Skip the step if several rooms have timers: the memory backend picks among them at random.
                if rooms.iter().filter(has_timer).count() > 1 {
                    return Ok(String::new());
                }
                self.run_on_owner(&Step::ClaimOrphans { server, stale: false, types, limit: 5 }).await?;
                let room_types = specs(types).into_keys().collect();
                let claim = OrphanClaim { claimant: self.server(server, false), room_types, limit: 5 };
                let outcome = internal_registry(&**self.handle_of(server)).unwrap().claim_due_rooms(&claim).await;
                self.describe(outcome, |side, rooms| rooms.iter().map(|room| side.note(room)).collect())
            }
            _ => unreachable!("another kind of step"),
        }
    }

    async fn run_on_owner(&mut self, step: &Step) -> Seen {
        match *step {
            Step::Claim { server, stale, room, old } => {
                let claim = RoomClaim { claimant: self.server(server, stale), room: self.room(room, old) };
                let outcome = self.handle_of(server).claim_room(claim).await;
                self.describe(outcome, |side, room| side.note(&room))
            }
            Step::Offer { room, stale, target, version } => {
                let offer =
                    RoomOffer { room: self.room(room, stale), target: server_id(target), version, ttl_ms: 20_000 };
                let outcome = self.handles[0].offer_room(offer).await;
                self.describe(outcome, |_, ()| "done".to_owned())
            }
            Step::ClaimOrphans { server, stale, types, limit } => {
                let room_types = specs(types).into_keys().collect();
                let claim = OrphanClaim { claimant: self.server(server, stale), room_types, limit };
                let outcome = self.handle_of(server).claim_orphans(claim).await;
                self.describe(outcome, |side, rooms| {
                    rooms.iter().map(|room| side.note(room)).collect::<Vec<_>>().join("\n")
                })
            }
            _ => unreachable!("another kind of step"),
        }
    }
}

pub fn snapshot(room_id: &RoomId, version: u64) -> RoomSnapshot {
    RoomSnapshot {
        room_id: room_id.clone(),
        room_type: room_type(0),
        state: json!({ "version": version }),
        players: Vec::new(),
        was_joined: false,
        version,
        timestamp: 0,
    }
}

/// Returns the newest epoch, or the previous one if `stale` is set.
fn pick(epochs: &[Epoch], stale: bool) -> Epoch {
    epochs.iter().rev().nth(usize::from(stale)).or(epochs.last()).copied().unwrap_or(Epoch(1))
}
