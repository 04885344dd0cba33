//! Drives the session of a [`Client`](super::Client): performs its commands, and turns reports into events.

use std::{
    mem,
    sync::Arc,
    task::{Context, Poll},
};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};

use super::{
    ClientError, Event, Joined,
    connection::link::Answer,
    context::Turn,
    event::Queued,
    event_queue::EventQueue,
    message::Message,
    own_seats::join_key,
    session::{Report, Session, connect_call, join_call, requests::RoomRequest},
    timers::Timers,
};
use crate::protocol::{ErrorCode, RETURNS, call, message};

pub(super) type Reply<T> = oneshot::Sender<Result<T, ClientError>>;

/// A command of the handle.
#[derive(Debug)]
pub(super) enum Command {
    Join { input: Value, reply: Reply<Joined> },
    Call { name: &'static str, input: Value, reply: Reply<Value> },
    Send { message: Message, reply: Reply<()> },
    Request(RoomRequest),
}

/// The command that must end before the next one begins.
#[derive(Debug, Default)]
enum Running {
    #[default]
    Nothing,
    Connect(Reply<()>),
    Join(Reply<Joined>),
    /// It ends when the message is written.
    Send {
        reply: Reply<()>,
        is_repeated: bool,
    },
}

#[derive(Debug)]
struct OpenCall {
    answer: Answer,
    reply: Reply<Value>,
    /// The token of an `Authenticate`, with which the client then logs in on each new connection.
    login: Option<String>,
}

#[derive(Debug)]
pub(super) struct Driver {
    session: Session,
    commands: mpsc::Receiver<Command>,
    running: Running,
    calls: Vec<OpenCall>,
    events: EventQueue,
    pub(super) timers: Arc<Mutex<Timers>>,
    is_closed: bool,
}

impl Driver {
    /// `connected` gets the outcome of the first connection.
    pub(super) fn new(
        session: Session,
        commands: mpsc::Receiver<Command>,
        events: EventQueue,
        connected: Reply<()>,
    ) -> Self {
        let running = Running::Connect(connected);
        Self { session, commands, running, calls: Vec::new(), events, timers: Arc::default(), is_closed: false }
    }

    /// Returns whether there is more to do.
    pub(super) fn advance(&mut self, turn: &Turn<'_>) -> bool {
        loop {
            self.finish_calls(turn);
            turn.reads.set(self.events.flush(turn.waker));
            if self.is_closed {
                return !turn.reads.get();
            }
            if self.session.link().is_none() && self.session.search().is_none() {
                match self.running {
                    Running::Connect(_) => self.session.enter(connect_call(), turn),
                    _ => self.session.reconnect(ClientError::ConnectionLost, None, turn),
                }
            }
            // Commands come first, so that a flood of messages does not hold them up.
            if let Some(command) = self.next_command(turn) {
                self.perform(command, turn);
            } else if let Some(report) = self.session.poll(turn) {
                self.on_report(report, turn);
            } else {
                // A search may have dropped the connection of an open call.
                self.finish_calls(turn);
                return true;
            }
        }
    }

    /// Commands wait while there is no connection.
    fn next_command(&mut self, turn: &Turn<'_>) -> Option<Command> {
        let link = self.session.link()?;
        match mem::take(&mut self.running) {
            Running::Nothing => {}
            Running::Send { reply, .. } if link.is_flushed(turn.waker) => drop(reply.send(Ok(()))),
            running => {
                self.running = running;
                return None;
            }
        }
        let Poll::Ready(command) = self.commands.poll_recv(&mut Context::from_waker(turn.waker)) else { return None };
        command
    }

    fn perform(&mut self, command: Command, turn: &Turn<'_>) {
        let is_seated = self.session.seat.is_some();
        match command {
            // Skip a cancelled join, or the caller's next join would fail with `AlreadyInRoom`.
            Command::Join { reply, .. } if reply.is_closed() => {}
            Command::Join { reply, .. } if is_seated => drop(reply.send(Err(ClientError::AlreadyInRoom))),
            Command::Join { mut input, reply } => {
                if join_key(&input).is_some() {
                    input[RETURNS] = true.into();
                }
                self.session.enter(join_call(input, turn.context), turn);
                self.running = Running::Join(reply);
            }
            Command::Call { name, input, reply } => {
                if name == call::LEAVE_ROOM {
                    self.session.seat = None;
                    self.session.requests.fail_all(&ClientError::NotInRoom);
                }
                let login = input["token"].as_str().filter(|_| name == call::AUTHENTICATE).map(str::to_owned);
                let answer = self.session.link().map(|link| link.call(name, input));
                self.calls.extend(answer.map(|answer| OpenCall { answer, reply, login }));
            }
            Command::Request(request) if is_seated => self.session.request(request),
            Command::Request(request) => request.fail(&ClientError::NotInRoom.to_string()),
            Command::Send { message, reply } => {
                match if self.session.is_in_room() { self.session.send(message) } else { Err(ClientError::NotInRoom) } {
                    Ok(()) => self.running = Running::Send { reply, is_repeated: self.session.repeats_sends() },
                    refused => drop(reply.send(refused)),
                }
            }
        }
    }

