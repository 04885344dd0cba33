//! The life of one seat: its queue, its session, and its end.

use std::{mem, sync::Arc, task::Waker, time::Duration};

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::{
    match_options::{MatchOptions, Waiting},
    searches::Searches,
    ticket::{Ticket, TicketNews, replaced},
};
use crate::{
    client::{
        ClientError, Joined, Message,
        connection::{link::Answer, search::Call},
        context::{Context, Countdown, Turn},
        own_seats::{LEAVES_WAIT, join_key},
        session::{Report, Session, requests::RoomRequest},
    },
    protocol::{CANCELS, ErrorCode, RETURNS, call},
};

/// A leave that takes longer goes on after the seat has ended for the game.
const LEAVE_TIME_MAX: Duration = Duration::from_secs(3);
const LEAVE_RETRY: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(super) enum Update {
    Waiting(Waiting),
    Seated {
        seat: Joined,
        team: Option<usize>,
        has_state: bool,
    },
    Session(Report),
    /// The last one.
    Left {
        error: Option<ClientError>,
        uncertain: Vec<Message>,
        unsent: Vec<Message>,
    },
}

#[derive(Debug, Default)]
enum Leave {
    #[default]
    No,
    /// Once the join and the requests have their outcomes.
    Wanted,
    Asked {
        answer: Answer,
        until: Duration,
    },
    Retrying {
        at: Duration,
        until: Duration,
    },
    /// The connection is closed, and the server keeps the seat.
    Abandoned,
    Done,
}

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Player {
    pub(super) session: Session,
    /// The call that takes the seat, until the first turn.
    call: Option<Call>,
    ticket: Option<Ticket>,
    /// Remembers the room for later searches, if it may be a match.
    searches: Option<Arc<Mutex<Searches>>>,
    first_state: Option<Countdown>,
    is_resumed: bool,
    /// See [`join_key`].
    key: Option<String>,
    counted: Option<Arc<str>>,
    /// The end of its wait for earlier leaves.
    waits_until: Option<Duration>,
    has_begun: bool,
    leave: Leave,
    /// Whether the leave takes back the call, since the game has not got the room yet.
    cancels: bool,
    /// The token of a seat whose leave no server has heard.
    pub(super) unheard_leave: Option<String>,
    /// Why the player leaves, if the game has not asked for it.
    leave_error: Option<ClientError>,
    wants_check: bool,
    /// Tells the handles apart, when a new one takes a search over.
    pub(super) owner: u32,
    waker: Waker,
}

impl Player {
    /// It needs either a call or a ticket.
    pub(super) fn new(
        context: &Context,
        call: Option<Call>,
        ticket: Option<Ticket>,
        searches: Option<Arc<Mutex<Searches>>>,
    ) -> Self {
        Self {
            session: Session::new(context),
            is_resumed: call.as_ref().is_some_and(|call| call.name == Some(call::RECONNECT_ROOM)),
            key: ticket.as_ref().map(Ticket::key).or_else(|| join_key(&call.as_ref()?.input)),
            counted: None,
            waits_until: None,
            has_begun: false,
            cancels: false,
            unheard_leave: None,
            call,
            ticket,
            searches,
            first_state: None,
            leave: Leave::No,
            leave_error: None,
            wants_check: false,
            owner: 0,
            waker: Waker::noop().clone(),
        }
    }

    pub(super) fn send(&mut self, message: Message) -> Result<(), ClientError> {
        match self.leave {
            Leave::No | Leave::Wanted => self.session.send(message),
            _ => Err(ClientError::NotInRoom),
        }
    }

    pub(super) fn send_step(&mut self, data: Vec<Value>) {
        if let Leave::No | Leave::Wanted = &self.leave {
            self.session.send_step(data);
        }
    }

    pub(super) fn request(&mut self, request: RoomRequest) {
        if !matches!(self.leave, Leave::No) {
            request.fail("the player has left the room");
        } else if self.session.seat.as_ref().is_some_and(|seat| seat.session_token.is_empty()) {
            request.fail("spectators cannot make requests");
        } else {
            self.session.request(request);
            self.waker.wake_by_ref();
        }
    }

