//! Adds and dismisses spectators. A spectator has no seat, is not in the registry and triggers only the checks of an entry.

use serde_json::Value;

use super::joining::watch_connection;
use crate::room::{
    JoinError,
    actor::{Hook, PlayerJoin, RoomActor, SeatEntry},
};

impl RoomActor {
    /// Adds a spectator unless the game refuses it or the limit is reached.
    pub(super) async fn add_spectator(&mut self, join: PlayerJoin, admission: Value) {
        let PlayerJoin { player_id, data, entry } = join;
        let SeatEntry { seat_id, connection, respond, reply, .. } = entry;
        let spectator = self.core().new_player(player_id.clone(), seat_id, connection.arrival().order(data));
        spectator.connect(connection.clone(), String::new());
        if self.core().config.spectators > 0 {
            spectator.set_admission(Some(admission));
            let Some(checked) = self.run_hook(Hook::Watch(&spectator)).await else { return };
            spectator.set_admission(None);
            match checked {
                Ok(()) => {}
                Err(error) if error.is_fatal() => {
                    let _ = reply.send(Err(JoinError::Internal("the room failed during the join".to_owned())));
                    return self.check(Err(error)).await;
                }
                // After `JoinError::Refused`, a call by type would create a room.
                Err(refusal) => return drop(reply.send(Err(JoinError::Invalid(refusal.to_string())))),
            }
        }
        let core = self.handle.core();
        if !core.insert_spectator(&connection, spectator.clone()) {
            let refusal = match core.config.spectators {
                0 => JoinError::NotFound("nobody can watch this room".to_owned()),
                // Return a retryable error: this spectator's own dead connection may still count toward the limit.
                most => JoinError::Unavailable(format!("{most} are watching this room already: try again later")),
            };
            let _ = reply.send(Err(refusal));
            return;
        }
        let joined = self.game.joined(player_id, String::new(), self.script.is_some());
        if let Some(response) = respond(&joined) {
            connection.send(response);
        }
        self.rollback.tell_spectator(&connection);
        let _ = reply.send(Ok(joined));
        self.work.push(watch_connection(&spectator, connection));
    }
}
