//! Offers and claims rooms, and shares rooms without an owner among the servers.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use rand::seq::SliceRandom;
use tokio::time::timeout;

use super::{
    core::Core,
    fleet::{census::SMALL_FLEET_MAX, server_cache::ServerView, view::PART_MAX},
    keys::ShardName,
    scripts::{
        self,
        answer::Answer,
        arguments::{Arguments, arguments, call_name, number},
        records,
    },
};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency},
    model::{
        OrphanClaim, RoomClaim, RoomId, RoomOffer, RoomRegistration, RoomType, ServerEpoch, ServerId, ServerStatus,
    },
    registry::{
        Rejection, SHARE_MS,
        limits::{self, CLAIMED_ROOMS_MAX},
    },
    util::{gather::Gather, task::join_all},
};

/// Why a room has no owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    Orphaned,
    Parked,
    /// The room has failed. Only a newer release may claim it, so it is not part of any server's fair share.
    Failed,
}

const STANDINGS: [Standing; 3] = [Standing::Orphaned, Standing::Parked, Standing::Failed];

/// A room without an owner. Rooms sort in the order in which they are claimed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct OwnerlessRoom {
    standing: Standing,
    /// Sort key: the time in milliseconds at which the room lost its owner. For a failed room, the key is instead the
    /// newest game release on which it failed.
    rank: u64,
    /// The room's entry in the Redis sorted set: its 16-digit number followed by its id.
    member: String,
    shard: ShardName,
}

/// The result of scanning shards for ownerless rooms.
#[derive(Debug, Default)]
struct Ownerless {
    now_ms: u64,
    /// The number of orphaned and parked rooms, including those that are not listed.
    count: usize,
    waiting: BTreeSet<OwnerlessRoom>,
}

impl Ownerless {
    fn read(&mut self, shard: &ShardName, answer: &mut Answer) -> AdapterResult<()> {
        self.now_ms = self.now_ms.max(answer.number()?);
        for standing in STANDINGS {
            let waiting = answer.list()?.each(|pair| {
                let member = pair.text()?;
                let rank = pair.number()?;
                Ok(OwnerlessRoom { standing, rank, member, shard: shard.clone() })
            })?;
            self.waiting.extend(waiting);
        }
        self.count += answer.number::<usize>()?;
        Ok(())
    }
}

impl OwnerlessRoom {
    fn room_id(&self) -> AdapterResult<RoomId> {
        Ok(RoomId::new(self.member.get(16..).unwrap_or_default())?)
    }
}

impl Core {
    pub(super) async fn claim_room(&self, claim: &RoomClaim) -> AdapterResult<RoomRegistration> {
        let call = arguments!({
            "op": "claim",
            "once": call_name(),
            "caller": claim.claimant.server_id,
            "epoch": number(claim.claimant.epoch.0),
            "room": claim.room.room_id,
            "room_epoch": number(claim.room.epoch.0),
        });
        records::room(&self.room_call(&scripts::CLAIMS, &claim.room.room_id, call, &[]).await?.fields()?)
    }

    pub(super) async fn offer_room(&self, offer: &RoomOffer) -> AdapterResult<()> {
        limits::offer(offer.ttl_ms)?;
        let call = arguments!({
            "op": "offer",
            "room": offer.room.room_id,
            "epoch": number(offer.room.epoch.0),
            "target": offer.target,
            "version": number(offer.version),
            "ttl_ms": offer.ttl_ms,
        });
        self.room_call(&scripts::CLAIMS, &offer.room.room_id, call, &[]).await.map(|_| ())
    }

    /// Finds the ownerless rooms in all shards, and claims the claimant's share.
    pub(super) async fn claim_orphans(&self, claim: &OrphanClaim) -> AdapterResult<Vec<RoomRegistration>> {
        limits::claimed_types(claim.room_types.len())?;
        for _ in 0..SMALL_FLEET_MAX {
            if let Some(taken) = self.claim_once(claim).await? {
                return Ok(taken);
            }
        }
        Ok(Vec::new())
    }

    /// Makes one attempt to claim ownerless rooms. Returns `None` if other servers claimed all the chosen rooms first.
    async fn claim_once(&self, claim: &OrphanClaim) -> AdapterResult<Option<Vec<RoomRegistration>>> {
        let is_large = self.census().is_large();
        let ownerless = self.ownerless(claim, if is_large { 1 } else { CLAIMED_ROOMS_MAX }).await?;
        if is_large {
            self.claim_shares(&ownerless, claim).await.map(Some)
        } else {
            self.claim_from(&ownerless, claim).await
        }
    }