    pub(super) fn leave(&mut self) {
        if matches!(self.leave, Leave::No) {
            self.leave = Leave::Wanted;
            self.cancels = self.session.seat.is_none() || self.first_state.is_some();
            self.remember_room();
            self.waker.wake_by_ref();
        }
    }

    /// The handle is gone. A seat is kept only if the game may know its token.
    pub(super) fn abandon(&mut self, has_joined: bool) {
        let is_staying = matches!(self.leave, Leave::No);
        self.leave();
        if (has_joined || self.is_resumed) && is_staying {
            self.leave = Leave::Abandoned;
        }
    }

    pub(super) fn check_connection(&mut self) {
        self.wants_check = true;
        self.waker.wake_by_ref();
    }

    /// Hands a running search with these options to a new handle. Returns whether there is one.
    pub(super) fn hand_over(&mut self, options: &MatchOptions) -> bool {
        let is_running = matches!(self.leave, Leave::No) && self.session.seat.is_none();
        let is_same = is_running && self.ticket.as_ref().is_some_and(|ticket| ticket.is_for(options));
        self.owner += u32::from(is_same);
        is_same
    }

    pub(super) fn on_first_state(&mut self) {
        self.first_state = None;
    }

    pub(super) fn poll(&mut self, turn: &Turn<'_>) -> Option<Update> {
        self.waker.clone_from(turn.waker);
        if !self.has_begun && !self.begin(turn) && matches!(self.leave, Leave::No) {
            return None;
        }
        if mem::take(&mut self.wants_check) {
            self.session.check(turn);
        }
        loop {
            if matches!(self.leave, Leave::No) && self.ticket.as_ref().is_some_and(Ticket::is_replaced) {
                self.leave = Leave::Wanted;
                self.cancels = true;
                self.leave_error = Some(replaced());
            }
            if self.has_left(turn) {
                return self.finish(None);
            }
            match self.ticket.as_mut().and_then(|ticket| ticket.poll(turn)) {
                Some(TicketNews::Waiting(waiting)) => return Some(Update::Waiting(waiting)),
                Some(TicketNews::Failed(error)) => return self.finish(Some(error)),
                Some(TicketNews::Join(call)) => {
                    self.session.enter(call, turn);
                    continue;
                }
                None => {}
            }
            let Some(report) = self.session.poll(turn) else { return self.on_idle(turn) };
            if let Some(update) = self.on_report(report, turn) {
                return Some(update);
            }
        }
    }

    /// Makes the call, once the earlier leaves are over. Returns whether it has.
    fn begin(&mut self, turn: &Turn<'_>) -> bool {
        let returns = {
            let own_seats = &turn.context.memory.lock().own_seats;
            if own_seats.has_leaves() {
                let until = *self.waits_until.get_or_insert_with(|| {
                    own_seats.hurry_leaves(turn.waker);
                    turn.after(LEAVES_WAIT)
                });
                if !turn.is_due(until) {
                    return false;
                }
            }
            self.key.as_ref().map(|key| own_seats.may_return(key))
        };
        self.has_begun = true;
        self.ticket.iter_mut().for_each(|ticket| ticket.returns = returns == Some(true));
        if let Some(mut call) = self.call.take() {
            if let Some(returns) = returns {
                call.input[RETURNS] = returns.into();
            }
            self.session.enter(call, turn);
        }
        true
    }

    fn on_idle(&mut self, turn: &Turn<'_>) -> Option<Update> {
        let is_transferring = self.session.link().is_some_and(|link| link.is_transferring());
        if self.first_state.as_mut().is_some_and(|time| time.is_over(turn, is_transferring)) {
            let problem = "the room did not send its state in time".to_owned();
            return self
                .finish(Some(ClientError::DeadlinePassed { after: turn.context.config.join_deadline, problem }));
        }
        // The session may have ended the last request.
        self.has_left(turn).then(|| self.finish(None))?
    }

