//! The hooks of a `sync` room. Each call checks everything before it changes anything.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    calls::{Call, Event, Group, Kick, Receivers, TimerChange, Write},
    keys::{Entries, Keys, check_name, check_value},
    roster::Roster,
    rules::{Rules, RulesByType},
    spaces::{Spaces, Writer},
};
use crate::{
    game::Room,
    model::PlayerId,
    room::{Player, RoomContext, RoomError},
};

/// The timer that the host sets.
const TIMER: &str = "timer";
/// The timer that runs while the host is away.
const HOST_AWAY: &str = "hostAway";
/// The timer that fires when the host's connection has stayed open, but silent.
const HOST_SILENT: &str = "hostSilent";
/// How long a ping may stay unanswered before the host counts as away. A lossy line repeats a packet five times by then.
const SILENCE_MAX: Duration = Duration::from_secs(7);
/// The host's least time to return after a restore, when its client may have to find the room first.
const RESTORED_HOST_WAIT: Duration = Duration::from_secs(15);
const PLAYER_DATA_BYTES_MAX: usize = 1024;
const EVENT_BYTES_MAX: usize = 16 * 1024;
const REASON_BYTES_MAX: usize = 256;
const ONLY_THE_HOST: &str = "only the host may do this";
const METADATA_BYTES_MAX: usize = 2048;

/// With `STEPS`, clients learn the tick of each state, and can interpolate.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct SyncRoom<const STEPS: bool> {
    roster: Roster,
    spaces: Spaces,
    timer: Option<Timer>,
    /// Whether the host has locked the room.
    locked: bool,
    #[serde(skip)]
    rules: Rules,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Timer {
    Running,
    Ended,
}

/// Everybody's `room.state`.
#[derive(Serialize)]
struct View<'a> {
    host: Option<&'a PlayerId>,
    locked: bool,
    players: BTreeMap<&'a PlayerId, PlayerView<'a>>,
    shared: &'a Keys,
    timer: Option<Timer>,
}

#[derive(Serialize)]
struct PlayerView<'a> {
    connected: bool,
    data: &'a Value,
    keys: Option<&'a Keys>,
    order: u64,
    team: Option<usize>,
}

impl<const STEPS: bool> Room for SyncRoom<STEPS> {
    type Input = Call;
    const SHOWN_TIMERS: &[&str] = &[TIMER];
    const STEPS: bool = STEPS;

    fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.rules = rules(ctx);
        Ok(())
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        self.rules = rules(ctx);
        self.locked &= ctx.is_locked();
        // An imported room may have other players than its state names.
        self.retain_players(|id| ctx.player(id).is_some());
        for player in ctx.players() {
            self.add_player(&player);
        }
        if self.roster.host.is_some() {
            ctx.set_timer(HOST_AWAY, self.host_wait().max(RESTORED_HOST_WAIT), &());
        } else {
            ctx.cancel_timer(HOST_AWAY);
        }
        Ok(())
    }

    fn check_join(&self, _: &RoomContext, player: &Player) -> Result<(), RoomError> {
        check_value(&player.data(), PLAYER_DATA_BYTES_MAX).map_err(|problem| format!("playerData: {problem}"))?;
        Ok(())
    }

    fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.add_player(player);
        self.fill_vacancy(ctx);
        // A player whose join a crash has undone would return without its data.
        ctx.save();
        Ok(())
    }

    fn on_disconnect(&mut self, ctx: &mut RoomContext, player: &Player) {
        self.roster.note(player);
        if self.roster.is_host(player.id()) {
            ctx.set_timer(HOST_AWAY, self.host_wait(), &());
        }
    }

    fn on_reconnect(&mut self, ctx: &mut RoomContext, player: &Player) {
        self.roster.note(player);
        if self.roster.is_host(player.id()) {
            self.watch_host(ctx);
        }
        self.fill_vacancy(ctx);
    }

    fn on_leave(&mut self, ctx: &mut RoomContext, player: &Player, _: &str) {
        self.retain_players(|id| id != player.id());
        self.fill_vacancy(ctx);
        if !self.roster.members.is_empty() {
            ctx.save();
        } else if self.locked && self.rules.outlives_players {
            // Nobody could enter to unlock it.
            self.unlock(ctx);
        }
    }

    fn on_timer(&mut self, ctx: &mut RoomContext, name: &str, _: Value) {
        match name {
            TIMER => self.timer = Some(Timer::Ended),
            HOST_SILENT => self.replace_silent_host(ctx),
            _ => self.set_host(ctx, self.roster.successor()),
        }
    }

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, call: Call) -> Result<(), RoomError> {
        self.on_request(ctx, player, call).map(drop)
    }

    fn on_request(&mut self, ctx: &mut RoomContext, player: &Player, call: Call) -> Result<Value, RoomError> {
        Ok(self.handle(ctx, player.id(), call)?.into())
    }

    fn view(&self) -> impl Serialize {
        let players = self.roster.members.iter().map(|(id, member)| {
            let connected = member.is_connected;
            let keys = self.spaces.mine.get(id);
            (id, PlayerView { connected, data: &member.data, keys, order: member.order, team: member.team })
        });
        let host = self.roster.host.as_ref();
        let shared = &self.spaces.shared;
        View { host, locked: self.locked, players: players.collect(), shared, timer: self.timer }
    }

    fn view_for(&self, player: &PlayerId) -> impl Serialize {
        self.spaces.own_view(player, self.roster.is_host(player))
    }
}

