//! The requests that a gateway passes to the manager's join loop, and their results.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    budget::RoomBudget,
    policy::{Kind, Setback},
    session::Session,
};
use crate::{
    model::{Names, Public, RoomId, SeatId, ServerId},
    room::{Connection, JoinError, JoinRequest, JoinTarget, JoinedRoom, Redirect, Responder, SessionToken},
    util::key_order::KeyOrder,
};

/// A player's request to join, watch or reconnect.
pub(crate) struct EntryRequest {
    pub(crate) goal: Goal,
    pub(crate) player: Requester,
    /// Whether the gateway is reconnecting the player automatically.
    pub(crate) is_return: bool,
    /// The room's former owner, if the player's session there just ended because the room moved.
    pub(crate) moved_from: Option<ServerId>,
    /// When the gateway began to wait for the room's owner. That time counts toward the wait for the next owner.
    pub(crate) began: Option<Instant>,
}

pub(crate) enum Goal {
    Join(Box<Join>),
    /// Reconnect with a session token. `unreachable` is the address of a server to which the player could not connect.
    Reconnect {
        token: String,
        unreachable: Option<String>,
    },
}

/// A join and the state kept between its attempts.
pub(crate) struct Join {
    /// Holds the target and reservation for the next attempt.
    pub(crate) request: JoinRequest,
    /// The player's own rooms, if it asks for another one.
    pub(crate) avoided: Vec<RoomId>,
    /// Whether a seat may already be held for this player id, because the client followed a redirect but dropped the
    /// reservation.
    pub(crate) may_have_held_seat: bool,
    /// The seats that were held for the player when the join began. `None` unless its address hash is that of its id.
    pub(crate) held_seats: Option<Vec<(RoomId, SeatId)>>,
    pub(crate) budget: RoomBudget,
    /// The fallback target if the first room refuses the player or is lost with its server.
    pub(crate) wanted: Option<Public<JoinTarget>>,
    /// The order of the keys in the options of its targets.
    pub(crate) options_order: KeyOrder,
    names_room: bool,
}

/// The recipient of the join response.
pub(crate) struct Requester {
    pub(crate) connection: Connection,
    /// Builds the join response. Shared between attempts, so that it can be reused if a room ends before responding.
    pub(crate) respond: Arc<Mutex<Option<Responder>>>,
}

/// The result of a successful [`EntryRequest`].
pub(crate) enum Entered {
    /// The player is seated. The room sends the response.
    Seated(JoinedRoom, Arc<dyn Session>),
    /// The player must connect to another server.
    Redirected(Redirect),
}

/// The result of one attempt to enter a room.
pub(crate) type Attempt = Result<Entered, Setback>;

/// The gateway operations that the join loop uses.
pub(crate) trait PlayerGateway: Send {
    /// Relays the player to the redirect's server, unless the client must follow the redirect itself. `goal` is `&mut`
    /// only because it is not `Sync`.
    fn relay<'a>(&'a mut self, _goal: &'a mut Goal, redirect: Redirect) -> BoxFuture<'a, Attempt> {
        Box::pin(async move { Ok(Entered::Redirected(redirect)) })
    }

    /// Returns a redirect to the room's owner, if the player can follow redirects. Used when the registry shows the
    /// room as full or locked. The join may still succeed if the player is already in the room or a seat is about to be
    /// free. Only the owner can detect these cases.
    fn ask_owner<'a>(&'a mut self, _room_id: &'a RoomId) -> BoxFuture<'a, Option<Redirect>> {
        Box::pin(async move { None })
    }

    /// Waits before retrying a room whose owner is unreachable. Returns `false` to give up. `deadline` applies to
    /// client calls, but not to automatic reconnects.
    fn wait_to_retry<'a>(&'a mut self, _room_id: &'a RoomId, _deadline: Instant) -> BoxFuture<'a, bool> {
        Box::pin(async move { false })
    }
}

/// A no-op gateway. Used when the client or another server's gateway handles redirects and retries.
pub(crate) struct NoGateway;

impl PlayerGateway for NoGateway {}

