//! Reserves, confirms and frees seats.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use tokio::time::timeout;

use super::{
    core::Core,
    fleet::view::PART_MAX,
    keys::{ShardName, name_base},
    scripts::{
        self,
        answer::Answer,
        arguments::{Arguments, arguments, call_name, number, time},
        records,
    },
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    model::{
        Metadata, RoomId, RoomType, SeatConfirmation, SeatGrant, SeatId, SeatRelease, SeatRequest, SeatTarget,
        ServerEpoch, ServerId,
        encoding::address_hash::{both_forms, presents_reservation},
    },
    registry::{HELD_BY_ADDRESS_MAX, Rejection, limits},
    util::{
        gather::Gather,
        task::{join_all, try_join_all},
    },
};

/// Maximum join attempts per shard. A join is retried if the room that it created exceeds the server's capacity.
const PLACINGS_MAX: usize = 3;
/// Threshold for counting an IP address's reservations across all shards. Until the address exceeds the threshold in
/// one shard, the other shards are not queried. A typical join therefore needs only one script call.
const HELD_UNCOUNTED: u64 = 4;

/// The result of looking up a room's shard.
enum Lookup {
    Found(ShardName),
    NoRoom,
    Stalled,
}

impl Core {
    /// Reserves a seat. If the room type has one shard, this takes one script call. With several shards, first searches
    /// the calling server's shard for an open room, then searches the other shards. If no room is open, creates a room
    /// in the calling server's shard.
    pub(super) async fn reserve_seat(&self, request: &SeatRequest) -> AdapterResult<SeatGrant> {
        limits::hold(request.hold_ms)?;
        let operation = match request.target {
            SeatTarget::Room(_) => "join_room",
            SeatTarget::Type { .. } => "join_type",
            SeatTarget::Nearest { .. } => "join_nearest",
        };
        let mut call = arguments!({
            "op": operation,
            "seat": request.seat_id,
            "player": request.player_id,
            "token": records::token_text(&request.token),
            "hold_ms": request.hold_ms,
            "origin": number(request.address_hash),
            "address": held_by(request.address_hash),
            "adopts": request.address_hash != 0 && !presents_reservation(request.address_hash),
            "caller": request.caller.server_id,
            "epoch": number(request.caller.epoch.0),
        });
        let (taken, refusal) = match &request.target {
            SeatTarget::Room(room_id) => {
                let answer = self.join_by_id(room_id, call).await?;
                let taken = answer.map(|mut answer| records::grant(&mut answer)).transpose()?;
                (taken, Rejection::RoomUnknown(room_id.clone()))
            }
            SeatTarget::Type { room_type, metadata, candidates, options } => {
                describe(&mut call, room_type, metadata, options, candidates.len())?;
                call.insert("candidates".to_owned(), json!(candidates));
                (self.reserve_by_type(request, room_type, call).await?, Rejection::NoCapacity(room_type.clone()))
            }
            SeatTarget::Nearest { room_type, metadata, tiers, options } => {
                describe(&mut call, room_type, metadata, options, tiers.iter().map(Vec::len).sum())?;
                (self.reserve_nearest(request, room_type, tiers, call).await?, Rejection::NoCapacity(room_type.clone()))
            }
        };
        if taken.is_none() {
            // Validate the calling server's registration. The join script normally does so, but may not have run.
            self.check_present(&request.caller).await?;
        }
        taken.ok_or_else(|| refusal.into())
    }

    async fn join_by_id(&self, room_id: &RoomId, mut call: Arguments) -> AdapterResult<Option<Answer>> {
        call.insert("room".to_owned(), room_id.as_str().into());
        let call = &call;
        let attempt = |shard| async move { self.join_in(&shard, &mut call.clone()).await };
        self.in_shard_or_vacant(room_id, attempt).await
    }

    async fn reserve_by_type(
        &self,
        request: &SeatRequest,
        room_type: &RoomType,
        mut call: Arguments,
    ) -> AdapterResult<Option<SeatGrant>> {
        let own = ShardName::of_server(room_type, &request.caller.server_id, self.shard_count());
        if self.shard_count() > 1 {
            let shards = self.search_order(room_type, &own, request.seat_id).await?;
            call.insert("create".to_owned(), false.into());
            if let Some(grant) = self.reserve_in_first(&shards, &call).await? {
                return Ok(Some(grant));
            }
        }
        call.insert("create".to_owned(), true.into());
        self.reserve_in_first(&[self.home_shard(room_type, &request.caller.server_id)], &call).await
    }

