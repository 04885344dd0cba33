//! Turns errors of the backend into errors for players.

use crate::{adapter::AdapterError, model::RoomId, registry::Rejection, room::JoinError};

/// The error that a player gets when a call of the backend fails.
pub(super) fn refusal(error: AdapterError) -> JoinError {
    let text = error.to_string();
    match error {
        AdapterError::Rejected(rejection) => match rejection {
            Rejection::RoomUnknown(room_id) | Rejection::RoomFull(room_id) | Rejection::RoomLocked(room_id) => {
                room_not_open(&room_id)
            }
            Rejection::SeatUnknown(_) | Rejection::TokenMismatch(_) => JoinError::NotFound(text),
            Rejection::RoomOrphaned(_)
            | Rejection::RoomParked(_)
            | Rejection::RoomOwned(_)
            | Rejection::NoCapacity(_)
            | Rejection::ServerFull(_)
            | Rejection::ServerDraining(_)
            | Rejection::ServerUnknown(_)
            | Rejection::RoomFailed { .. }
            | Rejection::StoreFull
            | Rejection::TooManyReservations => JoinError::Unavailable(text),
            Rejection::Invalid(_) => JoinError::Invalid(text),
            _ => JoinError::Internal(text),
        },
        AdapterError::TooLarge { .. } => JoinError::Invalid(text),
        AdapterError::Damaged(_) => JoinError::Internal(text),
        _ => JoinError::Unavailable(text),
    }
}

/// Builds the error for a room that is missing, full or locked. The text matches `@esengine/server`.
pub(crate) fn room_not_open(room_id: &RoomId) -> JoinError {
    JoinError::NotFound(format!("room {room_id} not found or is full/locked"))
}

/// Whether the error means that the player's seat is gone and a new seat is needed.
pub(super) fn is_seat_lost(error: &AdapterError) -> bool {
    matches!(
        error,
        AdapterError::Fenced { .. }
            | AdapterError::Rejected(
                Rejection::SeatUnknown(_)
                    | Rejection::TokenMismatch(_)
                    | Rejection::RoomUnknown(_)
                    | Rejection::RoomOwned(_)
            )
    )
}

/// Whether the error means that the room accepts no players, so the join should try another room of the same type.
pub(super) fn is_room_closed(error: &AdapterError) -> bool {
    matches!(
        error,
        AdapterError::Rejected(Rejection::RoomUnknown(_) | Rejection::RoomFull(_) | Rejection::RoomLocked(_))
    )
}
