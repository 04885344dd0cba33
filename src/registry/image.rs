//! Converts a registry to records of bytes, and back.
//!
//! A registry is stored on disk and sent in Raft snapshots in this form: one record per server, room,
//! seat, lock, proposer, call of a service, idempotency key and ending, and a header. Derived counts and indexes are left out;
//! [`Registry::restore`] computes them again. Every value is encoded by [`codec`](crate::codec);
//! tests compare the format with known bytes.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{
    Change, Format, LockRecord, ProposerId, Registry, RoomDetails, SnapshotMeta, StoreQuota,
    backlog::CallRecord,
    effects::Effects,
    endings::EndingRecord,
    idempotency::KeyRecord,
    migration,
    proposers::Proposer,
    records::{Leaving, Room, RoomNumber, Server},
    sleep_rules::SleepingType,
    stored::{Record, RecordKind},
};
use crate::{
    codec::{self, CodecError},
    model::{Epoch, RoomFailure, RoomId, RoomRegistration, RoomType, Seat, SeatId, ServerId, ServerRegistration},
};

/// An error while restoring a registry from records.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ImageError {
    /// There is no header.
    #[error("the image has no header: it is incomplete")]
    HeaderMissing,
    /// A value that cannot be read.
    #[error("a {kind:?} record cannot be read: {source}")]
    Malformed {
        /// The kind of the record.
        kind: RecordKind,
        /// The decoding error.
        source: CodecError,
    },
    /// A key that is invalid for its kind, or does not fit its value.
    #[error("the key of a {0:?} record does not fit its value")]
    Key(RecordKind),
    /// Two records with the same key.
    #[error("two {0:?} records describe the same thing")]
    Twice(RecordKind),
    /// A record that refers to a missing one.
    #[error("a {kind:?} record belongs to {missing}, which the image does not have")]
    Dangling {
        /// The kind of the record.
        kind: RecordKind,
        /// The missing server or room.
        missing: String,
    },
}

#[derive(Serialize, Deserialize)]
struct HeaderImage {
    now_ms: u64,
    last_index: u64,
    format: Format,
    lease_max_ms: u64,
    sleeping_types: OrdMap<RoomType, SleepingType>,
    quota: Option<StoreQuota>,
    end_service: Option<RoomId>,
    wall_lead_ms: i64,
}

/// A record that has the header's kind, because [`RecordKind`] cannot gain variants.
#[derive(Serialize, Deserialize)]
enum PrivateImage {
    Call(Arc<CallRecord>),
    Key(KeyRecord),
    Ending(EndingRecord),
}

#[derive(Serialize, Deserialize)]
struct ServerImage {
    registration: ServerRegistration,
    offline_at: u64,
    leaving: Option<Leaving>,
}

#[derive(Serialize, Deserialize)]
struct RoomImage {
    number: RoomNumber,
    registration: RoomRegistration,
    grace_ms: u64,
    ownerless_since: u64,
    last_server: Option<ServerId>,
    lived: bool,
    snapshot: Option<SnapshotMeta>,
    failure: Option<StoredFailure>,
    details: RoomDetails,
}

/// Storage form of a [`RoomFailure`], separate from its JSON form.
#[derive(Serialize, Deserialize)]
struct StoredFailure(u32, String, u64, Vec<Epoch>);

