//! The state machine for connecting and joining. Decides which address to dial, which call to send, when to back off
//! and when to give up.
//!
//! ```text
//!            +------------------- Pause <---- every known address failed
//!            v                                   ^
//! start --> Dial --connected--> Ask --answered--> Arrived
//!            ^  \--lost--------/ |  \--refused for good--> GiveUp
//!            +---redirect--------+
//! ```
//! Pure: the caller passes in the jitter and the time, as a `Duration` since any fixed instant. A journey always ends:
//! consecutive redirects are limited, and every round of failures is followed by a pause, so the deadline is eventually
//! reached.

use std::time::Duration;

use super::{ClientError, address::is_same_server};
use crate::{
    protocol::{ErrorCode, JoinRoomInput, JoinRoomOutput},
    util::backoff::Backoff,
};

/// The deadline, redirect limit and backoff settings of a [`Journey`].
#[derive(Debug, Clone)]
pub(crate) struct Limits {
    pub(crate) hops_max: u32,
    pub(crate) deadline: Duration,
    pub(crate) backoff_min: Duration,
    pub(crate) backoff_max: Duration,
    /// Backoff jitter from 0 to 1000, so that clients do not all retry at the same time.
    pub(crate) jitter_permille: u32,
}

/// The call to send after connecting.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Ask {
    /// Only connect.
    Nothing,
    /// Join a room.
    Join(JoinRoomInput),
    /// Resume a session.
    Reconnect {
        token: String,
        /// The address that the client was last redirected to but could not use.
        unreachable: Option<String>,
    },
}

impl Ask {
    pub(crate) const fn reconnect(token: String) -> Self {
        Self::Reconnect { token, unreachable: None }
    }
}

/// The next action for the session to perform.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Step {
    /// Close the connection and connect to this address.
    Dial(String),
    /// Send this call on the open connection.
    Ask(Ask),
    /// Wait until this time.
    Pause(Duration),
    /// The connect, join or reconnect succeeded. Holds the response, if a call was sent.
    Arrived(Option<JoinRoomOutput>),
    /// Stop with this error.
    GiveUp(ClientError),
}

/// One connect, join or reconnect, including all its retries and redirects.
#[derive(Debug)]
pub(crate) struct Journey {
    limits: Limits,
    known: Vec<String>,
    goal: Ask,
    ask: Ask,
    next: usize,
    failures: u32,
    hops: u32,
    /// The address of the last redirect.
    sent_to: Option<String>,
    /// The address of the last redirect that failed.
    unreachable: Option<String>,
    started: Duration,
    /// The last failure, reported when the deadline passes.
    problem: Problem,
}

#[derive(Debug)]
enum Problem {
    Redirects,
    Other(String),
}

impl Journey {
    /// Creates the state machine. `goal` is the call to send after connecting. The `known` addresses are tried in order
    /// and must not be empty.
    pub(crate) fn new(known: Vec<String>, goal: Ask, limits: Limits, now: Duration) -> Self {
        Self {
            limits,
            known,
            ask: goal.clone(),
            goal,
            next: 0,
            failures: 0,
            hops: 0,
            sent_to: None,
            unreachable: None,
            started: now,
            problem: Problem::Other("nothing was tried".to_owned()),
        }
    }

    /// Returns the step that connects to the next known address.
    pub(crate) fn dial(&mut self) -> Step {
        let Some(address) = self.known.get(self.next) else { return Step::GiveUp(ClientError::NoAddresses) };
        self.next = (self.next + 1) % self.known.len();
        Step::Dial(address.clone())
    }

    /// Returns the first step after a lost connection. Backs off after two or more consecutive short-lived connections,
    /// to avoid flooding a server that drops every connection.
    pub(crate) fn dial_after(&mut self, short_connections: u32, now: Duration) -> Step {
        match short_connections {
            0 | 1 => self.dial(),
            many => Step::Pause(now.saturating_add(backoff(many - 1, &self.limits)).min(self.end())),
        }
    }

    /// Skips the first known address, because the client is already connected to it.
    pub(crate) fn skip_first(&mut self) {
        self.next = 1 % self.known.len().max(1);
    }

    /// Follows a redirect.
    pub(crate) fn follow(&mut self, address: String, now: Duration) -> Step {
        if self.hops >= self.limits.hops_max {
            let error = ClientError::TooManyRedirects { hops_max: self.limits.hops_max };
            // A server that has replaced a dead one at the same address redirects to itself until that lease has ended.
            return if self.hops == 0 { Step::GiveUp(error) } else { self.retry_after(Problem::Redirects, now) };
        }
        if let Some(give_up) = self.check_deadline(now) {
            return give_up;
        }
        self.hops += 1;
        self.sent_to = Some(address.clone());
        Step::Dial(address)
    }