    /// Reserves a seat on the nearest possible server. Tries each distance tier in all shards before the next tier.
    /// With one shard this is a single script call.
    async fn reserve_nearest(
        &self,
        request: &SeatRequest,
        room_type: &RoomType,
        tiers: &[Vec<ServerId>],
        mut call: Arguments,
    ) -> AdapterResult<Option<SeatGrant>> {
        let own = ShardName::of_server(room_type, &request.caller.server_id, self.shard_count());
        let mut plan = |create: bool, anywhere: bool, tiers: &[Vec<ServerId>]| {
            call.insert("create".to_owned(), create.into());
            call.insert("anywhere".to_owned(), anywhere.into());
            call.insert("tiers".to_owned(), json!(tiers));
            call.clone()
        };
        if self.shard_count() > 1 {
            let shards = self.search_order(room_type, &own, request.seat_id).await?;
            let own = self.home_shard(room_type, &request.caller.server_id);
            for tier in tiers {
                let tier = std::slice::from_ref(tier);
                let open = self.reserve_in_first(&shards, &plan(false, false, tier)).await?;
                let made = match open {
                    Some(grant) => Some(grant),
                    None => self.reserve_in_first(std::slice::from_ref(&own), &plan(true, false, tier)).await?,
                };
                if made.is_some() {
                    return Ok(made);
                }
            }
            return self.reserve_in_first(&shards, &plan(false, true, &[])).await;
        }
        self.reserve_in_first(&[own], &plan(true, true, tiers)).await
    }

    /// Reserves a seat in the first shard that can provide one. Retries a shard if a new room exceeded its server's
    /// capacity.
    async fn reserve_in_first(&self, shards: &[ShardName], call: &Arguments) -> AdapterResult<Option<SeatGrant>> {
        for shard in shards {
            for _ in 0..PLACINGS_MAX {
                let mut call = call.clone();
                call.insert("by".to_owned(), call_name().into());
                let answer = self.join_in(shard, &mut call).await?;
                let Some(grant) = answer.map(|mut answer| records::grant(&mut answer)).transpose()? else { break };
                if !grant.created || self.keeps_capacity(shard, &call, &grant.room).await? {
                    return Ok(Some(grant));
                }
            }
        }
        Ok(None)
    }

    /// Runs the join script in one shard, enforcing the reservation limit per IP address.
    async fn join_in(&self, shard: &ShardName, call: &mut Arguments) -> AdapterResult<Option<Answer>> {
        call.insert("held_max".to_owned(), HELD_UNCOUNTED.into());
        match self.shard_call_maybe(&scripts::JOIN, shard, call, &[]).await {
            Err(AdapterError::Rejected(Rejection::TooManyReservations)) => {}
            outcome => return outcome,
        }
        let elsewhere = self.held_elsewhere(shard, call).await?;
        call.insert("held_max".to_owned(), (HELD_BY_ADDRESS_MAX as u64).saturating_sub(elsewhere).into());
        self.shard_call_maybe(&scripts::JOIN, shard, call, &[]).await
    }

    /// Counts the client address's reservations in all other shards. Unresponsive shards count as empty.
    async fn held_elsewhere(&self, shard: &ShardName, join: &Arguments) -> AdapterResult<u64> {
        let shards = self.list(Some(&[])).await?.shards;
        let reads = shards.iter().filter(|other| *other != shard).map(|other| {
            let call = arguments!({ "op": "count_held", "address": join.get("address") });
            timeout(PART_MAX, self.shard_part(&scripts::SEATS, other, call))
        });
        join_all(reads).await.into_iter().flatten().flatten().map(|mut answer| answer.number::<u64>()).sum()
    }

    /// Returns a room type's shards in search order: the shard that already holds the seat, the calling server's shard,
    /// then the others. Leaves out stalled shards.
    async fn search_order(
        &self,
        room_type: &RoomType,
        own: &ShardName,
        seat_id: SeatId,
    ) -> AdapterResult<Vec<ShardName>> {
        let shards: Vec<ShardName> = ShardName::of_type(room_type, self.shard_count()).collect();
        let reads = shards.iter().map(|shard| {
            let call = arguments!({ "op": "find_seat", "seat": seat_id });
            self.shard_part(&scripts::SEATS, shard, call)
        });
        let mut ranked = Vec::new();
        for (shard, answer) in shards.iter().zip(join_all(reads).await) {
            let Some(mut answer) = self.skip_unavailable(answer)? else { continue };
            let has_seat = !answer.text()?.is_empty();
            ranked.push((!has_seat, shard != own, shard.clone()));
        }
        ranked.sort();
        Ok(ranked.into_iter().map(|(_, _, shard)| shard).collect())
    }

