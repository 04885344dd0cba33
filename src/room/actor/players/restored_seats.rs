//! Keeps the registry from ending the seats of absent players after a restore or a failed move.
//!
//! The registry gives these seats a deadline, which would pass during an outage. A confirmed seat has none: the room
//! frees it when its player's [`Countdown`](crate::room::actor::Countdown) is over.

use std::{pin::pin, sync::Arc, time::Duration};

use tokio::time::sleep;

use super::{desertion::Desertion, seats::Seats};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, retry},
    model::SeatConfirmation,
    room::{Player, core::RoomCore, environment::Environment},
    util::task::{join_all, spawn},
};

/// Players who return within this time confirm their seats themselves, and wait behind no other write.
const DELAY: Duration = Duration::from_millis(200);

impl Seats {
    pub(crate) fn confirm_restored_seats_soon(&mut self) {
        self.desertion = Desertion::None;
        if self.away.is_empty() {
            return;
        }
        let env = Arc::clone(&self.env);
        let core = Arc::clone(&self.core);
        spawn(async move {
            sleep(DELAY).await;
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