    pub(crate) fn on_connected(&self) -> Step {
        match &self.ask {
            Ask::Nothing => Step::Arrived(None),
            // Report the unreachable address, so that the server can wait for a failover instead of redirecting there
            // again.
            Ask::Reconnect { token, .. } => {
                Step::Ask(Ask::Reconnect { token: token.clone(), unreachable: self.unreachable.clone() })
            }
            ask @ Ask::Join(_) => Step::Ask(ask.clone()),
        }
    }

    pub(crate) fn on_answered(&mut self, output: JoinRoomOutput, now: Duration) -> Step {
        let JoinRoomOutput::Redirect { redirect, room_id, reservation } = output else {
            return Step::Arrived(Some(output));
        };
        if let Ask::Join(input) = &self.ask {
            self.ask = Ask::Join(JoinRoomInput {
                room_id: Some(room_id),
                reservation,
                reservations: true,
                // Keep the room type, so that the target server can pick another room if the reserved room rejects the
                // player. Do this only on the first redirect.
                room_type: input.room_type.clone().filter(|_| input.reservation.is_none()),
                ..input.clone()
            });
        }
        self.follow(redirect, now)
    }

    pub(crate) fn on_refused(&mut self, code: ErrorCode, message: String, now: Duration) -> Step {
        if is_temporary(&code) {
            self.on_lost(&format!("{code}: {message}"), now)
        } else {
            Step::GiveUp(ClientError::Refused { code, message })
        }
    }

    pub(crate) fn on_lost(&mut self, problem: &str, now: Duration) -> Step {
        self.retry_after(Problem::Other(problem.to_owned()), now)
    }

    /// Handles a failed attempt: discards any redirect and retries the original call.
    fn retry_after(&mut self, problem: Problem, now: Duration) -> Step {
        self.problem = problem;
        if let Some(give_up) = self.check_deadline(now) {
            return give_up;
        }
        self.ask = self.goal.clone();
        self.hops = 0;
        let is_first_dead_end = self.unreachable.is_none() && matches!(self.goal, Ask::Reconnect { .. });
        if let Some(dead) = self.sent_to.take() {
            let is_next = self.known.get(self.next).is_some_and(|next| is_same_server(next, &dead));
            self.unreachable = Some(dead);
            if is_first_dead_end {
                // Retry without backoff: the client reports the unreachable address to the next server, which then
                // waits for the failover before it answers.
                self.next = (self.next + usize::from(is_next)) % self.known.len().max(1);
                return self.dial();
            }
        }
        self.failures = self.failures.saturating_add(1);
        let addresses = u32::try_from(self.known.len()).unwrap_or(u32::MAX).max(1);
        if self.failures.is_multiple_of(addresses) {
            let round = self.failures / addresses;
            Step::Pause(now.saturating_add(self.pause(round, now)).min(self.end()))
        } else {
            self.dial()
        }
    }

    pub(crate) fn on_paused(&mut self, now: Duration) -> Step {
        self.check_deadline(now).unwrap_or_else(|| self.dial())
    }

    /// Returns the backoff after all known addresses have failed `round` times. The backoff is capped at a quarter of
    /// the elapsed time, so that the client reconnects soon after a failover ends.
    fn pause(&self, round: u32, now: Duration) -> Duration {
        let passed = now.saturating_sub(self.started);
        let backoff_max = self.limits.backoff_max.min((passed / 4).max(self.limits.backoff_min));
        backoff(round, &Limits { backoff_max, ..self.limits.clone() })
    }

    /// Returns the time at which the client gives up.
    pub(crate) const fn end(&self) -> Duration {
        self.started.saturating_add(self.limits.deadline)
    }

    fn check_deadline(&self, now: Duration) -> Option<Step> {
        let after = now.saturating_sub(self.started);
        let error = || match &self.problem {
            Problem::Redirects => ClientError::TooManyRedirects { hops_max: self.limits.hops_max },
            Problem::Other(problem) => ClientError::DeadlinePassed { after, problem: problem.clone() },
        };
        (now >= self.end()).then(|| Step::GiveUp(error()))
    }
}

/// Whether another attempt may succeed, later or on another server.
pub(crate) const fn is_temporary(code: &ErrorCode) -> bool {
    matches!(code, ErrorCode::Unavailable | ErrorCode::RateLimited | ErrorCode::Timeout | ErrorCode::ConnectionClosed)
}

/// Returns the exponential backoff before retry number `round`, counted from 1. Jitter shortens it by up to half.
pub(crate) fn backoff(round: u32, limits: &Limits) -> Duration {
    let full = Backoff { first: limits.backoff_min, max: limits.backoff_max }
        .pause(round.saturating_sub(1))
        .max(limits.backoff_min)
        .max(Duration::from_millis(1));
    full / 2 + full / 2 * limits.jitter_permille.min(1000) / 1000
}

#[cfg(test)]
#[path = "journey_tests.rs"]
mod tests;