impl Join {
    /// Creates a join, rejecting targets whose names are reserved for internal use. This is the only constructor, so
    /// every join is checked.
    pub(crate) fn parse(request: JoinRequest) -> Result<Self, JoinError> {
        request.target.check_names()?;
        let names_room = request.target.room_id().is_some();
        Ok(Self {
            request,
            avoided: Vec::new(),
            may_have_held_seat: false,
            held_seats: None,
            budget: RoomBudget::Unlimited,
            wanted: None,
            options_order: KeyOrder::Unknown,
            names_room,
        })
    }

    /// Aims a join by type at the newest of the player's own rooms, or away from all of them.
    pub(crate) fn set_own_rooms(&mut self, mut rooms: Vec<RoomId>, returns: bool) {
        if !returns {
            self.avoided = rooms;
        } else if let Some(room_id) = rooms.pop() {
            self.request.target = JoinTarget::Room(room_id);
            self.request.reservation = Some(SeatId::OWN);
        }
    }

    /// Goes on as a newcomer's join after the player's seat has turned out to be gone. Returns whether it does.
    pub(crate) fn give_up_return(&mut self) -> bool {
        let Some(wanted) = self.wanted.clone().filter(|_| self.request.reservation == Some(SeatId::OWN)) else {
            return false;
        };
        self.request.target = wanted.into_inner();
        self.request.reservation = None;
        self.names_room = false;
        true
    }
}

impl Goal {
    /// Whether any open room of a type will do.
    pub(crate) fn is_join_by_type(&self) -> bool {
        let Self::Join(join) = self else { return false };
        !join.names_room && !join.request.watches && matches!(join.wanted.as_deref(), Some(JoinTarget::Type { .. }))
    }
}

impl EntryRequest {
    pub(crate) fn join(mut join: Join) -> Self {
        let respond = std::mem::replace(&mut join.request.respond, Box::new(|_| None));
        Self::new(join.request.connection.clone(), respond, Goal::Join(Box::new(join)))
    }

    pub(crate) fn reconnect(
        token: String,
        unreachable: Option<String>,
        connection: Connection,
        respond: Responder,
    ) -> Self {
        Self::new(connection, respond, Goal::Reconnect { token, unreachable })
    }

    fn new(connection: Connection, respond: Responder, goal: Goal) -> Self {
        Self {
            goal,
            player: Requester { connection, respond: Arc::new(Mutex::new(Some(respond))) },
            is_return: false,
            moved_from: None,
            began: None,
        }
    }

    pub(crate) fn kind(&self) -> Kind {
        match self.goal {
            _ if self.is_return => Kind::Return,
            Goal::Join(_) => Kind::Join,
            Goal::Reconnect { .. } => Kind::Reconnect,
        }
    }

    pub(crate) fn is_join_call(&self) -> bool {
        self.kind() == Kind::Join
    }

    /// The target room of the next attempt; `None` for a join by type.
    pub(crate) fn room_id(&self) -> Option<RoomId> {
        match &self.goal {
            Goal::Join(join) => join.request.target.room_id().cloned(),
            Goal::Reconnect { token, .. } => Some(SessionToken::parse(token)?.0),
        }
    }

    /// The address to which a reconnecting player could not connect.
    pub(crate) fn unreachable(&self) -> Option<&str> {
        let Goal::Reconnect { unreachable, .. } = &self.goal else { return None };
        unreachable.as_deref()
    }

    pub(crate) fn take_unreachable(&mut self) -> Option<String> {
        let Goal::Reconnect { unreachable, .. } = &mut self.goal else { return None };
        unreachable.take()
    }

    /// Sets the room of the next attempt. Does nothing for a reconnect, whose token names the room.
    pub(crate) fn aim_at(&mut self, room_id: RoomId, reservation: Option<SeatId>) {
        if let Goal::Join(join) = &mut self.goal {
            join.request.target = JoinTarget::Room(room_id);
            join.request.reservation = reservation;
        }
    }

    /// Restores the original target, with its options and filter, after the room was lost with its server.
    pub(crate) fn start_over(&mut self) {
        if let Goal::Join(join) = &mut self.goal
            && let Some(wanted) = join.wanted.clone().filter(|_| !join.names_room)
        {
            join.request.target = wanted.into_inner();
            join.request.reservation = None;
        }
    }
}
