//! Ends a room from outside, because a hook blocks the room's task.
//!
//! The thread cannot be stopped. If the hook returns after all, its output is dropped and its task ends.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;

use super::{Hosting, table::ExitGuard};
use crate::{
    room::{
        Ended, Environment, RoomCore, RoomHandle,
        actor::{HOOK_LIMIT, Mailbox, Stop, WeakMailbox, park_failed, unregister},
        faults::watchdog::{Supervisor, WatchedRoom},
        left_message,
    },
    util::task::spawn,
};

/// How long a hook may block a room that is to be disposed of or abandoned. An operator's command waits for 5 s.
const STOP_LIMIT: Duration = Duration::from_secs(4);

impl Hosting {
    /// Puts a new room under the watchdog.
    pub(super) fn watch(self: &Arc<Self>, room: &RoomHandle, mailbox: &Mailbox) -> Arc<WatchedRoom> {
        let mailbox = Mutex::new(Some(mailbox.downgrade()));
        let supervisor = RoomSupervisor { hosting: Arc::downgrade(self), room: room.clone(), mailbox };
        WatchedRoom::new(Arc::clone(room.core_arc()), self.local.env.host.health.clone(), Box::new(supervisor))
    }
}

struct RoomSupervisor {
    hosting: Weak<Hosting>,
    room: RoomHandle,
    /// `None` once the supervisor has ended the room.
    mailbox: Mutex<Option<WeakMailbox>>,
}

impl Supervisor for RoomSupervisor {
    fn wake_rooms(&self) {
        if let Some(hosting) = self.hosting.upgrade() {
            hosting.table.rooms().iter().for_each(RoomHandle::wake_task);
        }
    }

    fn hook_blocks(&self, hook: &'static str, blocked_for: Duration) {
        let core = self.room.core();
        let stop = self.room.requested_stop();
        let Some(hosting) = self.hosting.upgrade().filter(|_| !self.room.has_ended()) else { return };
        let is_due = blocked_for >= limit(stop.as_ref(), hosting.local.options.migration_timeout);
        let Some(mailbox) = self.mailbox.lock().take_if(|_| is_due) else { return };
        let reason = format!("{hook} has not returned for {} s", blocked_for.as_secs());
        let ended = core.ended.get_or_init(|| {
            let ended = outcome(stop, core.saved_version() > 0, reason.clone());
            hosting.local.env.tally.ended(core, &ended);
            ended
        });
        core.outbox.close();
        self.room.stop(Stop::Abandon(reason));
        let exit = ExitGuard { table: Arc::clone(&hosting.table), core: Arc::clone(self.room.core_arc()) };
        let ended = ended.clone();
        spawn(async move {
            let env = &hosting.local.env;
            let core = &exit.core;
            tracing::error!(room = %core.room_id, hook, %ended, "a room is ended although its hook is still running");
            update_registry(env, core, &ended).await;
            if let Some(mailbox) = mailbox.upgrade() {
                mailbox.return_messages(env, core).await;
            }
            dismiss_players(env, core, &ended);
            drop(exit);
            hosting.compare_soon();
        });
    }
}

/// How long a hook may block its room.
fn limit(stop: Option<&Stop>, migration_timeout: Duration) -> Duration {
    match stop {
        None => HOOK_LIMIT,
        // Leave time to park the room before the drain gives up.
        Some(Stop::Park) => HOOK_LIMIT.min(migration_timeout / 10 * 9),
        Some(_) => STOP_LIMIT,
    }
}

fn outcome(stop: Option<Stop>, is_saved: bool, reason: String) -> Ended {
    match stop {
        // No other server of this release may try: it would probably lose a thread too.
        None | Some(Stop::Park) if is_saved => Ended::GivenUp(reason),
        None | Some(Stop::Park) => Ended::Failed(reason),
        Some(stop) => stop.into(),
    }
}

async fn update_registry(env: &Environment, core: &RoomCore, ended: &Ended) {
    match ended {
        Ended::GivenUp(reason) => _ = park_failed(env, core, reason.clone(), true).await,
        Ended::Disposed(reason) | Ended::Failed(reason) => _ = unregister(env, core, reason).await,
        _ => {}
    }
    if let Some(standby) = env.host.standby.get() {
        if !ended.goes_on() {
            standby.withdraw(&core.room_epoch());
        }
        standby.release(&core.room_epoch());
    }
}

fn dismiss_players(env: &Environment, core: &RoomCore, ended: &Ended) {
    let reason = if let Ended::Disposed(reason) = ended { reason.as_str() } else { "the room does not respond" };
    let left = left_message(&core.room_id, reason, ended.goes_on());
    for member in core.audience() {
        if !(ended.goes_on() && member.connection.gateway_reconnects()) {
            member.connection.send(left.clone());
        }
        core.remove_spectator(member.connection.id());
    }
    for player in core.players() {
        env.sessions.remove(player.id(), core);
        core.remove(player.id());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocked_room_is_parked_after_a_minute_if_saved() {
        assert_eq!(limit(None, Duration::from_secs(10)), Duration::from_mins(1));
        assert_eq!(outcome(None, true, String::new()), Ended::GivenUp(String::new()));
        assert_eq!(outcome(None, false, String::new()), Ended::Failed(String::new()));
    }
}
