//! A room's seats: who has them, how long they wait for absent players, and when they are freed.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use tokio::time::{Instant, sleep};

use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, SnapshotContent, retry},
    clock::millis,
    model::{KEPT_MS, PlayerId, RoomKind, SavedLogins, SeatConfirmation, SeatId},
    registry::{MOVE_GRACE_MS, REPAIRED_GRACE_MS, SEATS_KEPT_MS},
    room::{
        Ended, Environment, Player, RoomCore, SavedPlayer,
        actor::{Countdown, Timers, WhenEmpty, end::empty_room::EmptyRoom},
    },
    util::task::{join_all, spawn},
};

/// Longer than a reload, so that a lone player still meets the next one.
const DESERTED_AFTER: Duration = Duration::from_secs(3);

/// Players who return within this time confirm their seats themselves, and wait behind no other write.
const CONFIRM_DELAY: Duration = Duration::from_millis(200);

/// The minimum time that players have to reconnect after a migration or failover.
pub(crate) const MOVE_GRACE: Duration = Duration::from_millis(MOVE_GRACE_MS);
/// How long a restored room, or a private one, waits for a player before it counts as empty.
const RESTORED_WAIT: Duration = Duration::from_mins(1);
/// Replaces both [`MOVE_GRACE`] and [`RESTORED_WAIT`] for a room whose earlier restore failed.
const REPAIRED_WAIT: Duration = Duration::from_millis(REPAIRED_GRACE_MS);
/// How long such a room keeps its seats while none of its players has returned. Operators need time to tell them.
const FIRST_RETURN_WAIT: Duration = Duration::from_millis(SEATS_KEPT_MS);

/// Runs no hook. The other files of this folder add the methods for their subjects.
pub(crate) struct Seats {
    pub(super) env: Arc<Environment>,
    pub(super) core: Arc<RoomCore>,
    /// Each absent player's grace period. In the registry these seats have no deadline, since one there cannot be
    /// extended.
    pub(super) away: BTreeMap<SeatId, Countdown>,
    /// Seats of reconnecting players, while the registry verifies their session tokens.
    pub(super) returning: BTreeSet<SeatId>,
    desertion: Desertion,
    /// Whether the room has been repaired or restored from a backup, and has had no connected player since.
    awaits_first_return: bool,
    /// Whether and when the room ends or sleeps without players.
    pub(crate) empty: EmptyRoom,
}

impl Seats {
    pub(crate) fn new(env: &Arc<Environment>, core: &Arc<RoomCore>, policy: WhenEmpty) -> Self {
        Self {
            env: Arc::clone(env),
            core: Arc::clone(core),
            away: BTreeMap::new(),
            returning: BTreeSet::new(),
            desertion: Desertion::default(),
            awaits_first_return: false,
            empty: EmptyRoom::new(policy),
        }
    }

    /// Sets the timers that depend on the players. Call before each iteration of the room's loop.
    pub(crate) fn plan(&mut self, timers: &mut Timers) {
        let players = self.core.player_count();
        self.empty.plan(players > 0, Instant::now);
        timers.grace = self.grace_periods().map(|(_, grace)| grace.earliest_end()).min();
        let is_deserted = !self.away.is_empty()
            && self.returning.is_empty()
            && self.away.len() >= players
            && self.core.saved_type.kind() == RoomKind::Ordinary;
        timers.deserted = self.desertion.plan(is_deserted, Instant::now);
    }

    /// Keeps strangers out. The registry offers the room again once any seat is in use.
    pub(crate) async fn mark_deserted(&mut self) {
        self.desertion = Desertion::Marked;
        if self.env.host.adapter.has_new_seat_rules().await {
            self.away.keys().for_each(|seat_id| self.release(*seat_id, KEPT_MS));
        }
    }

    pub(crate) fn has_returning(&self) -> bool {
        !self.returning.is_empty()
    }

    /// Whether somebody is about to join, watch or return.
    pub(crate) fn has_visitors(&self) -> bool {
        self.has_returning() || self.core.has_applicants()
    }

    /// The seats whose players have not returned in time.
    pub(super) fn expired(&mut self) -> Vec<SeatId> {
        let lease = Arc::clone(&self.env.host.lease);
        self.grace_periods().filter_map(|(seat, grace)| grace.is_over(&lease).then_some(*seat)).collect()
    }

    /// The grace period of each seat, except seats with a reconnect in progress.
    fn grace_periods(&mut self) -> impl Iterator<Item = (&SeatId, &mut Countdown)> {
        self.away.iter_mut().filter(|(seat, _)| !self.returning.contains(seat))
    }

    /// Takes a player out of the room. It returns each player once, so `on_leave` runs once.
    pub(crate) fn unseat(&mut self, player_id: &PlayerId) -> Option<Player> {
        let player = self.core.remove(player_id)?;
        self.env.sessions.remove(player_id, &self.core);
        self.away.remove(&player.seat_id());
        Some(player)
    }

    /// Frees a seat. The room may end if no occupied seats remain.
    pub(crate) fn free(&mut self, seat_id: SeatId) {
        self.release(seat_id, 0);
        self.empty.schedule_vacancy_check(Instant::now(), &self.env.host.lease);
    }

    pub(crate) fn release(&self, seat_id: SeatId, away_ms: u64) {
        self.env.host.seat_releases.release(self.core.room_id.clone(), seat_id, away_ms);
    }

