//! Decides how a client connects and gets its seat: the next address, the next call, pauses, the end.
//!
//! ```text
//!            +------------------- Pause <---- every known address failed
//!            v                                   ^
//! start --> Dial --connected--> Ask --answered--> Arrived
//!            ^  \--lost--------/ |  \--refused for good--> GiveUp
//!            +---redirect--------+
//! ```
//! Pure: the caller passes the time, as a `Duration` since any fixed moment, and the jitter, as a number.
//! A journey always ends: redirects in a row are limited, and a pause follows every round of failures,
//! so that the deadline ends everything else.

use std::time::Duration;

use super::{ClientError, address::is_same_server};
use crate::{
    protocol::{ErrorCode, JoinRoomInput, JoinRoomOutput},
    util::backoff::Backoff,
};

/// The limits of a journey.
#[derive(Debug, Clone)]
pub(crate) struct Limits {
    pub(crate) hops_max: u32,
    pub(crate) deadline: Duration,
    pub(crate) backoff_min: Duration,
    pub(crate) backoff_max: Duration,
    /// 0 to 1000: lengthens pauses, so that clients do not all come back at the same time.
    pub(crate) jitter_permille: u32,
}

/// What to ask the server after connecting.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Ask {
    /// Nothing: being connected is enough.
    Nothing,
    /// A seat.
    Join(JoinRoomInput),
    /// The seat of a session.
    Reconnect {
        /// The session's token.
        token: String,
        /// The address of a redirect that failed.
        unreachable: Option<String>,
    },
}

impl Ask {
    /// The seat of a session.
    pub(crate) const fn reconnect(token: String) -> Self {
        Self::Reconnect { token, unreachable: None }
    }
}

/// What to do next.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Step {
    /// Close the connection and connect to this address.
    Dial(String),
    /// Ask this on the open connection.
    Ask(Ask),
    /// Wait until this time.
    Pause(Duration),
    /// The goal is reached; with the answer, if something was asked.
    Arrived(Option<JoinRoomOutput>),
    /// Stop with this error.
    GiveUp(ClientError),
}

/// One attempt to reach a goal, over all addresses, redirects and pauses.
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
    /// The last problem, for the error.
    problem: String,
}

impl Journey {
    /// A journey to `goal`. The `known` addresses are tried in their order; there must be one.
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
            problem: "nothing was tried".to_owned(),
        }
    }

    /// Connects to the next known address.
    pub(crate) fn dial(&mut self) -> Step {
        let Some(address) = self.known.get(self.next) else { return Step::GiveUp(ClientError::NoAddresses) };
        self.next = (self.next + 1) % self.known.len();
        Step::Dial(address.clone())
    }

    /// The first step after a lost connection. After two or more short connections in a row it is a pause, so
    /// that a server that drops every connection is not flooded.
    pub(crate) fn dial_after(&mut self, short_connections: u32, now: Duration) -> Step {
        match short_connections {
            0 | 1 => self.dial(),
            many => Step::Pause(now.saturating_add(backoff(many - 1, &self.limits)).min(self.end())),
        }
    }

    /// Starts with the second known address, because the client is connected to the first.
    pub(crate) fn skip_first(&mut self) {
        self.next = 1 % self.known.len().max(1);
    }

    /// Follows a redirect.
    pub(crate) fn follow(&mut self, address: String, now: Duration) -> Step {
        if self.hops >= self.limits.hops_max {
            return Step::GiveUp(ClientError::TooManyRedirects { hops_max: self.limits.hops_max });
        }
        if let Some(give_up) = self.check_deadline(now) {
            return give_up;
        }
        self.hops += 1;
        self.sent_to = Some(address.clone());
        Step::Dial(address)
    }

    /// The connection is open.
    pub(crate) fn on_connected(&self) -> Step {
        match &self.ask {
            Ask::Nothing => Step::Arrived(None),
            // So the server can wait for a failover instead of sending the same redirect again.
            Ask::Reconnect { token, .. } => {
                Step::Ask(Ask::Reconnect { token: token.clone(), unreachable: self.unreachable.clone() })
            }
            ask @ Ask::Join(_) => Step::Ask(ask.clone()),
        }
    }

    /// The server answered.
    pub(crate) fn on_answered(&mut self, output: JoinRoomOutput, now: Duration) -> Step {
        let JoinRoomOutput::Redirect { redirect, room_id, reservation } = output else {
            return Step::Arrived(Some(output));
        };
        if let Ask::Join(input) = &self.ask {
            self.ask = Ask::Join(JoinRoomInput {
                room_id: Some(room_id),
                reservation,
                reservations: true,
                // Should the room refuse the player, that server chooses another one of this type; the next one does not.
                room_type: input.room_type.clone().filter(|_| input.reservation.is_none()),
                ..input.clone()
            });
        }
        self.follow(redirect, now)
    }

    /// The server refused.
    pub(crate) fn on_refused(&mut self, code: ErrorCode, message: String, now: Duration) -> Step {
        if is_temporary(&code) {
            self.on_lost(&format!("{code}: {message}"), now)
        } else {
            Step::GiveUp(ClientError::Refused { code, message })
        }
    }

    /// The attempt failed: no connection, or no useful answer. Drops the redirect and starts again with the goal.
    pub(crate) fn on_lost(&mut self, problem: &str, now: Duration) -> Step {
        problem.clone_into(&mut self.problem);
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
                // No pause: a server that is told of it waits for the room's next owner.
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

    /// A pause is over.
    pub(crate) fn on_paused(&mut self, now: Duration) -> Step {
        self.check_deadline(now).unwrap_or_else(|| self.dial())
    }

    /// The pause after a round. It is at most a quarter of the time that has passed. So a client that
    /// waits for a failover comes back soon after it, even after many rounds.
    fn pause(&self, round: u32, now: Duration) -> Duration {
        let passed = now.saturating_sub(self.started);
        let backoff_max = self.limits.backoff_max.min((passed / 4).max(self.limits.backoff_min));
        backoff(round, &Limits { backoff_max, ..self.limits.clone() })
    }

    /// The time of the deadline.
    pub(crate) const fn end(&self) -> Duration {
        self.started.saturating_add(self.limits.deadline)
    }

    fn check_deadline(&self, now: Duration) -> Option<Step> {
        let after = now.saturating_sub(self.started);
        (now >= self.end()).then(|| Step::GiveUp(ClientError::DeadlinePassed { after, problem: self.problem.clone() }))
    }
}

/// Whether another attempt may succeed, later or on another server.
pub(crate) const fn is_temporary(code: &ErrorCode) -> bool {
    matches!(code, ErrorCode::Unavailable | ErrorCode::RateLimited | ErrorCode::Timeout | ErrorCode::ConnectionClosed)
}

/// The pause after round 1, 2 and so on. It doubles up to the maximum; jitter picks between a half and all of it.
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
