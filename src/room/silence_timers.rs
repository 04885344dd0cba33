//! Timers that fire when a player's connection stays open, but answers no ping.

use std::{fmt, future::poll_fn, task::Poll, time::Duration};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::Player;
use crate::{model::PlayerId, room::Connection};

/// The time from an answer to the next ping.
const PING_AFTER: Duration = Duration::from_millis(3500);

/// By name. The lock only keeps a room's context `Sync`.
#[derive(Default)]
pub(super) struct SilenceTimers(Mutex<Vec<(String, BoxFuture<'static, PlayerId>)>>);

impl SilenceTimers {
    pub(crate) fn set(&mut self, name: &str, player: Player, after: Duration) {
        self.cancel(name);
        self.0.get_mut().push((name.to_owned(), Box::pin(until_silent(player, after))));
    }

    pub(crate) fn cancel(&mut self, name: &str) -> bool {
        self.0.get_mut().extract_if(.., |(known, _)| known == name).count() > 0
    }

    /// Returns the name and the player of the next timer that fires. Cancel safe.
    pub(crate) async fn next(&mut self) -> (String, PlayerId) {
        let timers = self.0.get_mut();
        poll_fn(|context| {
            for place in 0..timers.len() {
                if let Poll::Ready(player_id) = timers[place].1.as_mut().poll(context) {
                    return Poll::Ready((timers.remove(place).0, player_id));
                }
            }
            Poll::Pending
        })
        .await
    }
}

impl fmt::Debug for SilenceTimers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.lock().iter().map(|(name, _)| name)).finish()
    }
}

async fn until_silent(player: Player, after: Duration) -> PlayerId {
    loop {
        let asked = player.connection();
        match &asked {
            Some(connection) => until_unanswered(connection, after).await,
            None => sleep(after).await,
        }
        // The player may have reconnected meanwhile.
        if player.connection().is_none_or(|present| Some(present.id()) == asked.as_ref().map(Connection::id)) {
            return player.id().clone();
        }
    }
}

async fn until_unanswered(connection: &Connection, after: Duration) {
    while let Some(answer) = connection.ping() {
        if timeout(after, answer).await.is_err() {
            return;
        }
        sleep(PING_AFTER).await;
    }
    // Without pings, only its end shows that the player is gone.
    connection.closed().await;
    sleep(after).await;
}
