//! Generates random commands. There are few ids, so that commands often hit the same records.

use proptest::prelude::*;
use roomraft::{
    internals::{
        CallChange, CallContent, CallPlaces, CallUpdate, CarriedDetails, Evidence, InternalOperation, KeyEntry,
        RoomImport, ServiceCall, SleepRule, StoreQuota, StoredCall,
    },
    model::{
        Epoch, LockToken, Metadata, NewRoom, NewServer, NodeId, OrphanClaim, PlayerId, RoomClaim, RoomEpoch, RoomId,
        RoomOffer, RoomQuery, RoomState, RoomType, RoomTypeSpec, RoomUpdate, SeatConfirmation, SeatId, SeatRelease,
        SeatRequest, SeatTarget, ServerEpoch, ServerId, ServerStatus, ServerUpdate, TokenHash,
    },
    registry::{Command, CommandId, Format, Operation, ProposerId, Registry},
};

use crate::sleep::{to_sleep, to_sleep_with_timer};

/// The kind of a step that imports a room.
const IMPORT: u8 = 100;
/// The kind of a step that declares a server's sleep rule.
const DECLARE_SLEEP: u8 = 101;
/// The kind of a step that sets the store's quota.
const SET_QUOTA: u8 = 102;
/// The kind of a step that changes the services' backlog.
const BACKLOG: u8 = 103;
/// The kind of a step that stores an idempotency key.
const STORE_KEY: u8 = 104;
/// The kind of a step that changes a room's private record.
const DETAILS: u8 = 110;

/// A template for a command. Its ids and epochs are looked up in the registry when it runs.
#[derive(Debug, Clone)]
pub struct Step {
    /// Time since the command before.
    pub elapsed_ms: u64,
    id: Option<PickedId>,
    /// Selects the operation.
    kind: u8,
    /// Random values that select the server, room, seat, lock and amounts.
    picks: [u8; 6],
    /// Whether the command uses an outdated epoch.
    stale: bool,
}

/// The steps of one run, and the format whose rules apply.
#[derive(Debug, Clone)]
pub struct Sequence {
    pub format: Format,
    pub steps: Vec<Step>,
}

/// Generates a sequence of fewer than `count` steps. 40 % of the sequences use the newest data format.
pub fn steps(count: usize) -> impl Strategy<Value = Sequence> {
    let format = prop_oneof![2 => Just(Format::NEWEST), 3 => (1..Format::NEWEST.number()).prop_map(Format::up_to)];
    (format, prop::collection::vec(step(), 1..count)).prop_map(|(format, steps)| Sequence { format, steps })
}

fn step() -> impl Strategy<Value = Step> {
    let elapsed = prop_oneof![
        20 => Just(0_u64),
        10 => 1..800_u64,
        2 => Just(16_000),
        1 => Just(31_000),
        1 => Just(3_600_001),
    ];
    let id = (0..2_u64, prop::bool::weighted(0.03), prop_oneof![9 => Just(0), 1 => 0..4_u64], 0..4_u64);
    let id = id.prop_map(|(node, restarted, back, unsettled)| PickedId {
        proposer: ProposerId { node, incarnation: 1 + u64::from(restarted) },
        back,
        unsettled,
    });
    // Generate registrations and joins often, but remove servers and rooms rarely.
    let kind = prop_oneof![
        20 => 5..17_u8,
        20 => Just(7_u8),
        6 => Just(1_u8),
        6 => Just(5_u8),
        6 => Just(13_u8),
        8 => Just(17_u8),
        6 => Just(10_u8),
        4 => 0..19_u8,
        4 => Just(IMPORT),
        8 => Just(DETAILS),
        10 => Just(DECLARE_SLEEP),
        2 => Just(SET_QUOTA),
        8 => Just(BACKLOG),
        3 => Just(STORE_KEY),
    ];
    (elapsed, prop::option::weighted(0.6, id), kind, any::<[u8; 6]>(), prop::bool::weighted(0.05))
        .prop_map(|(elapsed_ms, id, kind, picks, stale)| Step { elapsed_ms, id, kind, picks, stale })
}

/// A template for a command id: the proposer, and how far the serial number lags behind the newest one.
#[derive(Debug, Clone, Copy)]
struct PickedId {
    proposer: ProposerId,
    back: u64,
    unsettled: u64,
}

impl PickedId {
    fn id(self, registry: &Registry) -> CommandId {
        let serial = registry.last_index().saturating_sub(self.back);
        CommandId { proposer: self.proposer, serial, settled_below: serial.saturating_sub(self.unsettled) }
    }
}

/// The registrations that start every sequence.
pub fn three_servers() -> [Operation; 3] {
    [0, 1, 2].map(|pick| Operation::RegisterServer(new_server(pick, 5, 0)))
}

