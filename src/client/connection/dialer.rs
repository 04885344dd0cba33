//! Opens the connections of one search.
//!
//! A handshake that takes long means a dead server or a slow network. So it continues while the search tries the next
//! address, and the first connection to open is used.

use std::time::Duration;

use super::link::{Heard, Link};
use crate::client::{address::without_query, context::Turn};

/// With two handshake times, the wait for a server that may well be gone. Not every network refuses such a connection.
const SHORT_WAIT: Duration = Duration::from_millis(250);
/// A handshake may take this many times `connect_timeout`, if `call_timeout` is no longer.
const HANDSHAKE_TIMEOUTS: u32 = 4;

/// Why a connection has not opened.
#[derive(Debug)]
pub(super) struct NoConnection {
    pub(super) problem: String,
    pub(super) is_timeout: bool,
}

/// The connection that a search waits for.
#[derive(Debug)]
pub(super) struct Dial {
    pub(super) url: String,
    /// An earlier handshake with one of these may still win.
    accepted: Vec<String>,
    until: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Dialer {
    /// Connections that have not been handed out.
    attempts: Vec<Link>,
    /// How many handshakes were given up for a new one to the same address.
    replaced: u32,
}

impl Dialer {
    /// Dials `url`, whose turn it is among `urls`.
    pub(super) fn dial_any(&mut self, url: &str, urls: &[String], turn: &Turn<'_>) -> Dial {
        if urls.len() > 1 {
            // Such an address may be hours old, and must not keep the client from a load balancer.
            let is_hearsay = turn.context.memory.lock().addresses.is_hearsay(url);
            let wait = if is_hearsay { short_wait(turn) } else { turn.context.config.connect_timeout };
            return self.start(url, urls.to_vec(), wait, turn);
        }
        // A single address may be a load balancer, which sends a new attempt to another server.
        let count = self.attempts.len();
        self.attempts.retain(|link| link.is_open || link.url() != url);
        self.replaced += u32::from(self.attempts.len() < count);
        self.dial(url, false, turn)
    }

    /// Dials only `url`. After a brief wait the handshake continues, and a later call uses it.
    pub(super) fn dial(&mut self, url: &str, is_brief: bool, turn: &Turn<'_>) -> Dial {
        let usual = turn.context.config.connect_timeout.max(turn.context.memory.lock().handshake * 3 / 2);
        self.start(url, vec![url.to_owned()], if is_brief { short_wait(turn) } else { usual }, turn)
    }

    fn start(&mut self, url: &str, accepted: Vec<String>, wait: Duration, turn: &Turn<'_>) -> Dial {
        if !self.attempts.iter().any(|link| link.url() == url) {
            self.attempts.push(Link::open(url, turn));
        }
        let extra = (turn.context.config.connect_timeout / 3).saturating_mul(4).saturating_mul(self.replaced);
        Dial { url: url.to_owned(), accepted, until: turn.after(wait.saturating_add(extra)) }
    }

    /// Advances all handshakes, and returns the outcome of `dial` once it has one.
    pub(super) fn poll(&mut self, dial: Option<&Dial>, turn: &Turn<'_>) -> Option<Result<Link, NoConnection>> {
        let mut place = 0;
        let mut failure = None;
        while let Some(link) = self.attempts.get_mut(place) {
            let is_accepted = dial.is_some_and(|dial| dial.accepted.iter().any(|url| url == link.url()));
            match advance(link, is_accepted, turn) {
                Ok(()) if link.is_open && is_accepted => {
                    self.replaced = 0;
                    return Some(Ok(self.attempts.remove(place)));
                }
                Ok(()) => place += 1,
                Err(cause) => {
                    let failed = self.attempts.remove(place);
                    failure = failure.or(dial.is_some_and(|dial| dial.url == failed.url()).then_some(cause));
                }
            }
        }
        let dial = dial?;
        failure.or_else(|| turn.is_due(dial.until).then(|| too_late(&dial.url))).map(Err)
    }
}

/// Reads a connection that nobody uses yet. Stops at the end of its handshake if it is wanted.
fn advance(link: &mut Link, is_wanted: bool, turn: &Turn<'_>) -> Result<(), NoConnection> {
    while !(link.is_open && is_wanted)
        && let Some(heard) = link.poll(turn)
    {
        match heard {
            Heard::Opened => turn.context.memory.lock().handshake = turn.now.saturating_sub(link.started_at),
            Heard::Closed(closure) => return Err(NoConnection { problem: closure.problem, is_timeout: false }),
            _ => {}
        }
    }
    let config = &turn.context.config;
    let limit = config.connect_timeout.saturating_mul(HANDSHAKE_TIMEOUTS).max(config.call_timeout);
    if !link.is_open && turn.is_due(link.started_at.saturating_add(limit)) { Err(too_late(link.url())) } else { Ok(()) }
}

fn short_wait(turn: &Turn<'_>) -> Duration {
    SHORT_WAIT + turn.context.memory.lock().handshake * 2
}

fn too_late(url: &str) -> NoConnection {
    NoConnection { problem: format!("{} did not take the connection in time", without_query(url)), is_timeout: true }
}
