//! Registers, changes and removes rooms, saves and loads their snapshots, and sends them messages.

use std::{slice, time::Duration};

use bytes::Bytes;
use futures_util::future::join;

use super::{
    backlog::OutboxEntry,
    core::Core,
    keys::ShardName,
    scripts::{
        self,
        answer::Answer,
        arguments::{Arguments, arguments, call_name, number, time},
        records,
    },
};
use crate::{
    adapter::{AdapterError, AdapterResult, Creator},
    clock::millis,
    model::{
        DistributedEvent, NewRoom, RoomEpoch, RoomId, RoomRegistration, RoomState, RoomUpdate, ServerEpoch, Sleep,
    },
    registry::{Rejection, RoomImport, StoredCall, limits},
};

/// Maximum attempts to create a room. Each raise of the shard count can cause another one.
const CREATIONS_MAX: usize = 8;

impl Core {
    pub(super) async fn register_room(
        &self,
        server: &ServerEpoch,
        room: &NewRoom,
        creator: Creator,
    ) -> AdapterResult<RoomRegistration> {
        let usual = self.usual_shard(server, room);
        let is_vacant = room.room_id.as_ref().is_some_and(|room_id| self.take_vacancy(room_id, &usual));
        if !is_vacant
            && room.room_type.kind().has_fixed_id()
            && self.loss_in_any(slice::from_ref(&usual)).await.is_recovering
        {
            // An empty room under this id would keep out the one that its last owner is about to store again.
            return Err(AdapterError::Unavailable(
                "Redis has just lost data, and rooms are being recovered".to_owned(),
            ));
        }
        let mut call = new_room_arguments("register", server, room)?;
        call.insert("for_join".to_owned(), (creator == Creator::Join).into());
        let (shard, mut answer) = self.create_in_shard(room, usual, is_vacant, &mut call, &[]).await?;
        let room = records::room(&answer.fields()?)?;
        if self.keeps_capacity(&shard, &call, &room).await? {
            return Ok(room);
        }
        Err(Rejection::ServerFull(server.server_id.clone()).into())
    }

    /// Parks a new or an existing room with an imported snapshot.
    pub(super) async fn store_import(&self, import: &RoomImport, version: u64, bytes: &Bytes) -> AdapterResult<()> {
        let room = import.new_room();
        let mut call = new_room_arguments("import", &import.server, &room)?;
        let locked = if import.is_locked { "1" } else { "0" };
        call.extend(arguments!({ "version": number(version), "locked": locked, "replace": import.may_replace }));
        // An id stays with its shard while its room exists, and for a while afterwards.
        let present = self.shard_of(&import.room_id).await?.filter(|shard| shard.is_of_type(&import.room_type));
        let usual = present.unwrap_or_else(|| self.usual_shard(&import.server, &room));
        self.create_in_shard(&room, usual, false, &mut call, bytes).await.map(drop)
    }

    /// Reserves a new room's id, and runs the call that creates it. Adds the data that the script has needed to `call`.
    /// `is_vacant` tells that the shards other than `usual` have just been searched for the room.
    pub(super) async fn create_in_shard(
        &self,
        room: &NewRoom,
        usual: ShardName,
        is_vacant: bool,
        call: &mut Arguments,
        extra: &[u8],
    ) -> AdapterResult<(ShardName, Answer)> {
        for _ in 0..CREATIONS_MAX {
            let reserve = Box::pin(async {
                match room.room_id.as_ref().filter(|room_id| usual.is_placed_by_hash(room_id)) {
                    Some(room_id) => self.reserve_home(&usual, room_id, is_vacant).await,
                    None => Ok((self.reserve_shard(room, usual.clone()).await?, Arguments::new())),
                }
            });
            let (reserved, counted) = join(reserve, self.with_room_counts(&usual, call)).await;
            let (shard, conditions) = reserved?;
            let mut attempt = if shard == usual { counted? } else { call.clone() };
            attempt.extend(conditions);
            if let Some(answer) = self.shard_call_maybe(&scripts::NEW_DATA, &shard, &mut attempt, extra).await? {
                *call = attempt;
                return Ok((shard, answer));
            }
            self.catch_up_with(&shard).await?;
        }
        Err(AdapterError::Damaged("a room was neither registered nor refused".to_owned()))
    }