impl<const STEPS: bool> SyncRoom<STEPS> {
    /// Returns `false` if a valid call finds an expected value changed, or a player gone or away.
    fn handle(&mut self, ctx: &mut RoomContext, sender: &PlayerId, call: Call) -> Result<bool, String> {
        self.roster.set_silent(sender, false);
        if !matches!(call, Call::Set(_) | Call::Emit(_)) {
            if !self.roster.is_host(sender) {
                return Err(ONLY_THE_HOST.to_owned());
            }
            // A host may kick a whole room at once. Each kick takes a join first.
            if !matches!(call, Call::Kick(_)) {
                self.roster.charge(sender, ctx.clock().boot())?;
            }
        }
        match call {
            Call::Set(set) => return self.set(ctx, sender, set.into_write()?),
            Call::Emit(event) => return self.emit(ctx, sender, event),
            Call::Kick(kick) => return kick_player(ctx, sender, kick),
            Call::HandOver(named) => return Ok(self.hand_over(ctx, named.and_then(|named| named.player))),
            Call::KeepHost => self.keep_host(ctx),
            Call::Lock => self.lock(ctx),
            Call::Unlock => self.unlock(ctx),
            Call::SetMetadata(changes) => set_metadata(ctx, changes)?,
            Call::SetTimer(timer) => self.change_timer(ctx, timer.change()?),
            Call::CancelTimer => self.change_timer(ctx, TimerChange::Cancel),
        }
        Ok(true)
    }

    fn set(&mut self, ctx: &mut RoomContext, sender: &PlayerId, write: Write) -> Result<bool, String> {
        let Write { changes, expected, saves, cleared, timer } = write;
        // First, because a former host has lost the rights that its write may need.
        if expected.as_ref().and_then(|expected| expected.host.as_ref()).is_some_and(|host| !self.roster.is_host(host))
        {
            return Ok(false);
        }
        let is_host = self.roster.is_host(sender);
        let needs_host = timer.is_some() || !cleared.is_empty();
        if needs_host && !is_host {
            return Err(format!("clear, setTimer and cancelTimer: {ONLY_THE_HOST}"));
        }
        let may_write_shared = is_host || !self.rules.only_host_writes_shared;
        let writer = Writer { id: sender, is_host, may_write_shared, seats: ctx.max_players() };
        let write = self.spaces.check(&writer, cleared, changes)?;
        if let Some(expected) = expected
            && !self.spaces.has(&writer, expected)?
        {
            return Ok(false);
        }
        self.roster.charge_bytes(sender, write.bytes(), ctx.clock().boot())?;
        if saves || timer.is_some() {
            self.roster.charge(sender, ctx.clock().boot())?;
            ctx.save();
        }
        self.spaces.write(write);
        if let Some(change) = timer {
            self.change_timer(ctx, change);
        }
        Ok(true)
    }

    fn emit(&mut self, ctx: &RoomContext, sender: &PlayerId, Event { name, data, to }: Event) -> Result<bool, String> {
        check_name(&name).map_err(|problem| format!("type: {problem}"))?;
        let bytes = check_value(&data, EVENT_BYTES_MAX).map_err(|problem| format!("data: {problem}"))?;
        self.roster.charge_bytes(sender, bytes, ctx.clock().boot())?;
        let message = json!({ "from": sender, "data": data });
        // `send` serializes first, also for each of thousands of invented ids.
        let send = |id: &PlayerId| ctx.player(id).is_some() && ctx.send(id, &name, &message);
        Ok(match to {
            Receivers::Group(group @ (Group::All | Group::Others)) => {
                ctx.broadcast(&name, &message, matches!(group, Group::Others).then_some(sender));
                true
            }
            Receivers::Group(Group::Host) => self.roster.host.as_ref().is_some_and(send),
            Receivers::Players(ids) => ids.iter().filter(|id| send(id)).count() == ids.len(),
        })
    }