impl Registry {
    /// Iterates over all records, starting with the header. The order depends only on the registry's state.
    pub fn records(&self) -> impl Iterator<Item = Record> + '_ {
        self.ranked_records().map(|(_, record)| record)
    }

    /// Gives each record a section and the number of its room, if any. They ascend by those, and then by their keys.
    pub(crate) fn ranked_records(&self) -> impl Iterator<Item = ((u8, u64), Record)> + '_ {
        let servers = self.servers.values().map(|server| ((1, 0), Self::server_record(server)));
        let rooms = self.rooms.values().map(|room| ((2, room.number), Self::room_record_image(room)));
        let seats = self.rooms.values().flat_map(|room| {
            room.seats.values().map(|seat| ((3, room.number), seat_record(&room.registration.room_id, seat)))
        });
        let locks = self.locks.iter().map(|(key, lock)| ((4, 0), lock_record(key, lock)));
        let proposers = self.proposers.iter().map(|(node, proposer)| ((5, 0), proposer_record(*node, proposer)));
        let ids = (self.backlog.calls.keys().map(|id| (6, id)))
            .chain(self.keys.records.keys().map(|id| (7, id)))
            .chain(self.endings.records.keys().map(|id| (8, id)));
        let private = ids.filter_map(|(section, id)| Some(((section, 0), self.private_record(id)?)));
        std::iter::once(((0, 0), self.header()))
            .chain(servers)
            .chain(rooms)
            .chain(seats)
            .chain(locks)
            .chain(proposers)
            .chain(private)
    }

    /// Returns the header record, which changes with every command.
    pub fn header(&self) -> Record {
        let header = HeaderImage {
            now_ms: self.now_ms,
            last_index: self.last_index,
            format: self.format,
            lease_max_ms: self.lease_max_ms,
            sleeping_types: self.sleeping_types.clone(),
            quota: self.quota,
            end_service: self.backlog.end_service.clone(),
            wall_lead_ms: self.wall_lead_ms,
        };
        Record { kind: RecordKind::Header, key: Vec::new(), value: encode_as(HEADER, &header) }
    }

    /// Returns the kind, key and new value that a store must write for `change`. A value of `None` means deletion.
    /// Returns `None` for snapshot bytes, which are not records.
    pub fn record(&self, change: &Change) -> Option<(RecordKind, Vec<u8>, Option<Vec<u8>>)> {
        let (kind, key, record) = match change {
            Change::Server(id) => {
                let record = self.servers.get(id).map(|server| Self::server_record(server));
                (RecordKind::Server, id.as_str().as_bytes().to_vec(), record)
            }
            Change::Room(id) => {
                let record = self.room_record(id).map(|room| Self::room_record_image(room));
                (RecordKind::Room, id.as_str().as_bytes().to_vec(), record)
            }
            Change::Seat(room_id, seat_id) => {
                let seat = self.room_record(room_id).and_then(|room| room.seats.get(seat_id));
                (RecordKind::Seat, seat_key(room_id, *seat_id), seat.map(|seat| seat_record(room_id, seat)))
            }
            Change::Lock(key) => {
                let record = self.locks.get(key).map(|lock| lock_record(key, lock));
                (RecordKind::Lock, key.as_bytes().to_vec(), record)
            }
            Change::Proposer(id) => {
                let kept = self.proposers.get(&id.node).filter(|kept| kept.incarnation == id.incarnation);
                (RecordKind::Proposer, proposer_key(*id), kept.map(|kept| proposer_record(id.node, kept)))
            }
            Change::SnapshotSaved { .. } | Change::SnapshotDropped { .. } => return None,
        };
        Some((kind, key, record.map(|record| record.value)))
    }

    /// Builds the registry that these records describe. Their order does not matter.
    ///
    /// # Errors
    /// [`ImageError`] if the records are malformed, incomplete or inconsistent. Nothing is restored in that case.
    pub fn restore(records: impl IntoIterator<Item = Record>) -> Result<Self, ImageError> {
        let mut registry = Self::default();
        let effects = || Effects::new(0, 0, usize::MAX);
        let mut has_header = false;
        let mut rooms = Vec::new();
        let mut seats = Vec::new();
        for record in records.into_iter().map(migration::in_newest_layout) {
            match record.kind {
                RecordKind::Header if !record.key.is_empty() => registry.restore_private(&record)?,
                RecordKind::Header if has_header => return Err(ImageError::Twice(RecordKind::Header)),
                RecordKind::Header => {
                    registry.restore_header(decode_as(HEADER, &record)?);
                    has_header = true;
                }
                RecordKind::Server => registry.restore_server(&mut effects(), &record)?,
                // A room that comes before its server is tried again.
                RecordKind::Room if registry.restore_room(&mut effects(), &record).is_ok() => {}
                RecordKind::Room => rooms.push(record),
                RecordKind::Seat => seats.push(record),
                RecordKind::Lock => registry.restore_lock(&mut effects(), &record)?,
                RecordKind::Proposer => registry.restore_proposer(&record)?,
            }
        }
        if !has_header {
            return Err(ImageError::HeaderMissing);
        }
        rooms.iter().try_for_each(|record| registry.restore_room(&mut effects(), record))?;
        seats.iter().try_for_each(|record| registry.restore_seat(&mut effects(), record))?;
        let leaving = registry.servers.values().filter(|server| server.leaving.is_some());
        registry.leaving = leaving.map(|server| server.registration.server_id.clone()).collect();
        Ok(registry)
    }

    fn restore_header(&mut self, header: HeaderImage) {
        self.now_ms = header.now_ms;
        self.last_index = header.last_index;
        self.format = header.format;
        self.lease_max_ms = header.lease_max_ms;
        self.sleeping_types = header.sleeping_types;
        self.quota = header.quota;
        self.backlog.end_service = header.end_service;
        self.wall_lead_ms = header.wall_lead_ms;
    }

    fn restore_server(&mut self, effects: &mut Effects, record: &Record) -> Result<(), ImageError> {
        let ServerImage { registration, offline_at, leaving } = decode_as(SERVER, record)?;
        expect_key(record, registration.server_id.as_str().as_bytes())?;
        if self.servers.contains_key(&registration.server_id) {
            return Err(ImageError::Twice(record.kind));
        }
        self.put_server(effects, Server { leaving, ..Server::new(registration, offline_at) });
        Ok(())
    }

    fn restore_room(&mut self, effects: &mut Effects, record: &Record) -> Result<(), ImageError> {
        let image: RoomImage = decode_as(ROOM, record)?;
        let failure = image.failure.map(|StoredFailure(attempts, reason, release, tried)| RoomFailure {
            attempts,
            reason,
            release,
            tried,
        });
        let registration = RoomRegistration { failure, ..image.registration };
        expect_key(record, registration.room_id.as_str().as_bytes())?;
        if self.rooms.contains_key(&image.number) || self.room_number(&registration.room_id).is_some() {
            return Err(ImageError::Twice(record.kind));
        }
        if let Some(owner) = &registration.server_id
            && !self.servers.contains_key(owner)
        {
            return Err(ImageError::Dangling { kind: record.kind, missing: format!("server {owner}") });
        }
        if let Some(offer) = registration.migration.as_ref().filter(|migration| migration.is_open())
            && !self.servers.contains_key(&offer.to)
        {
            return Err(ImageError::Dangling { kind: record.kind, missing: format!("server {}", offer.to) });
        }
        let room = Room {
            number: image.number,
            registration,
            grace_ms: image.grace_ms,
            ownerless_since: image.ownerless_since,
            last_server: image.last_server,
            lived: image.lived,
            snapshot: image.snapshot,
            details: image.details,
            seats: OrdMap::new(),
        };
        self.insert_room(effects, room);
        Ok(())
    }

    fn restore_seat(&mut self, effects: &mut Effects, record: &Record) -> Result<(), ImageError> {
        let seat: Seat = decode(record)?;
        let room_id =
            record.key.len().checked_sub(17).and_then(|length| std::str::from_utf8(&record.key[..length]).ok());
        let room_id = room_id.and_then(|id| RoomId::new(id).ok()).ok_or(ImageError::Key(record.kind))?;
        expect_key(record, &seat_key(&room_id, seat.seat_id))?;
        let Some(number) = self.room_number(&room_id) else {
            return Err(ImageError::Dangling { kind: record.kind, missing: format!("room {room_id}") });
        };
        if self.seat_rooms.contains_key(&seat.seat_id) {
            return Err(ImageError::Twice(record.kind));
        }
        self.put_seat(effects, number, seat);
        Ok(())
    }

    fn restore_lock(&mut self, effects: &mut Effects, record: &Record) -> Result<(), ImageError> {
        let lock: LockRecord = decode(record)?;
        let key = std::str::from_utf8(&record.key).map_err(|_| ImageError::Key(record.kind))?;
        if self.locks.contains_key(key) {
            return Err(ImageError::Twice(record.kind));
        }
        self.swap_lock(effects, key, Some(lock));
        Ok(())
    }

    fn restore_private(&mut self, record: &Record) -> Result<(), ImageError> {
        let id: Arc<str> = String::from_utf8_lossy(&record.key).into();
        if self.private_record(&id).is_some() {
            return Err(ImageError::Twice(record.kind));
        }
        match decode_as(PRIVATE, record)? {
            PrivateImage::Call(call) => {
                expect_key(record, call.stored.call.id.as_bytes())?;
                self.backlog.put(Arc::unwrap_or_clone(call));
            }
            PrivateImage::Key(key) => {
                expect_key(record, id.as_bytes())?;
                self.swap_key(&id, Some(key));
            }
            PrivateImage::Ending(ending) => {
                expect_key(record, id.as_bytes())?;
                self.swap_ending(&id, Some(ending));
            }
        }
        Ok(())
    }

    fn restore_proposer(&mut self, record: &Record) -> Result<(), ImageError> {
        let proposer: Proposer = decode(record)?;
        let node =
            record.key.first_chunk().map(|node| u64::from_be_bytes(*node)).ok_or(ImageError::Key(record.kind))?;
        expect_key(record, &proposer_key(ProposerId { node, incarnation: proposer.incarnation }))?;
        match self.proposers.insert(node, Arc::new(proposer)) {
            None => Ok(()),
            Some(_) => Err(ImageError::Twice(record.kind)),
        }
    }
}

