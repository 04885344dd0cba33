//! The internal calls of the Redis backend.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use bytes::Bytes;

use super::{
    core::{Core, timed},
    events::inbox::ROUTED,
    keys::{idempotency_base, idempotency_hash, idempotency_prefix, servers_base},
    rooms::room_arguments,
    scripts::{
        self,
        arguments::{Arguments, arguments, call_name},
        records,
    },
};
use crate::{
    adapter::{
        AdapterError, AdapterResult, BackendNode, BackendParts, ClaimDetails, ClockRequest, Consistency, Creator,
        DeathReport, EventFilter, EventStream, Freshness, InternalRegistry, PlacementList, RawSnapshot, RemoteRegistry,
        ServerList, ShardedRegistry, SnapshotCodec,
    },
    clock::{Clock, ClockReading},
    health::{HealthProblem, ProblemKind},
    model::{
        DistributedEvent, Epoch, NewRoom, NodeId, OrphanClaim, PlayerId, RoomEpoch, RoomFilter, RoomId, RoomQuery,
        RoomRegistration, RoomType, SavedLogins, Seat, SeatConfirmation, SeatGrant, SeatId, ServerEpoch, ServerId,
        ServerRegistration, Sleep,
    },
    registry::{
        BacklogSummary, CallPlaces, CallUpdate, CarriedDetails, Evidence, Format, KeyEntry, NewEndings, Rejection,
        RoomDetails, RoomImport, RoomSurvey, SleepRule, StoredCall, limits,
    },
    util::boxed::boxed,
};

impl Core {
    pub(super) async fn change_room(
        &self,
        operation: &str,
        room: &RoomEpoch,
        mut call: Arguments,
    ) -> AdapterResult<()> {
        call.extend(room_arguments(operation, room));
        self.room_call(&scripts::ROOMS, &room.room_id, call, &[]).await.map(drop)
    }

    pub(super) async fn publish(&self, event: DistributedEvent) -> AdapterResult<()> {
        let mut json = self.inbox.addressed(&DistributedEvent { revision: None, ..event });
        json[ROUTED] = true.into();
        self.link()?.publish(&[&self.channels.all, &self.channels.fleet], &json.to_string()).await
    }

    /// The keys are spread over all slots, and have no index.
    async fn scan_idempotency_keys(&self) -> AdapterResult<Vec<(Arc<str>, KeyEntry)>> {
        let link = self.link()?;
        let mut entries = Vec::new();
        for key in link.scan(&idempotency_prefix(&self.options.prefix), "").await? {
            let Some(hash) = idempotency_hash(&self.options.prefix, &key) else { continue };
            let fields = link.query(redis::cmd("HMGET").arg(&key).arg("final").arg("text")).await?;
            // It may have expired meanwhile.
            if let Ok((Some(is_final), Some(text))) = redis::from_redis_value::<(Option<u8>, Option<String>)>(fields) {
                entries.push((hash.into(), KeyEntry { is_final: is_final == 1, text: text.into() }));
            }
        }
        Ok(entries)
    }
}

impl BackendNode for Core {
    fn data_dir(&self) -> Option<&Path> {
        Some(&self.data_dir.as_ref()?.path)
    }

    fn problems(&self) -> Vec<HealthProblem> {
        let sentinels = self.link().ok().and_then(|link| link.access().sentinel_problem());
        let sentinels = sentinels.map(|message| HealthProblem::of_server(ProblemKind::UnsafeRedis, message));
        self.health.problems().into_iter().chain(sentinels).collect()
    }

    fn read_other_clocks(&self) -> Vec<ClockRequest<'_>> {
        let read = async {
            let reply = self.call(&scripts::CLOCK, &servers_base(&self.options.prefix), &arguments!({}), &[]).await;
            let system_ms = reply.and_then(|reply| reply.done("the clock's script")?.number()).ok()?;
            // A starting server that disagrees with Redis adopts Redis's time.
            Some(ClockReading { system_ms, agreed_ms: Some(system_ms) })
        };
        vec![Box::pin(read)]
    }

    boxed!(
        Core,
        async fn report_death(&self, report: DeathReport) -> AdapterResult<()> {
            self.report_death(&report).await
        }
    );
}