    fn hand_over(&mut self, ctx: &mut RoomContext, named: Option<PlayerId>) -> bool {
        let next = named.or_else(|| self.roster.successor()).filter(|id| self.roster.is_connected(id));
        next.map(|next| self.set_host(ctx, Some(next))).is_some()
    }

    fn fill_vacancy(&mut self, ctx: &mut RoomContext) {
        if self.roster.host.is_none() {
            self.set_host(ctx, self.roster.successor());
        }
    }

    fn set_host(&mut self, ctx: &mut RoomContext, host: Option<PlayerId>) {
        // Nobody acts as the host, or sees its keys, before a crash can no longer undo the choice.
        if host.is_some() {
            ctx.save();
        }
        self.roster.keeps_host &= self.roster.host == host;
        self.roster.host = host;
        self.watch_host(ctx);
    }

    fn keep_host(&mut self, ctx: &mut RoomContext) {
        self.roster.keeps_host = true;
        self.watch_host(ctx);
        ctx.save();
    }

    fn host_wait(&self) -> Duration {
        if self.roster.keeps_host { self.rules.kept_host_wait } else { self.rules.host_wait }
    }

    /// Starts the waits for the host anew.
    fn watch_host(&self, ctx: &mut RoomContext) {
        ctx.cancel_timer(HOST_AWAY);
        match self.roster.host.as_ref().and_then(|id| ctx.player(id)) {
            Some(host) => ctx.set_silence_timer(HOST_SILENT, &host, SILENCE_MAX.saturating_add(self.host_wait())),
            None => _ = ctx.cancel_timer(HOST_SILENT),
        }
    }

    fn replace_silent_host(&mut self, ctx: &mut RoomContext) {
        let Some(host) = self.roster.host.clone() else { return };
        let successor = self.roster.successor();
        // No hook tells of its next packet, so a connected host stays unless somebody can follow.
        if successor.is_none() && self.roster.is_connected(&host) {
            return self.watch_host(ctx);
        }
        self.roster.set_silent(&host, true);
        self.set_host(ctx, successor);
    }

    // The lock itself is in the room's record, which is written after a save. So `lock` saves and `unlock` does not:
    // after a crash, the record is never locked without the state knowing it.
    fn lock(&mut self, ctx: &RoomContext) {
        self.locked = true;
        ctx.lock();
        ctx.save();
    }

    fn unlock(&mut self, ctx: &RoomContext) {
        self.locked = false;
        ctx.unlock();
    }

    fn change_timer(&mut self, ctx: &mut RoomContext, change: TimerChange) {
        self.timer = match change {
            TimerChange::Set(after) => {
                ctx.set_timer(TIMER, after, &());
                Some(Timer::Running)
            }
            TimerChange::Cancel => {
                ctx.cancel_timer(TIMER);
                None
            }
        };
        ctx.save();
    }

    fn add_player(&mut self, player: &Player) {
        self.roster.note(player);
        self.spaces.add_player(player.id());
    }

    fn retain_players(&mut self, stays: impl Fn(&PlayerId) -> bool) {
        self.roster.retain(&stays);
        self.spaces.retain_players(&stays);
    }
}

fn rules(ctx: &RoomContext) -> Rules {
    ctx.shared::<RulesByType>().get(ctx.room_type()).copied().unwrap_or_default()
}

fn kick_player(ctx: &RoomContext, host: &PlayerId, Kick { player, reason }: Kick) -> Result<bool, String> {
    if player == *host {
        return Err("the host cannot kick itself: leave instead".to_owned());
    }
    let reason = reason.filter(|reason| !reason.is_empty()).unwrap_or_else(|| "kicked by the host".to_owned());
    if reason.len() > REASON_BYTES_MAX {
        return Err(format!("reason: it may have {REASON_BYTES_MAX} bytes"));
    }
    let is_present = ctx.player(&player).is_some();
    if is_present {
        ctx.kick(&player, &reason);
        ctx.save();
    }
    Ok(is_present)
}

fn set_metadata(ctx: &RoomContext, changes: Entries) -> Result<(), String> {
    let mut entries = ctx.metadata().entries().clone();
    // A queue's own key takes none of the game's space, and `replace_metadata` keeps it.
    entries.remove("$match");
    let mut keys = Keys::from(entries);
    keys.write(keys.check(changes, METADATA_BYTES_MAX).map_err(|problem| format!("metadata: {problem}"))?);
    ctx.replace_metadata(&keys.into_entries().into_iter().collect());
    Ok(())
}
