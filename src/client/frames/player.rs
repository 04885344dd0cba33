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
        session::{Report, Session, requests::RoomRequest},
    },
    protocol::{ErrorCode, call},
};

/// If a leave takes longer, the server frees the seat after the room's grace period.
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
pub(super) struct Player {
    pub(super) session: Session,
    /// The call that takes the seat, until the first turn.
    call: Option<Call>,
    ticket: Option<Ticket>,
    /// Remembers the room for later searches, if it may be a match.
    searches: Option<Arc<Mutex<Searches>>>,
    first_state: Option<Countdown>,
    is_resumed: bool,
    leave: Leave,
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
        if let Some(call) = self.call.take() {
            self.session.enter(call, turn);
        }
        if mem::take(&mut self.wants_check) {
            self.session.check(turn);
        }
        loop {
            if matches!(self.leave, Leave::No) && self.ticket.as_ref().is_some_and(Ticket::is_replaced) {
                self.leave = Leave::Wanted;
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
                    Some(_) => return true,
                    None => return turn.is_due(*until),
                }
                self.leave = Leave::Retrying { at: turn.after(LEAVE_RETRY), until: *until };
                return self.has_left(turn);
            }
            Leave::Retrying { at, until } if turn.is_due(*at) => *until,
            Leave::Retrying { .. } => return self.session.link().is_none(),
        };
        let Some(link) = self.session.link().filter(|_| !turn.is_due(until)) else { return true };
        self.leave = Leave::Asked { answer: link.call(call::LEAVE_ROOM, json!({})), until };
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
        if matches!(mem::replace(&mut self.leave, Leave::Done), Leave::Done) {
            return None;
        }
        self.remember_room();
        self.ticket = None;
        let error = self.leave_error.take().or(error);
        let (uncertain, unsent) = self.session.close(error.as_ref().unwrap_or(&ClientError::NotInRoom));
        Some(Update::Left { error, uncertain, unsent })
    }
}