pub fn store_key(number: u8, is_final: bool, bytes: usize) -> InternalOperation {
    InternalOperation::StoreKey(format!("key-{number}").into(), KeyEntry { is_final, text: "x".repeat(bytes).into() })
}

pub fn service_call(number: u8) -> StoredCall {
    let (service, sender) = ("results".parse().unwrap(), "arena-1".parse().unwrap());
    let content = CallContent::Request("won".to_owned(), "7".into());
    StoredCall::new(ServiceCall { id: number.to_string().into(), service, sender, created_ms: 9, content }, None)
}

pub fn room_type(pick: u8) -> RoomType {
    RoomType::new(["arena", "lobby"][usize::from(pick % 2)]).unwrap()
}

impl Step {
    pub fn command(&self, registry: &Registry, time_ms: u64) -> Command {
        let id = self.id.map(|id| id.id(registry));
        let operation = match self.kind {
            DETAILS => Operation::Internal(self.details(registry)),
            STORE_KEY => Operation::Internal(store_key(self.picks[0] % 3, self.picks[1] > 127, self.picks[2].into())),
            BACKLOG => Operation::Internal(self.backlog()),
            IMPORT => Operation::Internal(self.import(registry)),
            DECLARE_SLEEP => Operation::Internal(self.declare_sleep(registry)),
            SET_QUOTA => {
                let quota = StoreQuota { bytes: 50 * u64::from(self.picks[0]), is_stated: false };
                Operation::Internal(InternalOperation::SetQuota(Some(quota)))
            }
            _ => self.operation(registry),
        };
        Command { time_ms, id, operation }
    }

    fn backlog(&self) -> InternalOperation {
        let [kind, number, amount, ..] = self.picks;
        let stored = service_call(number % 3);
        let service = stored.call.service.clone();
        let change = match kind % 8 {
            0 | 1 => return InternalOperation::AddCalls(vec![stored]),
            2 => return InternalOperation::ClaimCalls(service, u32::from(amount % 3)),
            3 => {
                let [all, oldest, retries, early] =
                    [amount % 3, amount / 3 % 2, amount / 6 % 3, amount / 18 % 2].map(u32::from);
                return InternalOperation::ClaimCallsFor(service, CallPlaces { all, oldest, retries, early });
            }
            4 => return InternalOperation::ReportRoomEnds((amount > 30).then_some(service)),
            5 => CallChange::Remove,
            6 => CallChange::Fail("invalid".to_owned()),
            _ if amount > 128 => CallChange::Renew(700),
            _ => CallChange::Postpone(500, "down".to_owned()),
        };
        InternalOperation::UpdateCalls(
            service,
            vec![CallUpdate { attempts: u32::from(amount % 2), ..stored.update(change) }],
        )
    }

    fn sleep(&self, registry: &Registry) -> Operation {
        let [room, _, ttl, timer, lead, _] = self.picks;
        let room = self.room(registry, room);
        let (version, ttl_ms) = (kept_version(registry, &room.room_id), u64::from(ttl % 2) * 20_000);
        let wall_ms = registry.now_ms() + u64::from(lead) * 1000;
        let update = match timer % 3 {
            0 => to_sleep(version, ttl_ms),
            1 => to_sleep_with_timer(version, ttl_ms, wall_ms, 100),
            _ => to_sleep_with_timer(version, ttl_ms, wall_ms, 60_000),
        };
        Operation::UpdateRoom { room, update }
    }

    fn declare_sleep(&self, registry: &Registry) -> InternalOperation {
        let [server, of_type, rule, ..] = self.picks;
        let rule = match rule % 8 {
            0 => SleepRule::Keep,
            1 => SleepRule::StayAwake,
            2 | 3 => SleepRule::ExpireAfter(20_000),
            _ => SleepRule::ExpireAfter(500),
        };
        InternalOperation::DeclareSleep(self.server(registry, server), room_type(of_type), rule)
    }

    fn details(&self, registry: &Registry) -> InternalOperation {
        let [kind, server, pick, settings, named, _] = self.picks;
        let room = self.room(registry, pick);
        match kind % 10 {
            0..3 => InternalOperation::RegisterUnusedRoom(
                self.server(registry, server),
                Box::new(new_room(pick, settings, named)),
            ),
            3 | 4 => InternalOperation::SetRoomUsed(room),
            5 => InternalOperation::ReportRun(room, Evidence::Running),
            6 => InternalOperation::EndProbation(room),
            7 => InternalOperation::ParkCrashingRoom { room, reason: "a crash".to_owned(), pause_ms: 500 },
            8 => InternalOperation::DisposeOwnerless(room, "an operator".to_owned()),
            _ => {
                InternalOperation::CarryDetails(room, CarriedDetails { has_own_grace: true, verdict_pause_ms: Some(0) })
            }
        }
    }

