//! What a gateway hands to the manager to bring a player into a room, and what comes of it.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    policy::{Kind, Setback},
    session::Session,
    token::SessionToken,
};
use crate::{
    model::{Names, Public, RoomId, SeatId, ServerId},
    room::{Connection, JoinError, JoinRequest, JoinTarget, JoinedRoom, Redirect, Responder, RoomBudget},
};

/// A player's request to join, watch or reconnect.
pub(crate) struct EntryRequest {
    pub(in crate::room) goal: Goal,
    pub(in crate::room) player: Requester,
    /// Whether the gateway brings the player back to a room that it was in.
    pub(crate) is_return: bool,
    /// The server that has just let the player go because its room goes on elsewhere.
    pub(crate) moved_from: Option<ServerId>,
}

/// What the player asks for.
pub(crate) enum Goal {
    Join(Box<Join>),
    /// `unreachable`: the address of a server to which the player could not connect.
    Reconnect {
        token: String,
        unreachable: Option<String>,
    },
}

/// A join, with what its attempts have found out so far.
pub(crate) struct Join {
    /// Its target and reservation are those of the next attempt.
    pub(crate) request: JoinRequest,
    /// Whether the player may name the room that it is in: it gets a new seat there in place of its old one, or resumes
    /// its session if the room is full or locked.
    pub(crate) may_rejoin: bool,
    /// Whether the seat is held beside others, if the gateway has found that out. It holds for the first target only.
    pub(crate) is_side_seat: Option<bool>,
    pub(crate) budget: RoomBudget,
    /// The kind of room that will do if the first one refuses the player or ends with its server.
    pub(crate) wanted: Option<Public<JoinTarget>>,
    names_room: bool,
}

/// Who gets the response.
pub(in crate::room) struct Requester {
    pub(in crate::room) connection: Connection,
    /// If a room ends before it has used it, the next room does.
    pub(in crate::room) respond: Arc<Mutex<Option<Responder>>>,
}

/// Where a request has led.
pub(crate) enum Entered {
    /// The room sends the response.
    Seated(JoinedRoom, Arc<dyn Session>),
    /// The player must connect to another server.
    Redirected(Redirect),
}

/// Where one attempt has led.
pub(crate) type Attempt = Result<Entered, Setback>;

/// What the manager needs from a player's gateway.
#[async_trait]
pub(crate) trait PlayerGateway: Send {
    /// Relays the player to the server of a redirect, unless it must follow that itself. `goal` is only read, but not `Sync`.
    async fn relay(&mut self, _goal: &mut Goal, redirect: Redirect) -> Attempt {
        Ok(Entered::Redirected(redirect))
    }

    /// The redirect to the server of a room that is full or locked in the registry, if the player can use it. Only that
    /// server knows whether the player is in the room, or a seat is about to be free.
    async fn ask_owner(&mut self, _room_id: &RoomId) -> Option<Redirect> {
        None
    }

    /// Waits until another attempt at a room without a reachable server makes sense; `false` if the player gets the error.
    /// `deadline` holds only for a call.
    async fn wait_to_retry(&mut self, _room_id: &RoomId, _deadline: Instant) -> bool {
        false
    }
}

/// For players who follow redirects and try again by themselves, or whose gateway is another server's.
pub(crate) struct NoGateway;

impl PlayerGateway for NoGateway {}

impl Join {
    /// The only way to make one, so no join names anything internal, whichever way it comes.
    pub(crate) fn parse(request: JoinRequest) -> Result<Self, JoinError> {
        request.target.check_names()?;
        let names_room = request.target.room_id().is_some();
        Ok(Self {
            request,
            may_rejoin: false,
            is_side_seat: None,
            budget: RoomBudget::Unlimited,
            wanted: None,
            names_room,
        })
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

    /// The room of the next attempt, if that names one.
    pub(crate) fn room_id(&self) -> Option<RoomId> {
        match &self.goal {
            Goal::Join(join) => join.request.target.room_id().cloned(),
            Goal::Reconnect { token, .. } => Some(SessionToken::parse(token)?.0),
        }
    }

    /// Sets the room of the next attempt. A session token names its room anyway.
    pub(in crate::room) fn aim_at(&mut self, room_id: RoomId, reservation: Option<SeatId>) {
        if let Goal::Join(join) = &mut self.goal {
            (join.request.target, join.request.reservation) = (JoinTarget::Room(room_id), reservation);
            join.is_side_seat = None;
        }
    }

    /// The room has ended with its server. Only the original request has the options and the filter for another one.
    pub(in crate::room) fn start_over(&mut self) {
        if let Goal::Join(join) = &mut self.goal
            && let Some(wanted) = join.wanted.clone().filter(|_| !join.names_room)
        {
            (join.request.target, join.request.reservation) = (wanted.into_inner(), None);
        }
    }
}