impl Registry {
    /// Returns the record of a service's call, an idempotency key or an ending.
    fn private_record(&self, id: &Arc<str>) -> Option<Record> {
        let call = self.backlog.calls.get(id).cloned().map(PrivateImage::Call);
        let key = || self.keys.records.get(id).cloned().map(PrivateImage::Key);
        let ending = || self.endings.records.get(id).cloned().map(PrivateImage::Ending);
        let value = encode_as(PRIVATE, &call.or_else(key).or_else(ending)?);
        Some(Record { kind: RecordKind::Header, key: id.as_bytes().to_vec(), value })
    }

    fn server_record(server: &Server) -> Record {
        let registration =
            ServerRegistration { room_count: 0, player_count: 0, seat_count: 0, ..server.registration.clone() };
        let key = registration.server_id.as_str().as_bytes().to_vec();
        let image = ServerImage { registration, offline_at: server.offline_at, leaving: server.leaving.clone() };
        Record { kind: RecordKind::Server, key, value: encode_as(SERVER, &image) }
    }

    fn room_record_image(room: &Room) -> Record {
        let registration = RoomRegistration { player_count: 0, seat_count: 0, ..room.registration.clone() };
        let key = registration.room_id.as_str().as_bytes().to_vec();
        let failure = registration.failure.clone();
        let stored =
            |failure: RoomFailure| StoredFailure(failure.attempts, failure.reason, failure.release, failure.tried);
        let image = RoomImage {
            number: room.number,
            registration,
            grace_ms: room.grace_ms,
            ownerless_since: room.ownerless_since,
            last_server: room.last_server.clone(),
            lived: room.lived,
            snapshot: room.snapshot.clone(),
            failure: failure.map(stored),
            details: room.details.clone(),
        };
        Record { kind: RecordKind::Room, key, value: encode_as(ROOM, &image) }
    }
}