    pub(super) async fn has_orphans_for(&self, claim: &OrphanClaim) -> AdapterResult<bool> {
        Ok(!self.ownerless(claim, 1).await?.waiting.is_empty())
    }

    pub(super) async fn claim_due_rooms(&self, claim: &OrphanClaim) -> AdapterResult<Vec<RoomRegistration>> {
        let served = claim.room_types.iter().flat_map(|room_type| ShardName::of_type(room_type, self.shard_count()));
        let mut shards: Vec<ShardName> = served.filter(|shard| self.due_shards.lock().remove(shard)).collect();
        // In an older dump, rooms that run by now still sleep, and their timers are due.
        if self.loss_in_any(&shards).await.is_recovering {
            return Ok(Vec::new());
        }
        // Shuffle, so that a shard with many rooms to wake does not starve the other shards.
        shards.shuffle(&mut rand::rng());
        let mut taken = Vec::new();
        for shard in shards {
            let limit = (claim.limit as usize).saturating_sub(taken.len());
            if limit > 0 {
                let call = arguments!({ "op": "claim_due", "limit": limit });
                taken.extend(self.claim_in(&shard, &claim.claimant, call).await?.unwrap_or_default());
            }
        }
        Ok(taken)
    }

    /// Claims ownerless rooms when there are many servers. Each shard computes the claimant's fair share from its own
    /// counts, which avoids reading every server's record.
    async fn claim_shares(&self, ownerless: &Ownerless, claim: &OrphanClaim) -> AdapterResult<Vec<RoomRegistration>> {
        let shards: BTreeSet<&ShardName> = ownerless.waiting.iter().map(|room| &room.shard).gather();
        let limit = usize::try_from(claim.limit).unwrap_or(usize::MAX).min(CLAIMED_ROOMS_MAX);
        let mut taken = Vec::new();
        for shard in shards {
            let call = arguments!({ "op": "claim_share", "limit": limit - taken.len() });
            taken.extend(self.claim_in(shard, &claim.claimant, call).await?.unwrap_or_default());
        }
        Ok(taken)
    }