    fn on_report(&mut self, report: Report, turn: &Turn<'_>) -> Option<Update> {
        let is_staying = matches!(self.leave, Leave::No);
        match report {
            Report::Entered { has_state } => {
                self.ticket.iter_mut().for_each(|ticket| ticket.on_seated(is_staying));
                self.first_state = (has_state && is_staying).then(|| Countdown::new(turn.context.config.join_deadline));
                self.counted = self.key.as_ref().map(|key| turn.context.memory.lock().own_seats.add(key));
                let team = self.ticket.as_ref().and_then(Ticket::team);
                self.session.seat.clone().filter(|_| is_staying).map(|seat| Update::Seated { seat, team, has_state })
            }
            Report::NotEntered(_) if !is_staying => self.finish(None),
            Report::NotEntered(error) => {
                self.session.disconnect();
                let outcome = match &mut self.ticket {
                    Some(ticket) => ticket.on_not_seated(error, turn),
                    None => Err(error),
                };
                self.finish(Some(outcome.err()?))
            }
            Report::Ended(error) => self.finish(Some(error)),
            Report::Removed { seat, reason } => {
                self.session.seat = Some(seat);
                self.ticket.iter_mut().for_each(|ticket| ticket.on_removed(&reason));
                self.finish(Some(ClientError::Removed { reason }))
            }
            Report::Interrupted { .. } if !is_staying && self.session.requests.is_empty() => None,
            report => Some(Update::Session(report)),
        }
    }

    /// Advances a leave, and returns whether it is over.
    fn has_left(&mut self, turn: &Turn<'_>) -> bool {
        let until = match &mut self.leave {
            Leave::No => return false,
            Leave::Abandoned | Leave::Done => return true,
            Leave::Wanted if self.session.seat.is_none() => return self.gives_up_join(),
            Leave::Wanted if !self.session.requests.is_empty() => return false,
            Leave::Wanted => turn.after(LEAVE_TIME_MAX),
            Leave::Asked { answer, until } => {
                match answer.take() {
                    Some(Err(ClientError::Refused { code: ErrorCode::RateLimited, .. })) => {}
                    Some(Ok(_) | Err(ClientError::Refused { .. })) => {
                        self.session.seat = None;
                        return true;
                    }
                    Some(Err(_)) => return true,
                    None => return turn.is_due(*until),
                }
                self.leave = Leave::Retrying { at: turn.after(LEAVE_RETRY), until: *until };
                return self.has_left(turn);
            }
            Leave::Retrying { at, until } if turn.is_due(*at) => *until,
            Leave::Retrying { .. } => return self.session.link().is_none(),
        };
        let Some(link) = self.session.link().filter(|_| !turn.is_due(until)) else { return true };
        let input = if self.cancels { json!({ CANCELS: true }) } else { json!({}) };
        self.leave = Leave::Asked { answer: link.call(call::LEAVE_ROOM, input), until };
        false
    }

    /// A join that a server may act on is completed, so that the seat can be given back.
    fn gives_up_join(&mut self) -> bool {
        match &mut self.ticket {
            Some(ticket) => {
                ticket.leave_queue();
                !ticket.is_joining()
            }
            None => self.session.requests.is_empty() && !self.session.search().is_some_and(|search| search.has_asked()),
        }
    }

    fn remember_room(&self) {
        if let Some((searches, seat)) = self.searches.as_ref().zip(self.session.seat.as_ref()) {
            searches.lock().add_former(&seat.room_id);
        }
    }

    fn finish(&mut self, error: Option<ClientError>) -> Option<Update> {
        let leave = mem::replace(&mut self.leave, Leave::Done);
        if matches!(leave, Leave::Done) {
            return None;
        }
        let is_seated = self.session.is_in_room() && !matches!(error, Some(ClientError::Removed { .. }));
        let is_unheard = is_seated && !matches!(leave, Leave::No | Leave::Abandoned) && !self.cancels;
        let token = self.session.seat.as_ref().map(|seat| seat.session_token.clone());
        self.unheard_leave = token.filter(|token| is_unheard && !token.is_empty());
        self.counted = None;
        self.remember_room();
        self.ticket = None;
        let error = self.leave_error.take().or(error);
        let (uncertain, unsent) = self.session.close(error.as_ref().unwrap_or(&ClientError::NotInRoom));
        Some(Update::Left { error, uncertain, unsent })
    }
}
