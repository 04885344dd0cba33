//! Offers the last snapshot of a lost room to a backend that may have lost it too, and keeps what no backend has taken.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio::time::{Instant, timeout};

use crate::{
    adapter::{self, LeaseGap, LostRoom, RawSnapshot, RunOrigin, retry},
    host::lost_rooms::UnstoredRoom,
    model::{NewRoom, RoomType, RoomTypeSpec},
    room::{Environment, Player, RoomCore, SessionToken, actor::Game},
    util::{log_limit::log_limited, task::spawn},
};

/// How long a lost room waits for the backend.
const RECOVERY_MAX: Duration = Duration::from_secs(30);
/// How long its players wait for the disk.
const KEEPING_MAX: Duration = Duration::from_secs(1);

pub(crate) struct Recovery {
    env: Arc<Environment>,
    core: Arc<RoomCore>,
    /// Whether the backend can lose data.
    is_needed: bool,
    /// What the room was restored from, and when.
    origin: Option<(RunOrigin, Instant)>,
}

impl Recovery {
    pub(crate) fn new(env: &Arc<Environment>, core: &Arc<RoomCore>) -> Self {
        Self { env: Arc::clone(env), core: Arc::clone(core), is_needed: env.host.adapter.is_remote(), origin: None }
    }

    /// Call before the first hook, which may change the lock or the metadata.
    pub(crate) fn note_origin(&mut self, snapshot: &RawSnapshot) {
        if self.is_needed {
            let origin = RunOrigin::of(snapshot, self.core.is_locked(), &self.core.metadata());
            self.origin = Some((origin, Instant::now()));
        }
    }

    /// Call before the players are told, so that they find the room when they reconnect.
    pub(crate) async fn recover_if_forgotten(&self, game: &mut Game, is_locked: bool) {
        let env = Arc::clone(&self.env);
        let Some(lost) = self.is_needed.then(|| self.as_lost(game, is_locked)).flatten() else { return };
        let room = &lost.snapshot.room_id;
        let attempts = retry(|| async {
            env.host
                .with_permit(
                    env.host.registry_permits.ending().await,
                    room,
                    Box::pin(env.host.adapter.recover_room(&lost)),
                )
                .await
        });
        let reason = match timeout(RECOVERY_MAX, attempts).await {
            Ok(Ok(adapter::Recovery::Needless)) => return,
            Ok(Ok(adapter::Recovery::Stored)) => {
                log_limited!(warn, %room, "Redis had lost a running room: it is saved again, and restarts");
                return;
            }
            Ok(Ok(adapter::Recovery::Refused)) => {
                "Redis has lost data, and the room may have gone on or ended since".to_owned()
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => "Redis is unavailable".to_owned(),
        };
        // After a timeout, the task goes on.
        let _ = timeout(KEEPING_MAX, spawn(report_unstored(env, lost, reason))).await;
    }

    /// Call when a room that is to be parked has to wait for the backend or the lease, which may never return.
    pub(crate) fn note_waiting_state(&self, game: &Game, is_locked: bool) {
        let core = &self.core;
        // A closing room may have the state that a panic has left.
        if core.has_started()
            && !core.is_closing.load(Ordering::Acquire)
            && let Ok(snapshot) = game.next_snapshot()
        {
            self.note_last_state(&snapshot, is_locked);
        }
    }

    /// Call before a room's last save, so that its state can become a file if the save does not succeed.
    pub(crate) fn note_last_state(&self, snapshot: &RawSnapshot, is_locked: bool) {
        let core = &self.core;
        let Some(room_type) = self.recorded_type() else { return };
        self.env.host.lost_rooms.note_last_state(UnstoredRoom {
            room_type,
            is_locked,
            metadata: core.metadata(),
            epoch: core.epoch(),
            snapshot: snapshot.clone(),
        });
    }

    /// The type in the room's record, which also says whether the room is private.
    fn recorded_type(&self) -> Option<RoomType> {
        let core = &self.core;
        if core.is_private && !core.saved_type.kind().has_fixed_id() {
            core.room_type.private()
        } else {
            Some(core.saved_type.clone())
        }
    }

    /// Uses the stored state, because no hook may run any more. `None` if the room was never saved.
    fn as_lost(&self, game: &Game, is_locked: bool) -> Option<LostRoom> {
        let core = &self.core;
        let (id, content) = game.context.saves.last_stored()?;
        let room_type = self.recorded_type()?;
        let spec = RoomTypeSpec { max_players: core.max_players(), metadata: core.metadata(), ..core.config.spec() };
        let room_id = core.room_id.clone();
        let players = core.players();
        let token = |player: &Player| Some(SessionToken::parse(&player.session_token()?)?.1.hash());
        let ago = |age| Instant::now().checked_sub(age);
        let of_boot = |time| ago(core.clock.boot().saturating_sub(time));
        let saved_at = ago(Duration::from_millis(core.clock.wall_ms().saturating_sub(id.timestamp)));
        Some(LostRoom {
            server_id: self.env.host.server_id.clone(),
            epoch: core.epoch(),
            created_at: core.created_at,
            origin: self.origin.filter(|_| game.has_state).map(|(origin, _)| origin),
            confirmed_at: saved_at.max(self.origin.map(|(_, restored_at)| restored_at)),
            lease_gap: self.env.host.lease.last_gap().and_then(|gap| {
                Some(LeaseGap { start: of_boot(gap.start)?, renewed_at: gap.renewed_at.and_then(of_boot) })
            }),
            has_own_max_players: spec.max_players != core.config.max_players || spec.metadata.queue().is_some(),
            record: NewRoom { room_id: Some(room_id.clone()), ..NewRoom::new(room_type, spec) },
            is_locked,
            seats: players.iter().map(|player| (player.seat_id(), player.id().clone(), token(player))).collect(),
            logins: Player::logins(&players),
            // The standby's copy applies only to a snapshot with the same version and timestamp.
            snapshot: RawSnapshot {
                room_id,
                room_type: core.saved_type.clone(),
                content,
                version: id.version,
                timestamp: id.timestamp,
                stays: !core.config.auto_dispose,
            },
        })
    }
}

/// Keeps the state as a file, and names the room in the log. No rate limit applies, since operators need every name.
async fn report_unstored(env: Arc<Environment>, lost: LostRoom, reason: String) {
    let room = lost.snapshot.room_id.clone();
    let version = lost.snapshot.version;
    let LostRoom { record: NewRoom { room_type, spec, .. }, is_locked, epoch, snapshot, .. } = lost;
    let kept =
        env.host.lost_rooms.keep(UnstoredRoom { room_type, is_locked, metadata: spec.metadata, epoch, snapshot }).await;
    let file = kept.map_or_else(|error| format!("not written: {error}"), |path| path.display().to_string());
    tracing::error!(%room, version, reason, file, "a room that ran here is not stored again: check whether its last saves are lost");
}