impl RemoteRegistry for Core {
    fn own_node(&self) -> Option<NodeId> {
        Some(self.options.node_id)
    }

    fn comparison_interval(&self) -> Duration {
        self.census().comparison_interval()
    }

    /// Listing costs Redis about 10 µs a room.
    fn list_pause_per_room(&self) -> Duration {
        Duration::from_millis(15)
    }

    /// A failover may lose them.
    fn declarations_last(&self) -> Duration {
        Duration::from_mins(1)
    }

    fn freshest_read(&self) -> Consistency {
        Consistency::Linearizable
    }

    fn lease_behind_snapshots(&self) -> Option<Duration> {
        Some(self.options.server_ttl)
    }

    fn placement_lists(&self) -> &'static [PlacementList] {
        &[PlacementList::Own, PlacementList::All(Freshness::Cached), PlacementList::All(Freshness::Current)]
    }

    fn awaited(&self) -> &'static str {
        "Redis"
    }

    fn failed_requests(&self) -> u64 {
        self.census().failures
    }

    fn time_since_trouble(&self) -> Option<Duration> {
        let of_link = self.link().ok().and_then(|link| link.access().time_since_trouble());
        of_link.into_iter().chain(self.data_loss.age()).min()
    }

    boxed!(
        Core,
        async fn note_seat(&self, player_id: &PlayerId, room_id: &RoomId) -> AdapterResult<()> {
            self.note_shard(player_id, room_id).await
        },
        async fn objection_to_sleep(&self) -> AdapterResult<Option<String>> {
            self.missing_append_only_file().await
        },
        async fn own_events(&self) -> AdapterResult<EventStream> {
            let hub = &self.inbox.own.hub;
            if hub.is_closed() { Err(AdapterError::Disconnected) } else { Ok(hub.subscribe(EventFilter::All, None)) }
        },
        async fn server_count(&self) -> AdapterResult<u32> {
            Ok(self.census().servers)
        },
        async fn server_list(&self, freshness: Freshness) -> AdapterResult<ServerList> {
            self.routing_list(freshness).await
        },
        async fn server_record(&self, server_id: &ServerId) -> AdapterResult<Option<ServerRegistration>> {
            self.cached_record(server_id).await
        }
    );
}

impl BackendParts for Core {
    fn backend_node(&self) -> Option<&dyn BackendNode> {
        Some(self)
    }

    fn remote(&self) -> Option<&dyn RemoteRegistry> {
        Some(self)
    }

    fn sharded(&self) -> Option<&dyn ShardedRegistry> {
        Some(self)
    }

    fn backend_clock(&self) -> &Clock {
        &self.options.clock
    }

    fn codec(&self) -> SnapshotCodec<'_> {
        let transform = self.options.snapshot_transform.as_deref();
        SnapshotCodec { bytes_max: self.options.snapshots.bytes_max, transform }
    }
}

impl InternalRegistry for Core {
    fn display_time_ms(&self, stamp_ms: u64) -> u64 {
        stamp_ms
    }

    fn outlives_process(&self) -> bool {
        true
    }