    /// Reserves a named room's id in its home among the siblings of `usual`, or returns the former home that has the room.
    /// Also returns the arguments with which that shard checks the choice.
    async fn reserve_home(
        &self,
        usual: &ShardName,
        room_id: &RoomId,
        is_vacant: bool,
    ) -> AdapterResult<(ShardName, Arguments)> {
        // An older dump can bring a room back to a home that the settled count excludes.
        let first = usual.home_of(room_id, self.shard_counts.settled()).number().min(usual.number());
        let (shard, count) = self.search_homes(&usual.sibling(first), room_id).await?;
        match count {
            Some(_) if is_vacant && shard == *usual => self.take_searched_name(room_id, &shard).await?,
            Some(_) => self.take_name(room_id, &shard).await?,
            None => {}
        }
        // With 0, a former home refuses to create the room if it has left by then.
        Ok((shard, arguments!({ "shard_count": count.unwrap_or(0) })))
    }

    fn usual_shard(&self, server: &ServerEpoch, room: &NewRoom) -> ShardName {
        // Choose a single room's shard independently of the server. A room id stays reserved for its shard for a while.
        // If another server recreated the room in a different shard, that server would have to wait for the reservation
        // to expire.
        match room.room_id.as_ref().filter(|_| room.room_type.kind().has_fixed_id()) {
            Some(name) => ShardName::of_single(&room.room_type, name, self.shard_count()),
            None => self.home_shard(&room.room_type, &server.server_id),
        }
    }

    /// Reserves a new room's id in `shard`, or returns the shard that the id itself names.
    async fn reserve_shard(&self, room: &NewRoom, mut shard: ShardName) -> AdapterResult<ShardName> {
        if let Some(room_id) = &room.room_id {
            shard = self.shard_for_name(room, room_id, shard)?;
            if ShardName::in_room_id(room_id).is_none() {
                self.take_name(room_id, &shard).await?;
            }
        }
        Ok(shard)
    }

    /// Returns the shard for a room with a caller-supplied id. If the id contains a shard name, as generated ids do,
    /// that shard must belong to the room's type.
    fn shard_for_name(&self, room: &NewRoom, room_id: &RoomId, usual: ShardName) -> AdapterResult<ShardName> {
        let Some(named) = ShardName::in_room_id(room_id) else { return Ok(usual) };
        if ShardName::of_type(&room.room_type, self.shard_count()).any(|shard| shard == named) {
            return Ok(named);
        }
        let problem = format!("room id {room_id} has the form of the registry's own ids: choose one without # and __");
        Err(Rejection::Invalid(problem).into())
    }

    pub(super) async fn unregister_room(
        &self,
        room: &RoomEpoch,
        reason: &str,
        calls: Vec<StoredCall>,
    ) -> AdapterResult<()> {
        let Some(shard) = self.shard_of(&room.room_id).await? else { return Ok(()) };
        let mut call = room_arguments("unregister", room);
        call.insert("reason".to_owned(), limits::reason(reason).into());
        let entry = if calls.is_empty() { String::new() } else { records::json_text(&OutboxEntry::Calls(calls))? };
        let entries = self.shard_call(&scripts::ROOMS, &shard, call, entry.as_bytes()).await?.texts()?;
        self.forward_outbox(&shard, entries).await;
        Ok(())
    }

    pub(super) async fn update_room(&self, room: &RoomEpoch, update: &RoomUpdate) -> AdapterResult<()> {
        let mut call = room_arguments("update", room);
        if let Some(locked) = update.is_locked {
            call.insert("locked".to_owned(), if locked { "1" } else { "0" }.into());
        }
        if let Some(metadata) = &update.metadata {
            limits::metadata("the room's metadata", metadata)?;
            call.insert("meta".to_owned(), records::json_text(&records::metadata_texts(metadata)?)?.into());
        }
        if let Some(max_players) = update.max_players {
            limits::max_players(max_players)?;
            call.insert("max".to_owned(), max_players.to_string().into());
        }
        match update.state {
            None => {}
            Some(RoomState::Live) => drop(call.insert("state".to_owned(), "live".into())),
            Some(RoomState::Parked) => {
                // Add a call id so that the script recognises a retry. The first attempt parks the room and removes its
                // owner. Without the id, a retry would be rejected because the caller is no longer the owner.
                call.insert("state".to_owned(), "parked".into());
                call.insert("once".to_owned(), call_name().into());
            }
            Some(RoomState::Creating | RoomState::Orphaned) => {
                let problem = "an owner makes its room live or parked, nothing else";
                return Err(Rejection::Invalid(problem.to_owned()).into());
            }
        }
        self.room_call(&scripts::ROOMS, &room.room_id, call, &[]).await.map(|_| ())
    }

