//! The retry policy for joins, including all limits on attempts. Pure.

use std::time::Duration;

use crate::{
    model::RoomId,
    room::{JoinError, Redirect},
};

/// Maximum number of consecutive join attempts that may fail because the room has just ended or filled up.
pub(crate) const ROOMS_TRIED_MAX: usize = 4;
/// Limit on redirects for a room that keeps moving.
const HOPS_MAX: usize = 7;
/// Maximum number of other rooms to try after a join by type is refused.
const REFUSALS_MAX: usize = 3;
/// Maximum attempts for a registry command whose outcome is unknown.
pub(crate) const SENDINGS_MAX: usize = 3;
/// No new join attempt starts after this time, so that the response arrives before ESEngine's client times out at 30 s.
pub(crate) const CALL_MAX: Duration = Duration::from_secs(20);
/// Time limit for starting join attempts while this server is not serving, used instead of `CALL_MAX`. Longer than a
/// leader election.
const OWN_OUTAGE_MAX: Duration = Duration::from_secs(5);

/// The kind of entry request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A client joins as a player or spectator. It has no seat yet, so the join usually fails rather than waits if the
    /// room is unavailable.
    Join,
    /// A client reconnects to its seat.
    Reconnect,
    /// The gateway reconnects a player automatically. No client waits for a response.
    Return,
}

/// Why an attempt failed.
#[derive(Debug)]
pub(crate) enum Setback {
    /// The room ended here before admitting the player. Holds the error to return if the retries run out.
    RoomEnded(JoinError),
    /// Another server reports that the room has moved.
    Moved(Box<Redirect>),
    /// The server of this redirect cannot be reached.
    NotReached(Box<Redirect>),
    /// A join by type gives this room up, because the link to its server is cut.
    Blocked(RoomId),
    Failed(JoinError),
}

impl From<JoinError> for Setback {
    fn from(error: JoinError) -> Self {
        Self::Failed(error)
    }
}

/// The action after a failed attempt. The player gets the contained error if the action is not possible.
#[derive(Debug)]
pub(crate) enum Next {
    /// Try again on this server, for the same seat.
    Repeat,
    /// Retry on the server that the room has moved to.
    Follow,
    /// Try another room, if the join is by type.
    OtherRoom(JoinError),
    /// Let the gateway wait for the room, then try again.
    Wait(JoinError),
    /// If the room is orphaned, let the gateway wait for it, then try again.
    WaitIfOrphaned(JoinError),
    Fail(JoinError),
}

/// The retry state of one request.
#[derive(Debug)]
pub(crate) struct Policy {
    kind: Kind,
    ended_in_a_row: usize,
    hops: usize,
    refused_by: Vec<RoomId>,
    /// The refusal because of which the join tries its present room.
    refusal: Option<JoinError>,
    has_made_room: bool,
}

impl Policy {
    pub(crate) fn new(kind: Kind) -> Self {
        Self { kind, ended_in_a_row: 0, hops: 0, refused_by: Vec::new(), refusal: None, has_made_room: false }
    }

    pub(crate) fn after(&mut self, setback: Setback) -> Next {
        let ended = std::mem::take(&mut self.ended_in_a_row) + 1;
        match setback {
            Setback::RoomEnded(_) if ended < ROOMS_TRIED_MAX => {
                self.ended_in_a_row = ended;
                Next::Repeat
            }
            Setback::Moved(_) => {
                self.hops += 1;
                let moving = || JoinError::Unavailable("the room is moving: try again".to_owned());
                match self.kind {
                    _ if self.hops < HOPS_MAX => Next::Follow,
                    Kind::Join => Next::Fail(moving()),
                    Kind::Reconnect | Kind::Return => Next::Wait(moving()),
                }
            }
            Setback::NotReached(redirect) => {
                let server = redirect.server_id.map_or(redirect.address, |server_id| server_id.to_string());
                Next::Wait(JoinError::Unavailable(format!(
                    "server {server} has the room and does not answer: try again"
                )))
            }
            Setback::Blocked(room_id) => {
                let error = JoinError::Unavailable(format!("the server of room {room_id} is not reached: try again"));
                if self.may_try_other_room(room_id) { Next::OtherRoom(error) } else { Next::Fail(error) }
            }
            Setback::RoomEnded(error) | Setback::Failed(error) => self.after_error(error),
        }
    }