    pub(super) async fn confirm_seat(&self, confirmation: &SeatConfirmation) -> AdapterResult<SeatGrant> {
        self.set_token("confirm", confirmation).await
    }

    pub(super) async fn set_token(&self, operation: &str, confirmation: &SeatConfirmation) -> AdapterResult<SeatGrant> {
        let call = arguments!({
            "op": operation,
            "room": confirmation.room.room_id,
            "epoch": number(confirmation.room.epoch.0),
            "seat": confirmation.seat_id,
            "token": records::token_text(&confirmation.token),
        });
        let mut answer = self.room_call(&scripts::SEATS, &confirmation.room.room_id, call, &[]).await?;
        records::grant(&mut answer)
    }

    /// Releases seats, with one script call per shard. Returns the releases of stalled shards.
    pub(super) async fn release_seats(
        &self,
        server: &ServerEpoch,
        releases: &[SeatRelease],
    ) -> AdapterResult<Vec<SeatRelease>> {
        limits::releases(releases.len())?;
        let rooms: BTreeSet<&RoomId> = releases.iter().map(|release| &release.room_id).gather();
        let lookups = try_join_all(rooms.iter().map(|room_id| self.reachable_shard_of(room_id))).await?;
        let shards: BTreeMap<_, _> = rooms.into_iter().zip(lookups).gather();
        let mut by_shard = BTreeMap::<&ShardName, Vec<SeatRelease>>::new();
        let mut skipped = Vec::new();
        for release in releases {
            match &shards[&release.room_id] {
                Lookup::Found(shard) => by_shard.entry(shard).or_default().push(release.clone()),
                Lookup::Stalled => skipped.push(release.clone()),
                Lookup::NoRoom => {}
            }
        }
        if by_shard.is_empty() {
            self.check_present(server).await?;
        }
        let calls = by_shard.into_iter().map(|(shard, releases)| self.release_in(shard, server, releases));
        skipped.extend(try_join_all(calls).await?.into_iter().flatten());
        Ok(skipped)
    }

    async fn reachable_shard_of(&self, room_id: &RoomId) -> AdapterResult<Lookup> {
        if let Some(shard) = ShardName::in_room_id(room_id) {
            return Ok(Lookup::Found(shard));
        }
        let name = name_base(&self.options.prefix, room_id);
        let found = self.link()?.unless_stalled(&name, Box::pin(self.shard_of(room_id))).await;
        Ok(self.skip_unavailable(found)?.map_or(Lookup::Stalled, |shard| shard.map_or(Lookup::NoRoom, Lookup::Found)))
    }

    /// Gives the releases back if the shard is stalled.
    async fn release_in(
        &self,
        shard: &ShardName,
        server: &ServerEpoch,
        releases: Vec<SeatRelease>,
    ) -> AdapterResult<Vec<SeatRelease>> {
        let entry =
            |one: &SeatRelease| json!({ "room": one.room_id, "seat": one.seat_id, "away": number(time(one.away_ms)) });
        let call = arguments!({
            "op": "release",
            "caller": server.server_id,
            "epoch": number(server.epoch.0),
            "releases": releases.iter().map(entry).collect::<Vec<_>>(),
        });
        let answer = self.unless_stalled(shard, Box::pin(self.shard_call(&scripts::SEATS, shard, call, &[]))).await;
        Ok(self.skip_unavailable(answer)?.map_or(releases, |_| Vec::new()))
    }

    /// Refuses a server that is not registered under this epoch, or is offline.
    pub(super) async fn check_present(&self, server: &ServerEpoch) -> AdapterResult<()> {
        let call = arguments!({ "op": "present", "caller": server.server_id, "epoch": number(server.epoch.0) });
        self.servers_call(&call).await.map(|_| ())
    }
}

/// Validates the requested room type, metadata and options, and adds them to `call`.
fn describe(
    call: &mut Arguments,
    room_type: &RoomType,
    metadata: &Metadata,
    options: &str,
    candidates: usize,
) -> AdapterResult<()> {
    limits::candidates(candidates)?;
    limits::metadata("the wanted metadata", metadata)?;
    limits::options(options)?;
    call.insert("type".to_owned(), room_type.as_str().into());
    call.insert("wanted".to_owned(), records::metadata_texts(metadata)?);
    call.insert("options".to_owned(), options.into());
    Ok(())
}

/// Returns the two hashes under which an IP address's reservations are counted, or none if the address is unknown. The
/// odd hash is for clients that present reservation ids, and the even hash for all others.
fn held_by(address_hash: u64) -> Vec<String> {
    if address_hash == 0 { Vec::new() } else { both_forms(address_hash).map(number).into() }
}
