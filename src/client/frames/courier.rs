//! Runs a seat on the client's thread: applies the states that arrive, and fills the mailbox.

use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;

use super::{
    event::{SeatEvent, Status},
    late_leave::LateLeave,
    mailbox::Mailbox,
    player::{Player, Update},
    view::{Change, View},
};
use crate::{
    client::{
        ClientError, Joined, context::Turn, net::FromRoom, session::Report, steps::timeline::Tick, timers::Timers,
    },
    protocol::message,
    state::Compact,
};

/// What a seat's handle and its courier share.
#[derive(Debug)]
pub(super) struct SeatState {
    pub(super) player: Mutex<Player>,
    pub(super) mailbox: Mutex<Mailbox>,
}

#[derive(Debug)]
pub(super) struct Courier {
    shared: Arc<SeatState>,
    view: View,
    late_leave: Option<Box<LateLeave>>,
}

impl Courier {
    pub(super) fn new(shared: Arc<SeatState>) -> Self {
        Self { shared, view: View::default(), late_leave: None }
    }

    /// Returns whether there is more to do.
    pub(super) fn advance(&mut self, turn: &Turn<'_>) -> bool {
        loop {
            if let Some(leave) = &mut self.late_leave {
                return leave.advance(turn);
            }
            let Some(update) = self.shared.player.lock().poll(turn) else { return true };
            match update {
                Update::Waiting(waiting) => self.push(SeatEvent::Waiting(waiting)),
                Update::Seated { seat, team, has_state } => self.on_seated(seat, team, has_state),
                Update::Session(report) => self.on_report(report, turn),
                Update::Left { error, uncertain, unsent } => {
                    let token = self.shared.player.lock().unheard_leave.take();
                    self.late_leave = token.map(|token| Box::new(LateLeave::start(&token, turn)));
                    let mut mailbox = self.shared.mailbox.lock();
                    let uncertain = (!uncertain.is_empty()).then_some(SeatEvent::Uncertain(uncertain));
                    let unsent = (!unsent.is_empty()).then_some(SeatEvent::Unsent(unsent));
                    for event in [uncertain, unsent, Some(SeatEvent::Left(error))].into_iter().flatten() {
                        mailbox.push(event);
                    }
                    mailbox.facts.status = Status::Left;
                    if self.late_leave.is_none() {
                        return false;
                    }
                }
            }
        }
    }

    fn on_seated(&self, seat: Joined, team: Option<usize>, has_state: bool) {
        let mut mailbox = self.shared.mailbox.lock();
        mailbox.facts.joined = Some(seat);
        mailbox.facts.team = team;
        if !has_state {
            change_status(&mut mailbox, Status::Joining, Status::Playing, SeatEvent::Joined);
        }
    }

    fn on_report(&mut self, report: Report, turn: &Turn<'_>) {
        match report {
            Report::Room(from_room) => self.on_message(from_room, turn),
            Report::Binary(data) if Compact::of(&data).is_some() => self.on_change(Change::Compact(data), turn),
            Report::Binary(data) => self.push(SeatEvent::Binary(data)),
            Report::Notice(name, data) => self.on_notice(&name, &data, turn),
            Report::Response(reply, outcome) => drop(reply.send(outcome)),
            Report::Interrupted { cause, .. } => {
                self.view.drop_pair();
                let mut mailbox = self.shared.mailbox.lock();
                mailbox.facts.breaks.interruptions += 1;
                change_status(&mut mailbox, Status::Playing, Status::Reconnecting, SeatEvent::Reconnecting(cause));
            }
            Report::Reconnected => {
                let seat = self.shared.player.lock().session.seat.clone();
                let mut mailbox = self.shared.mailbox.lock();
                mailbox.facts.joined = seat;
                mailbox.timers = Timers::default();
                change_status(&mut mailbox, Status::Reconnecting, Status::Playing, SeatEvent::Reconnected);
            }
            Report::RolledBack => {
                let mut mailbox = self.shared.mailbox.lock();
                mailbox.facts.breaks.rollbacks += 1;
                mailbox.push(SeatEvent::RolledBack);
            }
            Report::Uncertain(messages) => self.push(SeatEvent::Uncertain(messages)),
            Report::Exceeded(text) => self.push(SeatEvent::Error(text)),
            _ => {}
        }
    }

    fn on_message(&mut self, from_room: Box<FromRoom>, turn: &Turn<'_>) {
        match from_room.message.message_type() {
            message::STATE | message::OWN => self.on_change(Change::Json(from_room), turn),
            message::ERROR => {
                let text = from_room.message.value()["message"].as_str().unwrap_or_default().to_owned();
                self.push(SeatEvent::Error(text));
            }
            // A seat that had ended may have no state, but the game gets its last messages.
            message::LEFT if self.shared.player.lock().session.has_ended => {
                change_status(&mut self.shared.mailbox.lock(), Status::Joining, Status::Playing, SeatEvent::Joined);
            }
            message::LEFT => {}
            _ => self.push(SeatEvent::Message(from_room.message)),
        }
    }

    fn on_notice(&mut self, name: &str, data: &Value, turn: &Turn<'_>) {
        match name {
            message::BOTH => self.view.announce_pair(),
            message::RESTORED => {
                self.view.drop_pair();
                // Steps may have been lost on the way to the former server, even if no state was.
                self.shared.mailbox.lock().facts.breaks.interruptions += 1;
            }
            message::TIMERS => self.shared.mailbox.lock().timers = Timers::read(data, turn.now),
            message::TICK => {
                let mut mailbox = self.shared.mailbox.lock();
                if let Some(tick) = Tick::read(data, turn.context.network.now(), mailbox.facts.breaks) {
                    mailbox.push_tick(tick);
                }
            }
            _ => {}
        }
    }

    fn on_change(&mut self, change: Change, turn: &Turn<'_>) {
        if self.view.take_in(change).is_err() {
            let problem = "a patch does not fit the state".to_owned();
            let cause = ClientError::BadAnswer { call: message::STATE, problem };
            let session = &mut self.shared.player.lock().session;
            // The next connection begins with a whole state.
            if session.link().is_some() {
                session.reconnect(cause, None, turn);
            }
            return;
        }
        let mut mailbox = self.shared.mailbox.lock();
        // They are dropped after the lock, because that can take long.
        let _spent = std::mem::take(&mut mailbox.spent);
        let _former = std::mem::replace(&mut mailbox.facts.states, self.view.states.clone());
        let is_first = self.view.states.shared.is_some()
            && mailbox.facts.joined.is_some()
            && change_status(&mut mailbox, Status::Joining, Status::Playing, SeatEvent::Joined);
        drop(mailbox);
        if is_first {
            self.shared.player.lock().on_first_state();
        }
    }

    fn push(&self, event: SeatEvent) {
        self.shared.mailbox.lock().push(event);
    }
}

/// Returns whether the status was `from`.
fn change_status(mailbox: &mut Mailbox, from: Status, to: Status, event: SeatEvent) -> bool {
    let changes = mailbox.facts.status == from;
    if changes {
        mailbox.facts.status = to;
        mailbox.push(event);
    }
    changes
}