fn seat_record(room_id: &RoomId, seat: &Seat) -> Record {
    Record { kind: RecordKind::Seat, key: seat_key(room_id, seat.seat_id), value: encode(seat) }
}

fn lock_record(key: &str, lock: &LockRecord) -> Record {
    Record { kind: RecordKind::Lock, key: key.as_bytes().to_vec(), value: encode(lock) }
}

fn proposer_record(node: u64, proposer: &Proposer) -> Record {
    let key = proposer_key(ProposerId { node, incarnation: proposer.incarnation });
    Record { kind: RecordKind::Proposer, key, value: encode(proposer) }
}

/// Builds the key of a seat record. A zero byte is a safe separator, because room ids contain no control characters.
fn seat_key(room_id: &RoomId, seat_id: SeatId) -> Vec<u8> {
    [room_id.as_str().as_bytes(), &[0], &seat_id.0.to_be_bytes()].concat()
}

fn proposer_key(id: ProposerId) -> Vec<u8> {
    [id.node.to_be_bytes(), id.incarnation.to_be_bytes()].concat()
}

fn expect_key(record: &Record, key: &[u8]) -> Result<(), ImageError> {
    if record.key == key { Ok(()) } else { Err(ImageError::Key(record.kind)) }
}

#[expect(
    clippy::expect_used,
    reason = "plain data with JSON-safe metadata always encodes; to skip a record would lose data silently"
)]
fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    codec::encode(value).expect("records are plain data")
}

// A record's version byte is the format in which its layout last changed.
const HEADER: u8 = 9;
const SERVER: u8 = 2;
const ROOM: u8 = 8;
const PRIVATE: u8 = 8;

#[expect(clippy::expect_used, reason = "as for `encode`")]
fn encode_as<T: Serialize>(version: u8, value: &T) -> Vec<u8> {
    codec::encode_version(version, value).expect("records are plain data")
}

fn decode_as<T: DeserializeOwned>(version: u8, record: &Record) -> Result<T, ImageError> {
    codec::decode_version(version, &record.value).map_err(|source| ImageError::Malformed { kind: record.kind, source })
}

fn decode<T: DeserializeOwned>(record: &Record) -> Result<T, ImageError> {
    codec::decode(&record.value).map_err(|source| ImageError::Malformed { kind: record.kind, source })
}