    /// Runs the claim script on one shard and returns the claimed rooms; `None` if that shard fails.
    async fn claim_in(
        &self,
        shard: &ShardName,
        claimant: &ServerEpoch,
        mut call: Arguments,
    ) -> AdapterResult<Option<Vec<RoomRegistration>>> {
        call.extend(
            arguments!({ "once": call_name(), "caller": claimant.server_id, "epoch": number(claimant.epoch.0) }),
        );
        match self.shard_call(&scripts::CLAIMS, shard, call, &[]).await {
            Ok(mut answer) => answer.list()?.each(|answer| records::room(&answer.fields()?)).map(Some),
            // Skip this shard until the next call, and continue with the others.
            Err(error) if is_of_one_shard(&error) => {
                tracing::debug!(%shard, %error, "no room was claimed there");
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Claims the claimant's fair share of `ownerless`, chosen by the same rule as on the other backends.
    async fn claim_from(
        &self,
        ownerless: &Ownerless,
        claim: &OrphanClaim,
    ) -> AdapterResult<Option<Vec<RoomRegistration>>> {
        if ownerless.waiting.is_empty() {
            return Ok(Some(Vec::new()));
        }
        let servers = self.server_views(Consistency::Linearizable).await?;
        let Some(claimant) = servers.iter().find(|server| is_registered_as(server, &claim.claimant)) else {
            return Err(Rejection::ServerUnknown(claim.claimant.server_id.clone()).into());
        };
        let limit = usize::try_from(claimant.rooms_left().min(claim.limit)).unwrap_or(usize::MAX);
        let limit = limit.min(CLAIMED_ROOMS_MAX);
        let share = fair_share(&servers, claimant, &claim.room_types, ownerless.count);
        let chosen = choose(ownerless, limit, share);
        let mut taken = Vec::new();
        let mut all_answered = true;
        for (shard, rooms) in group_by_shard(&chosen)? {
            let call = arguments!({ "op": "claim_these", "rooms": rooms });
            let claimed = self.claim_in(&shard, &claim.claimant, call).await?;
            all_answered &= claimed.is_some();
            taken.extend(claimed.unwrap_or_default());
        }
        if taken.is_empty() && !chosen.is_empty() && all_answered {
            return Ok(None);
        }
        let order: HashMap<RoomId, usize> =
            chosen.iter().enumerate().filter_map(|(place, one)| Some((one.room_id().ok()?, place))).collect();
        taken.sort_by_key(|room| order.get(&room.room_id).copied());
        Ok(Some(taken))
    }

    /// Scans the shards for ownerless rooms. `listed` limits how many rooms each shard returns per state (orphaned,
    /// parked, failed).
    async fn ownerless(&self, claim: &OrphanClaim, listed: usize) -> AdapterResult<Ownerless> {
        let shards: BTreeSet<ShardName> =
            claim.room_types.iter().flat_map(|room_type| ShardName::of_type(room_type, self.shard_count())).gather();
        if shards.is_empty() {
            self.check_present(&claim.claimant).await?;
        }
        let reads = shards.iter().map(|shard| {
            let call = arguments!({
                "op": "ownerless",
                "caller": claim.claimant.server_id,
                "epoch": number(claim.claimant.epoch.0),
                "listed": listed,
            });
            async move {
                let read = Box::pin(self.shard_call(&scripts::CLAIMS, shard, call, &[]));
                let answer = timeout(PART_MAX, self.unless_stalled(shard, read)).await;
                answer.unwrap_or_else(|_| Err(AdapterError::Timeout(format!("shard {shard} does not answer"))))
            }
        });
        let mut ownerless = Ownerless::default();
        let mut answered = false;
        let mut silence = None;
        for (shard, answer) in shards.iter().zip(join_all(reads).await) {
            match answer {
                Ok(mut answer) => {
                    ownerless.read(shard, &mut answer)?;
                    if answer.text()? == "1" {
                        self.due_shards.lock().insert(shard.clone());
                    }
                    answered = true;
                }
                Err(error) if is_of_one_shard(&error) => silence = Some(error),
                Err(error) => return Err(error),
            }
        }
        silence.filter(|_| !answered).map_or(Ok(ownerless), Err)
    }
}

/// Whether the error may affect only one shard, which is full, unresponsive or damaged.
pub(super) fn is_of_one_shard(error: &AdapterError) -> bool {
    !matches!(error, AdapterError::Fenced { .. } | AdapterError::Rejected(_) | AdapterError::Disconnected)
}

fn is_registered_as(server: &ServerView, named: &ServerEpoch) -> bool {
    server.registration.server_id == named.server_id && server.registration.epoch == named.epoch
}

/// Computes how many ownerless rooms the claimant may take. The goal is about the same number of rooms on every
/// eligible server.
fn fair_share(servers: &[ServerView], claimant: &ServerView, room_types: &[RoomType], ownerless: usize) -> usize {
    let claimant_id: &ServerId = &claimant.registration.server_id;
    let is_suited = |server: &&ServerView| {
        let registration = &server.registration;
        registration.server_id == *claimant_id
            || room_types.iter().any(|room_type| registration.room_types.contains_key(room_type))
    };
    let can_take = |server: &&ServerView| server.registration.status == ServerStatus::Online && server.rooms_left() > 0;
    let mut count = 0_usize;
    let mut rooms = ownerless;
    for server in servers.iter().filter(can_take).filter(is_suited) {
        count += 1;
        rooms += server.registration.room_count as usize;
    }
    rooms.div_ceil(count.max(1)).saturating_sub(claimant.registration.room_count as usize)
}

/// Chooses the rooms to claim: the fair share, plus any failed rooms and any rooms left unclaimed for [`SHARE_MS`].
fn choose(ownerless: &Ownerless, limit: usize, share: usize) -> Vec<&OwnerlessRoom> {
    let mut chosen: Vec<&OwnerlessRoom> = Vec::new();
    for standing in STANDINGS {
        for waiting in ownerless.waiting.iter().filter(|one| one.standing == standing) {
            let may_exceed_share =
                standing == Standing::Failed || waiting.rank.saturating_add(SHARE_MS) <= ownerless.now_ms;
            if chosen.len() >= limit || (chosen.len() >= share && !may_exceed_share) {
                break;
            }
            chosen.push(waiting);
        }
    }
    chosen
}

fn group_by_shard(chosen: &[&OwnerlessRoom]) -> AdapterResult<BTreeMap<ShardName, Vec<RoomId>>> {
    let mut by_shard: BTreeMap<ShardName, Vec<RoomId>> = BTreeMap::new();
    for waiting in chosen {
        by_shard.entry(waiting.shard.clone()).or_default().push(waiting.room_id()?);
    }
    Ok(by_shard)
}