    /// Parks a failed room and records the reason. If `is_final` is set, only a newer release may claim the room again.
    pub(super) async fn park_failed_room(&self, room: &RoomEpoch, reason: &str, is_final: bool) -> AdapterResult<()> {
        let mut call = room_arguments("park_failed", room);
        if is_final {
            call.insert("final".to_owned(), true.into());
        }
        call.insert("once".to_owned(), call_name().into());
        call.insert("reason".to_owned(), limits::reason(reason).into());
        self.room_call(&scripts::ROOMS, &room.room_id, call, &[]).await.map(|_| ())
    }

    pub(super) async fn put_to_sleep(&self, room: &RoomEpoch, version: u64, sleep: Sleep) -> AdapterResult<()> {
        // The type's declared rule replaces the TTL of the note.
        let sleep = Sleep { ttl_ms: None, ..sleep };
        let mut call = room_arguments("sleep", room);
        call.extend(arguments!({ "once": call_name(), "version": number(version), "note": sleep.note() }));
        self.room_call(&scripts::ROOMS, &room.room_id, call, &[]).await.map(|_| ())
    }

    pub(super) async fn retry_room(&self, room_id: &RoomId) -> AdapterResult<()> {
        let call = arguments!({ "op": "retry", "room": room_id });
        self.room_call(&scripts::ROOMS, room_id, call, &[]).await.map(|_| ())
    }

    pub(super) async fn save_snapshot(
        &self,
        room: &RoomEpoch,
        version: u64,
        bytes: &Bytes,
        ttl: Duration,
    ) -> AdapterResult<()> {
        let mut call = room_arguments("save_snapshot", room);
        call.insert("version".to_owned(), number(version).into());
        call.insert("ttl_ms".to_owned(), number(time(millis(ttl))).into());
        call.insert("by".to_owned(), call_name().into());
        self.room_call(&scripts::NEW_DATA, &room.room_id, call, bytes).await.map(|_| ())
    }

    pub(super) async fn delete_snapshot(&self, room: &RoomEpoch) -> AdapterResult<()> {
        let call = room_arguments("delete_snapshot", room);
        self.room_call(&scripts::ROOMS, &room.room_id, call, &[]).await.map(|_| ())
    }

    /// Loads a room's latest encoded snapshot.
    pub(super) async fn snapshot_bytes(&self, room_id: &RoomId) -> AdapterResult<Option<Vec<u8>>> {
        let attempt = |shard| async move {
            let call = arguments!({ "op": "load_snapshot", "room": room_id });
            self.shard_call(&scripts::ROOMS, &shard, call, &[]).await?.bytes()
        };
        self.in_shard_of(room_id, self.likely_shard(room_id), attempt).await
    }

    /// Sends a message to the node of a room's owner, at most once.
    pub(super) async fn send_to_room(&self, room_id: &RoomId, event: &DistributedEvent) -> AdapterResult<()> {
        let call = arguments!({ "op": "message", "once": call_name(), "room": room_id });
        let payload = records::json_text(&event.to_json()["payload"])?;
        let call = &call;
        let payload = payload.as_bytes();
        let attempt =
            |shard| async move { self.shard_call(&scripts::ROOMS, &shard, call.clone(), payload).await.map(Some) };
        let sent = self.in_shard_or_vacant(room_id, attempt).await?;
        sent.map(drop).ok_or_else(|| Rejection::RoomUnknown(room_id.clone()).into())
    }
}

pub(super) fn room_arguments(operation: &str, room: &RoomEpoch) -> Arguments {
    arguments!({ "op": operation, "room": room.room_id, "epoch": number(room.epoch.0) })
}

fn new_room_arguments(operation: &str, server: &ServerEpoch, room: &NewRoom) -> AdapterResult<Arguments> {
    limits::room(room)?;
    let state = match room.state {
        RoomState::Creating => "creating",
        RoomState::Live => "live",
        _ => {
            let problem = "a new room is creating or live: register it as one of these";
            return Err(Rejection::Invalid(problem.to_owned()).into());
        }
    };
    let mut call = arguments!({
        "op": operation,
        "once": call_name(),
        "caller": server.server_id,
        "epoch": number(server.epoch.0),
        "type": room.room_type,
        "is_match": room.spec.metadata.queue().is_some(),
        "options": room.options,
        "state": state,
        "single": room.room_type.kind().has_fixed_id(),
    });
    call.extend(records::spec(&room.spec)?);
    call.extend(room.room_id.as_ref().map(|room_id| ("id".to_owned(), room_id.as_str().into())));
    Ok(call)
}