    fn import(&self, registry: &Registry) -> InternalOperation {
        let [server, room, settings, named, version, flags] = self.picks;
        let NewRoom { room_id, room_type, spec, .. } = new_room(room, settings, named);
        let room_id = room_id.unwrap_or_else(|| self.room(registry, room).room_id);
        let version = kept_version(registry, &room_id) + u64::from(version % 4);
        let (server, is_locked, may_replace) = (self.server(registry, server), flags.is_multiple_of(3), flags > 30);
        let import = RoomImport { server, room_id, room_type, spec, is_locked, may_replace };
        InternalOperation::ImportRoom { import, version, bytes: vec![flags; 3].into() }
    }

    #[expect(clippy::many_single_char_names, reason = "picks have no meaning until they are used")]
    fn operation(&self, registry: &Registry) -> Operation {
        let [a, b, c, d, e, f] = self.picks;
        match self.kind {
            0 if registry.format() >= Format::Second && a.is_multiple_of(2) => {
                Operation::RetryRoom(self.room(registry, b).room_id)
            }
            0 => Operation::Tick,
            1 => Operation::RegisterServer(new_server(a, b, c)),
            2 => Operation::UnregisterServer(self.server(registry, a)),
            3 => Operation::UpdateServer { server: self.server(registry, a), update: server_update(b, c) },
            4 => Operation::ExpireServer { server: self.server(registry, a), reason: "lease".to_owned() },
            5 => Operation::RegisterRoom { server: self.server(registry, a), room: new_room(b, c, d) },
            6 if registry.format() >= Format::Fifth && b.is_multiple_of(8) => {
                Operation::GiveUpRoom { room: self.room(registry, a), reason: "panics".to_owned() }
            }
            6 if registry.format() >= Format::Second && b.is_multiple_of(4) => {
                Operation::ParkFailedRoom { room: self.room(registry, a), reason: "broken".to_owned() }
            }
            6 | 13 if registry.format() >= Format::Seventh && f.is_multiple_of(2) => self.sleep(registry),
            6 => Operation::UpdateRoom { room: self.room(registry, a), update: room_update(b, c, d) },
            7 => Operation::ReserveSeat(SeatRequest {
                seat_id: SeatId(u128::from(a % 48)),
                player_id: PlayerId::new(format!("p{}", a % 48)).unwrap(),
                target: self.target(registry, b, c),
                caller: self.server(registry, d),
                token: TokenHash([e % 2; 32]),
                hold_ms: 15_000,
                address_hash: u64::from(f % 3),
            }),
            8 => Operation::ConfirmSeat(SeatConfirmation {
                room: self.room(registry, a),
                seat_id: nth_seat(registry, &self.room(registry, a).room_id, b),
                token: TokenHash([c % 2; 32]),
            }),
            9 => Operation::ReleaseSeats {
                server: self.server(registry, a),
                releases: [b, c].map(|pick| release(registry, pick, d, e)).to_vec(),
            },
            10 => Operation::ClaimRoom(RoomClaim { claimant: self.server(registry, a), room: self.room(registry, b) }),
            11 | 12 => Operation::ClaimOrphans(OrphanClaim {
                claimant: self.server(registry, a),
                room_types: (0..=b % 2).map(room_type).collect(),
                limit: u32::from(c % 6),
            }),
            13 => Operation::SaveSnapshot {
                room: self.room(registry, a),
                version: kept_version(registry, &self.room(registry, a).room_id) + u64::from(b % 3),
                bytes: vec![b; 3].into(),
                ttl_ms: u64::from(c % 2) * 20_000,
            },
            14 => Operation::DeleteSnapshot(self.room(registry, a)),
            15 => Operation::AcquireLock { key: lock(a), ttl_ms: u64::from(b % 4) * 9000 },
            16 if b.is_multiple_of(2) => Operation::ReleaseLock { key: lock(a), token: token(registry, a, self.stale) },
            16 => Operation::ExtendLock { key: lock(a), token: token(registry, a, self.stale), ttl_ms: 900 },
            17 => Operation::OfferRoom(RoomOffer {
                room: self.room(registry, a),
                target: server_id(b),
                version: kept_version(registry, &self.room(registry, a).room_id),
                ttl_ms: u64::from(c % 3) * 10_000,
            }),
            _ => Operation::UnregisterRoom { room: self.room(registry, a), reason: "over".to_owned() },
        }
    }

    fn server(&self, registry: &Registry, pick: u8) -> ServerEpoch {
        let server_id = server_id(pick);
        let epoch = registry.server(&server_id).map_or(Epoch(0), |server| server.epoch);
        ServerEpoch { server_id, epoch: self.perhaps_stale(epoch) }
    }

