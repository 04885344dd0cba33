//! What the state machines of one client share, and the time and timers of one of their turns.

use std::{cell::Cell, sync::Arc, task::Waker, time::Duration};

use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;

use super::{ClientConfig, ClientError, address, address_book::AddressBook, net::Network, own_seats::OwnSeats};

#[derive(Debug, Clone)]
pub(super) struct Context {
    pub(super) network: Arc<dyn Network>,
    pub(super) config: Arc<ClientConfig>,
    pub(super) roots: Arc<[CertificateDer<'static>]>,
    pub(super) handle: Handle,
    pub(super) memory: Arc<Mutex<Memory>>,
}

/// Which public handle the state machines serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Handle {
    /// It reads states as JSON, which keeps large integers exact. It sends no heartbeats, so that `silence_max` alone
    /// ends a connection.
    Client,
    Lobby,
}

/// What outlasts a connection.
pub(super) struct Memory {
    pub(super) addresses: AddressBook,
    /// How long the last successful handshake took.
    pub(super) handshake: Duration,
    /// The token of the player's login.
    pub(super) login: Option<String>,
    pub(super) own_seats: OwnSeats,
}

impl std::fmt::Debug for Memory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Memory(hidden)")
    }
}

impl Context {
    pub(super) fn new(network: Arc<dyn Network>, addresses: AddressBook, config: ClientConfig, handle: Handle) -> Self {
        let own_seats = OwnSeats::new(network.random());
        let memory = Memory { addresses, handshake: Duration::ZERO, login: None, own_seats };
        let memory = Arc::new(Mutex::new(memory));
        Self { network, config: Arc::new(config.capped()), roots: Arc::default(), handle, memory }
    }

    /// Runs a state machine. `advance` must do all that it can, and returns whether the machine goes on.
    pub(super) fn run(&self, mut advance: impl FnMut(&Turn<'_>) -> bool + Send + 'static) {
        let context = self.clone();
        self.network.run(Box::new(move |waker| {
            let reads = Cell::new(true);
            let next = Cell::new(Duration::MAX);
            let turn = Turn { context: &context, now: context.network.now(), waker, reads, next };
            advance(&turn).then(|| turn.next.get())
        }));
    }

    /// Returns the URL for an address to which the server at `from` redirects.
    pub(super) fn redirect_target(&self, address: &str, from: &str) -> Result<String, ClientError> {
        let url = self.memory.lock().addresses.resolve(address, from)?;
        if address::is_secure(from) && !address::is_secure(&url) {
            let problem = "a redirect must not lead from wss to ws: correct that server's --public-address";
            return Err(address::invalid(address, problem));
        }
        Ok(url)
    }

    /// Returns the pause after an outage of this length. It is random, so that players do not all return at once.
    pub(super) fn backoff(&self, outage: Duration) -> Duration {
        let longest = (outage / 4).min(self.config.backoff_max).max(self.config.backoff_min);
        (longest / 2 + (longest / 2).mul_f64(self.network.random())).max(Duration::from_millis(1))
    }

    /// Like [`backoff`](Self::backoff), but it doubles with each `round` of failures, counted from 1.
    pub(super) fn backoff_in_round(&self, round: u32, outage: Duration) -> Duration {
        let doubled = self.config.backoff_min.saturating_mul(2_u32.saturating_pow(round.saturating_sub(1)));
        self.backoff(outage.min(doubled.saturating_mul(4)))
    }
}

/// One call of a state machine.
pub(super) struct Turn<'a> {
    pub(super) context: &'a Context,
    pub(super) now: Duration,
    pub(super) waker: &'a Waker,
    /// Whether open connections are read.
    pub(super) reads: Cell<bool>,
    next: Cell<Duration>,
}

impl Turn<'_> {
    /// Whether `time` has come. If not, the machine gets a turn then.
    pub(super) fn is_due(&self, time: Duration) -> bool {
        if time > self.now {
            self.next.set(self.next.get().min(time));
        }
        time <= self.now
    }

    pub(super) fn after(&self, time: Duration) -> Duration {
        self.now.saturating_add(time)
    }
}

/// A timeout that counts in steps, so that neither a stopped process nor a large transfer uses it up.
#[derive(Debug)]
pub(super) struct Countdown {
    left: Duration,
    /// The first turn starts it.
    step_end: Option<Duration>,
}

impl Countdown {
    const STEP: Duration = Duration::from_secs(1);

    pub(super) const fn new(time: Duration) -> Self {
        Self { left: time, step_end: None }
    }

    pub(super) fn is_over(&mut self, turn: &Turn<'_>, is_paused: bool) -> bool {
        loop {
            if !turn.is_due(*self.step_end.get_or_insert(turn.after(self.left.min(Self::STEP)))) {
                return false;
            }
            if !is_paused {
                self.left = self.left.saturating_sub(Self::STEP);
            }
            if self.left.is_zero() {
                return true;
            }
            self.step_end = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::net::system::System;

    #[tokio::test]
    async fn client_refuses_a_redirect_from_wss_to_ws() {
        let from = "wss://a/?token=secret";
        let network = Arc::new(System::current().unwrap());
        let addresses = AddressBook::new([from.to_owned()]).unwrap();
        let context = Context::new(network, addresses, ClientConfig::default(), Handle::Client);
        assert_eq!(context.redirect_target("b", from).unwrap(), "wss://b/?token=secret");
        let refusal = context.redirect_target("ws://c", from).unwrap_err().to_string();
        assert!(refusal.contains("--public-address"), "{refusal}");
    }
}
