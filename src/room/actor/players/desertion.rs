//! Keeps strangers out of a room whose players are all away. The registry offers it again once any seat is in use.

use std::time::Duration;

use tokio::time::Instant;

use crate::{
    model::{KEPT_MS, RoomKind},
    room::actor::RoomActor,
};

/// Longer than a reload, so that a lone player still meets the next one.
const WAIT: Duration = Duration::from_secs(3);

#[derive(Debug, Default, Clone, Copy)]
pub(in crate::room::actor) enum Desertion {
    #[default]
    None,
    Since(Instant),
    Marked,
}

impl RoomActor {
    pub(in crate::room::actor) fn plan_desertion(&mut self) {
        let core = self.handle.core();
        let absent = &mut self.absent;
        let is_deserted = !absent.away.is_empty()
            && absent.returning.is_empty()
            && absent.away.len() >= core.player_count()
            && core.saved_type.kind() == RoomKind::Ordinary;
        absent.desertion = match absent.desertion {
            _ if !is_deserted => Desertion::None,
            Desertion::None => Desertion::Since(Instant::now()),
            same => same,
        };
        self.timers.deserted = if let Desertion::Since(time) = absent.desertion { Some(time + WAIT) } else { None };
    }

    pub(in crate::room::actor) async fn mark_deserted(&mut self) {
        self.absent.desertion = Desertion::Marked;
        let adapter = std::sync::Arc::clone(&self.env.host.adapter);
        if adapter.has_new_seat_rules().await {
            self.absent.away.keys().for_each(|seat_id| self.release(*seat_id, KEPT_MS));
        }
    }
}