    fn finish_calls(&mut self, turn: &Turn<'_>) {
        if self.calls.is_empty() {
            return;
        }
        for mut call in mem::take(&mut self.calls) {
            let Some(outcome) = call.answer.take() else {
                if !call.reply.is_closed() {
                    self.calls.push(call);
                }
                continue;
            };
            match (&outcome, call.login) {
                (Ok(output), login @ Some(_)) if output["success"] == true => turn.context.memory.lock().login = login,
                // This server cannot check tokens, so the next attempt should go to another one.
                (Err(ClientError::Refused { code: ErrorCode::Unavailable, .. }), Some(_))
                    if self.session.seat.is_none() && self.session.link().is_some() =>
                {
                    self.session.lose(turn);
                }
                _ => {}
            }
            let _ = call.reply.send(outcome);
        }
    }

    fn on_report(&mut self, report: Report, turn: &Turn<'_>) {
        match report {
            Report::Entered { .. } => {
                self.on_new_connection();
                self.finish_running(Ok(()));
            }
            Report::NotEntered(error) => {
                self.is_closed = matches!(self.running, Running::Connect(_));
                self.finish_running(Err(error));
            }
            Report::Redirected(address) => self.events.push(Event::Redirected { address }),
            Report::Interrupted { is_move, .. } => {
                // After an error the caller might send it again, and the room would handle it twice.
                let is_accepted = matches!(self.running, Running::Send { is_repeated: true, .. });
                self.finish_running(if is_accepted { Ok(()) } else { Err(ClientError::ConnectionLost) });
                if !is_move {
                    self.events.push(Event::Disconnected);
                }
            }
            Report::Reconnected => {
                self.on_new_connection();
                self.events.push(Event::Reconnected);
            }
            Report::Ended(reason) => self.close(reason),
            Report::Removed { .. } => self.session.requests.fail_all(&ClientError::NotInRoom),
            Report::Exceeded(text) => {
                let message_type = message::ERROR.to_owned();
                let data = json!({ "message": text });
                self.events.push(Event::Message { message_type, data });
            }
            Report::RolledBack => self.events.push(Event::RolledBack),
            Report::Room(message) => self.events.push(Queued::Room(message)),
            Report::Binary(data) => self.events.push(Event::Binary(data)),
            Report::Notice(name, data) => match name.as_str() {
                message::TIMERS => *self.timers.lock() = Timers::read(&data, turn.now),
                message::BOTH | message::RESTORED => self.events.push(Queued::Notice(name)),
                _ => {}
            },
            Report::Response(reply, outcome) => drop(reply.send(outcome)),
            Report::Uncertain(messages) => self.events.push(Event::Uncertain(messages)),
            Report::Answer => {}
        }
    }

    fn on_new_connection(&mut self) {
        if self.session.seat.is_some() {
            *self.timers.lock() = Timers::default();
            self.events.push(Queued::Seated);
        }
    }

    /// The client keeps a seat even if the caller no longer waits.
    fn finish_running(&mut self, outcome: Result<(), ClientError>) {
        match mem::take(&mut self.running) {
            Running::Nothing => {}
            Running::Connect(reply) | Running::Send { reply, .. } => drop(reply.send(outcome)),
            Running::Join(reply) => {
                drop(reply.send(outcome.and_then(|()| self.session.seat.clone().ok_or(ClientError::ConnectionLost))));
            }
        }
    }

    fn close(&mut self, reason: ClientError) {
        self.commands.close();
        while self.commands.try_recv().is_ok() {}
        self.session.close(&reason);
        self.finish_running(Err(ClientError::ConnectionLost));
        self.events.push(Event::Closed { reason });
        self.is_closed = true;
    }
}