    /// Records a room that has failed. If a newly created one has, any other would fail too.
    fn may_try_other_room(&mut self, failed: RoomId) -> bool {
        let may_try = self.refused_by.len() < REFUSALS_MAX && !self.has_made_room;
        self.refused_by.extend(may_try.then_some(failed));
        may_try
    }

    fn after_error(&mut self, error: JoinError) -> Next {
        match &error {
            JoinError::Refused { room_id, .. } if self.may_try_other_room(room_id.clone()) => {
                self.refusal = Some(error.clone());
                Next::OtherRoom(error)
            }
            // The player has not asked for the other room, so its end must not hide the reason.
            JoinError::NotFound(_) if let Some(refusal) = self.refusal.take() => self.after_error(refusal),
            JoinError::Unavailable(_) if self.kind == Kind::Join => Next::WaitIfOrphaned(error),
            JoinError::Unavailable(_) => Next::Wait(error),
            _ => Next::Fail(error),
        }
    }

    /// Whether the request has timed out. The gateway enforces its own timeout for `Kind::Return`.
    pub(crate) fn is_too_late(&self, waited: Duration, is_serving: bool) -> bool {
        self.kind != Kind::Return && waited >= if is_serving { CALL_MAX } else { OWN_OUTAGE_MAX }
    }

    pub(crate) fn was_refused_by(&self, room_id: &RoomId) -> bool {
        self.refused_by.contains(room_id)
    }

    /// Records that a room was created for the player after a refusal.
    pub(crate) fn made_room(&mut self) {
        self.has_made_room = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::RoomRegistration;

    fn setback(number: u8) -> Setback {
        let room = RoomRegistration::sample("arena-1", 1);
        let unavailable = JoinError::Unavailable(String::new());
        match number {
            0 => Setback::RoomEnded(unavailable),
            1 => Setback::Moved(Redirect::to(&room, None).into()),
            2 => JoinError::Refused { room_id: room.room_id, reason: String::new() }.into(),
            3 => Setback::NotReached(Redirect::to(&room, None).into()),
            4 => unavailable.into(),
            _ => Setback::Blocked(room.room_id),
        }
    }

    #[test]
    fn refusal_is_the_answer_if_the_room_made_instead_has_ended() {
        let mut policy = Policy::new(Kind::Join);
        let gone = || JoinError::NotFound(String::new()).into();
        assert!(matches!(policy.after(setback(2)), Next::OtherRoom(_)));
        assert!(matches!(policy.after(gone()), Next::OtherRoom(JoinError::Refused { .. })));
        policy.made_room();
        assert!(matches!(policy.after(gone()), Next::Fail(JoinError::Refused { .. })));
    }

    proptest::proptest! {
        #[test]
        fn retries_are_bounded_and_reconnects_wait_for_unavailable_rooms(
            kind in proptest::sample::select(&[Kind::Join, Kind::Reconnect, Kind::Return][..]),
            setbacks in proptest::collection::vec(0_u8..6, 0..100),
        ) {
            let mut policy = Policy::new(kind);
            let mut repeats = 0;
            let mut follows = 0;
            let mut others = 0;
            for number in setbacks.into_iter().filter(|number| kind == Kind::Join || *number < 5) {
                let next = policy.after(setback(number));
                repeats = if matches!(next, Next::Repeat) { repeats + 1 } else { 0 };
                follows += usize::from(matches!(next, Next::Follow));
                others += usize::from(matches!(next, Next::OtherRoom(_)));
                assert!(repeats < ROOMS_TRIED_MAX && follows < HOPS_MAX && others <= REFUSALS_MAX);
                let gives_up = matches!(next, Next::Fail(JoinError::Unavailable(_)) | Next::WaitIfOrphaned(_));
                assert!(kind == Kind::Join || !gives_up);
            }
        }
    }
}