    boxed!(
        Core,
        async fn longest_lease(&self) -> AdapterResult<Duration> {
            Ok(Duration::ZERO)
        },
        async fn dependent_servers(&self) -> AdapterResult<Vec<ServerRegistration>> {
            Ok(Vec::new())
        },
        async fn unreached_servers(&self) -> AdapterResult<Vec<(ServerEpoch, String)>> {
            Ok(Vec::new())
        },
        async fn send_to_server(&self, server_id: &ServerId, event: DistributedEvent) -> AdapterResult<()> {
            let Some(server) = self.cached_record(server_id).await? else { return self.publish(event).await };
            let channel = self.channels.rooms_of(server.node_id);
            self.link()?.publish(&[&channel], &self.inbox.addressed(&event).to_string()).await
        },
        async fn has_orphans_for(&self, claim: &OrphanClaim) -> AdapterResult<bool> {
            self.has_orphans_for(claim).await
        },
        async fn put_to_sleep(&self, room: &RoomEpoch, version: u64, sleep: Sleep) -> AdapterResult<()> {
            timed(self.put_to_sleep(room, version, sleep)).await
        },
        async fn claim_due_rooms(&self, claim: &OrphanClaim) -> AdapterResult<Vec<RoomRegistration>> {
            self.claim_due_rooms(claim).await
        },
        async fn sleeping_room_count(&self) -> AdapterResult<u64> {
            self.sleeping_room_count().await
        },
        async fn import_room(&self, import: RoomImport, snapshot: &RawSnapshot) -> AdapterResult<()> {
            let bytes = self.codec().encode(snapshot, &SavedLogins::default())?;
            self.store_import(&import, snapshot.version, &bytes).await
        },
        async fn survey(&self) -> AdapterResult<Vec<RoomSurvey>> {
            self.survey_shards().await
        },
        async fn store_key(&self, key: &str, entry: KeyEntry) -> AdapterResult<KeyEntry> {
            let base = idempotency_base(&self.options.prefix, key);
            let call = arguments!({ "is_final": entry.is_final });
            let _swept = self.unlisted.after_write(&base, crate::registry::KEY_KEPT_MS);
            let outcome = self.call(&scripts::IDEMPOTENCY, &base, &call, entry.text.as_bytes()).await?;
            let mut answer = outcome.done("the script of an idempotency key")?;
            Ok(KeyEntry { is_final: answer.text()? == "1", text: answer.text()?.into() })
        },
        async fn list_keys(&self) -> AdapterResult<Vec<(Arc<str>, KeyEntry)>> {
            self.scan_idempotency_keys().await
        },
        async fn store_endings(&self, new: NewEndings) -> AdapterResult<()> {
            timed(self.write_endings(&new)).await
        },
        async fn ending(&self, room_id: &RoomId, name: &str) -> AdapterResult<Option<Bytes>> {
            self.read_ending(room_id, name).await
        },
        async fn add_calls(&self, calls: Vec<StoredCall>) -> AdapterResult<()> {
            timed(self.add_to_backlog(&calls)).await
        },
        async fn end_room(&self, room: &RoomEpoch, reason: &str, calls: Vec<StoredCall>) -> AdapterResult<()> {
            self.unregister_room(room, reason, calls).await
        },
        async fn claim_calls(&self, service: &RoomId, places: CallPlaces) -> AdapterResult<Vec<StoredCall>> {
            self.claim_from_backlog(service, places).await
        },
        async fn scan_calls(
            &self,
            service: &RoomId,
            failed: bool,
            cursor: &str,
        ) -> AdapterResult<(Vec<StoredCall>, Option<String>)> {
            self.scan_backlog(service, failed, cursor).await
        },
        async fn update_calls(&self, service: &RoomId, updates: Vec<CallUpdate>) -> AdapterResult<()> {
            timed(self.update_backlog(service, &updates)).await
        },
        async fn backlogs(&self) -> AdapterResult<BTreeMap<RoomId, BacklogSummary>> {
            self.backlog_summaries().await
        },
        async fn list_calls(&self, service: &RoomId, failed: bool, limit: u32) -> AdapterResult<Vec<StoredCall>> {
            self.list_backlog(service, failed, limit).await
        },
        async fn report_room_ends(&self, service: Option<&RoomId>) -> AdapterResult<()> {
            *self.end_service.lock() = service.cloned();
            Ok(())
        },
        async fn needs_sleep_rule(&self, room_type: &RoomType, consistency: Consistency) -> AdapterResult<bool> {
            self.any_shard_needs_rule(room_type, consistency).await
        },
        async fn declare_sleep(
            &self,
            server: &ServerEpoch,
            room_type: &RoomType,
            rule: SleepRule,
        ) -> AdapterResult<()> {
            self.declare_to_shards(server, room_type, rule).await
        },
        async fn claim_details(&self, room: &RoomEpoch) -> AdapterResult<Option<ClaimDetails>> {
            let fields =
                match self.room_call(&scripts::ROOMS, &room.room_id, room_arguments("details", room), &[]).await {
                    Err(AdapterError::Rejected(Rejection::RoomUnknown(_))) => return Ok(None),
                    answer => answer?.fields()?,
                };
            let record = records::room(&fields)?;
            Ok((record.epoch == room.epoch).then_some((record.failure, records::details(&fields)?)))
        },
        async fn report_run(&self, run: &RoomEpoch, evidence: Evidence) -> AdapterResult<()> {
            self.change_room("report_run", run, arguments!({ "evidence": evidence as u8 })).await
        },
        async fn end_probation(&self, room: &RoomEpoch) -> AdapterResult<()> {
            self.change_room("end_probation", room, Arguments::new()).await
        },
        async fn park_crashing_room(&self, room: &RoomEpoch, reason: &str, pause_ms: u64) -> AdapterResult<()> {
            let reason = limits::reason(reason);
            let more = arguments!({ "once": call_name(), "final": true, "reason": reason, "crash_pause": pause_ms });
            self.change_room("park_failed", room, more).await
        },
        async fn carry_details(&self, room: &RoomEpoch, carried: CarriedDetails) -> AdapterResult<()> {
            let more = arguments!({ "own_grace": carried.has_own_grace, "pause": carried.verdict_pause_ms });
            self.change_room("carry_details", room, more).await
        },
        async fn dispose_ownerless(&self, room: &RoomEpoch, reason: &str) -> AdapterResult<()> {
            match self.change_room("dispose_ownerless", room, arguments!({ "reason": limits::reason(reason) })).await {
                Err(AdapterError::Rejected(Rejection::RoomUnknown(_))) => Ok(()),
                outcome => outcome,
            }
        },
        async fn room_details(
            &self,
            room_id: &RoomId,
            _consistency: Consistency,
        ) -> AdapterResult<Option<RoomDetails>> {
            match self.room_call(&scripts::ROOMS, room_id, arguments!({ "op": "details", "room": room_id }), &[]).await
            {
                Err(AdapterError::Rejected(Rejection::RoomUnknown(_))) => Ok(None),
                answer => records::details(&answer?.fields()?).map(Some),
            }
        },
        async fn oldest_open_rooms(
            &self,
            room_type: &RoomType,
            groups: &[Vec<ServerId>],
        ) -> AdapterResult<Vec<RoomRegistration>> {
            self.read_oldest_open(room_type, groups).await
        },
        async fn seats_held_for(
            &self,
            address_hash: u64,
            room_type: &RoomType,
            _consistency: Consistency,
        ) -> AdapterResult<Vec<(RoomId, SeatId)>> {
            self.read_held(address_hash, room_type).await
        },
        async fn filtered_rooms(&self, query: &RoomQuery, filter: &RoomFilter) -> AdapterResult<Vec<RoomRegistration>> {
            self.rooms(query, filter).await
        },
        async fn rooms_of_player(&self, player_id: &PlayerId) -> AdapterResult<Vec<RoomId>> {
            self.read_rooms_of_player(player_id).await
        },
        async fn seats_of_player(
            &self,
            player_id: &PlayerId,
            room_type: &RoomType,
        ) -> AdapterResult<Vec<(RoomRegistration, SeatId)>> {
            self.read_seats_of_player(player_id, room_type).await
        },
        async fn replace_token(&self, new: SeatConfirmation) -> AdapterResult<SeatGrant> {
            self.set_token("replace_token", &new).await
        },
        async fn data_format(&self) -> AdapterResult<Format> {
            Ok(Format::NEWEST)
        },
        async fn seats(&self, room_id: &RoomId, _consistency: Consistency) -> AdapterResult<Vec<Seat>> {
            self.read_seats(room_id).await
        },
        async fn save_raw(&self, epoch: Epoch, snapshot: &RawSnapshot, logins: &SavedLogins) -> AdapterResult<()> {
            let bytes = self.codec().encode(snapshot, logins)?;
            let room = RoomEpoch { room_id: snapshot.room_id.clone(), epoch };
            timed(self.save_snapshot(&room, snapshot.version, &bytes, snapshot.ttl(self.options.snapshots.ttl))).await
        },
        async fn load_json(&self, room_id: &RoomId) -> AdapterResult<Option<Bytes>> {
            self.snapshot_bytes(room_id).await?.map(|stored| self.codec().decode(room_id, stored.into())).transpose()
        },
        async fn register_unused_room(&self, server: &ServerEpoch, room: NewRoom) -> AdapterResult<RoomRegistration> {
            timed(self.register_room(server, &room, Creator::Join)).await
        },
        async fn set_room_used(&self, room: &RoomEpoch) -> AdapterResult<()> {
            self.change_room("set_used", room, Arguments::new()).await
        }
    );
}