    fn room(&self, registry: &Registry, pick: u8) -> RoomEpoch {
        match nth_room(registry, pick) {
            Some(room) => RoomEpoch { epoch: self.perhaps_stale(room.epoch), ..room },
            None => RoomEpoch { room_id: RoomId::new("nowhere").unwrap(), epoch: Epoch(0) },
        }
    }

    fn perhaps_stale(&self, epoch: Epoch) -> Epoch {
        Epoch(epoch.0.saturating_sub(u64::from(self.stale)))
    }

    fn target(&self, registry: &Registry, kind: u8, pick: u8) -> SeatTarget {
        if kind.is_multiple_of(3) {
            return SeatTarget::Room(self.room(registry, pick).room_id);
        }
        SeatTarget::Type {
            room_type: room_type(pick),
            metadata: metadata(kind / 3),
            candidates: (0..kind % 4).map(|turn| server_id(pick.wrapping_add(turn))).collect(),
            options: String::new(),
        }
    }
}

fn nth_room(registry: &Registry, pick: u8) -> Option<RoomEpoch> {
    let rooms = registry.rooms(&RoomQuery::default());
    rooms.get(usize::from(pick) % rooms.len().max(1)).map(roomraft::model::RoomRegistration::room_epoch)
}

fn server_id(pick: u8) -> ServerId {
    ServerId::new(format!("s{}", pick % 3)).unwrap()
}

fn lock(pick: u8) -> String {
    format!("lock{}", pick % 2)
}

fn token(registry: &Registry, pick: u8, stale: bool) -> LockToken {
    let token = registry.lock(&lock(pick)).map_or(0, |lock| lock.token.0);
    LockToken(token.saturating_sub(u64::from(stale)))
}

fn metadata(pick: u8) -> Metadata {
    (0..u32::from(pick % 3)).map(|number| (format!("k{number}"), number)).collect()
}

fn new_server(pick: u8, capacity: u8, node: u8) -> NewServer {
    let spec = |pick: u8| RoomTypeSpec {
        max_players: 1 + u32::from(pick % 3),
        reconnect_grace_ms: u64::from(pick % 2) * 20_000,
        metadata: metadata(pick),
    };
    NewServer {
        server_id: server_id(pick),
        address: "host".to_owned(),
        port: 1,
        capacity: u32::from(capacity % 6),
        metadata: metadata(capacity),
        room_types: (0..=capacity % 2).map(|number| (room_type(number), spec(number))).collect(),
        node_id: NodeId(u64::from(node % 3)),
    }
}

fn server_update(status: u8, capacity: u8) -> ServerUpdate {
    let status = [None, Some(ServerStatus::Online), Some(ServerStatus::Draining), Some(ServerStatus::Offline)]
        [usize::from(status % 4)];
    ServerUpdate { status, capacity: Some(u32::from(capacity % 8)), ..ServerUpdate::default() }
}

fn new_room(pick: u8, seats: u8, named: u8) -> NewRoom {
    NewRoom {
        // Use ids that may collide with those that the registry generates.
        room_id: (named.is_multiple_of(3)).then(|| RoomId::new(format!("arena-{}", named % 36)).unwrap()),
        room_type: room_type(pick),
        spec: RoomTypeSpec {
            max_players: u32::from(seats % 4),
            reconnect_grace_ms: u64::from(seats % 2) * 20_000,
            metadata: metadata(pick),
        },
        state: [RoomState::Creating, RoomState::Live][usize::from(pick / 2 % 2)],
        options: "{}".to_owned(),
    }
}

fn room_update(locked: u8, seats: u8, state: u8) -> RoomUpdate {
    let states = [None, Some(RoomState::Live), Some(RoomState::Parked), Some(RoomState::Orphaned)];
    RoomUpdate {
        is_locked: [None, Some(true), Some(false)][usize::from(locked % 3)],
        metadata: (seats.is_multiple_of(2)).then(|| metadata(locked)),
        max_players: (seats.is_multiple_of(3)).then(|| u32::from(seats % 5)),
        state: states[usize::from(state % 4)],
    }
}

fn release(registry: &Registry, pick: u8, seat: u8, away: u8) -> SeatRelease {
    let room_id = nth_room(registry, pick).map_or_else(|| RoomId::new("nowhere").unwrap(), |room| room.room_id);
    SeatRelease { seat_id: nth_seat(registry, &room_id, seat), room_id, away_ms: u64::from(away % 2) * 5000 }
}

fn nth_seat(registry: &Registry, room_id: &RoomId, pick: u8) -> SeatId {
    let seats = registry.seats(room_id);
    seats.get(usize::from(pick) % seats.len().max(1)).map_or(SeatId(99), |seat| seat.seat_id)
}

fn kept_version(registry: &Registry, room_id: &RoomId) -> u64 {
    registry.snapshot_meta(room_id).map_or(1, |kept| kept.version)
}