    /// Lets a confirmed seat without a player expire, unless its token is used again.
    pub(crate) fn keep_seat_for_retry(&self, seat_id: SeatId) {
        self.release(seat_id, millis(self.core.config.reconnect_grace).max(MOVE_GRACE_MS));
    }

    /// Adds the saved players and marks them as away.
    pub(crate) fn expect_players(&self, content: &SnapshotContent, logins: &SavedLogins) -> Result<(), Ended> {
        let players: Vec<SavedPlayer> = serde_json::from_str(&content.players)
            .map_err(|error| Ended::Failed(format!("its saved players cannot be read: {error}")))?;
        let core = &self.core;
        if content.was_joined || !players.is_empty() {
            core.set_joined();
        }
        for SavedPlayer { id, seat_id, data, counts } in players {
            let player = core.new_player(id, seat_id, data);
            player.set_login(logins.on_seat(seat_id));
            player.set_counts(self.env.restarts.counts(&core.room_epoch(), seat_id).or(counts).unwrap_or_default());
            player.await_return();
            core.insert(player);
        }
        Ok(())
    }

    /// Gives the restored players the grace period or 15 s to reconnect, whichever is longer. After a failed restore
    /// the players get more time, because their clients are no longer retrying continuously.
    pub(crate) fn start_grace(&mut self, has_failed: bool) {
        let (grace, wait) = if has_failed { (FIRST_RETURN_WAIT, REPAIRED_WAIT) } else { (MOVE_GRACE, RESTORED_WAIT) };
        let grace = self.grace_of_at_least(grace);
        for player in self.core.players() {
            self.away.insert(player.seat_id(), grace);
        }
        self.awaits_first_return = has_failed;
        self.confirm_restored_seats_soon();
        self.empty.keep_during(Countdown::start(wait, &self.env.host.lease));
    }

    /// Call when a player joins or returns. After a failed restore, the time of the others begins only then.
    pub(crate) fn start_grace_of_others(&mut self) {
        if std::mem::take(&mut self.awaits_first_return) {
            let grace = self.grace_of_at_least(REPAIRED_WAIT);
            self.away.values_mut().for_each(|away| *away = grace);
        }
    }

    /// Allows time to reconnect even if the room has no grace period, since the server caused the disconnect.
    fn grace_of_at_least(&self, least: Duration) -> Countdown {
        Countdown::start(self.core.config.reconnect_grace.max(least), &self.env.host.lease)
    }

    /// If `waits` is set, keeps the empty room alive until its first player joins. A private room waits only for
    /// `RESTORED_WAIT`, because no join by room type will ever fill it.
    pub(crate) fn keep_while_empty(&mut self, waits: bool) {
        if waits && self.core.is_private {
            self.empty.keep_during(Countdown::start(RESTORED_WAIT, &self.env.host.lease));
        } else if waits {
            self.empty.keep_for_first_player();
        }
    }

    /// After a restore or a failed move, the registry gives the seats of absent players a deadline, which would pass
    /// during an outage. A confirmed seat has none.
    pub(crate) fn confirm_restored_seats_soon(&mut self) {
        self.desertion = Desertion::None;
        if self.away.is_empty() {
            return;
        }
        let env = Arc::clone(&self.env);
        let core = Arc::clone(&self.core);
        spawn(async move {
            sleep(CONFIRM_DELAY).await;
            let attempts = retry(|| async {
                let permit = env.host.registry_permits.restored_seats().await;
                env.host.with_permit(permit, &core.room_id, pin!(confirm_restored_seats(&env, &core))).await
            });
            core.gone.run_until_cancelled(attempts).await;
        });
    }
}

/// Confirms the seats of the players who have not returned yet. Skips seats that the registry refuses.
pub(crate) async fn confirm_restored_seats(env: &Environment, core: &RoomCore) -> AdapterResult<()> {
    let is_awaited = |player: Player| !player.connected();
    if !core.players().into_iter().any(is_awaited) {
        return Ok(());
    }
    // After a panic, the last run's deadlines may still be queued.
    env.host.seat_releases.flush().await;
    let mut seats = env.host.adapter.seats(&core.room_id, Consistency::Local).await?;
    seats.retain(|seat| core.player_on_seat(seat.seat_id).is_some_and(is_awaited));
    let calls = seats.into_iter().filter_map(|seat| {
        let confirmation = SeatConfirmation { room: core.room_epoch(), seat_id: seat.seat_id, token: seat.token? };
        Some(env.host.adapter.confirm_seat(confirmation))
    });
    join_all(calls).await.into_iter().filter_map(Result::err).find(AdapterError::is_temporary).map_or(Ok(()), Err)
}

/// Decides when a room whose players are all away is no longer offered to strangers.
#[derive(Debug, Default, Clone, Copy)]
enum Desertion {
    #[default]
    None,
    Since(Instant),
    Marked,
}

impl Desertion {
    /// Returns when to mark the room.
    fn plan(&mut self, is_deserted: bool, now: impl FnOnce() -> Instant) -> Option<Instant> {
        *self = match *self {
            _ if !is_deserted => Self::None,
            Self::None => Self::Since(now()),
            same => same,
        };
        if let Self::Since(time) = *self { Some(time + DESERTED_AFTER) } else { None }
    }
}
