//! Sends a call to one server after another, follows redirects, and backs off after each round of failures.
//!
//! ```text
//!   +---------------- Pausing <-- every address has failed
//!   v                                ^
//! Starting --> Dialing --> LoggingIn --> Asking --> found, or refused for good
//!                 ^------- redirect ------+
//! ```
//! If the target of a redirect fails, the search accepts the server's offer to relay, if there is one. The seat's
//! next search accepts the same offer at once.
//!
//! A search always ends: redirects in a row are limited, and a pause follows each round.

use std::{mem, time::Duration};

use serde_json::{Value, json};

use super::{
    dialer::{Dial, Dialer, NoConnection},
    link::{Answer, Heard, Link},
};
use crate::{
    client::{
        ClientError,
        address::without_query,
        context::{Countdown, Turn},
        error::is_temporary,
        exceeded::Exceeded,
    },
    protocol::{ErrorCode, RELAY_OFFER, call},
};

/// The field of `ReconnectRoom` that makes a server wait for the room's next owner.
const UNREACHABLE: &str = "unreachable";

/// What a search asks of a server.
#[derive(Debug, Clone)]
pub(in crate::client) struct Call {
    /// `None` if a connection is enough.
    pub(in crate::client) name: Option<&'static str>,
    pub(in crate::client) input: Value,
    pub(in crate::client) login: Login,
}

/// How much a call needs the player's login, if there is one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::client) enum Login {
    Required,
    /// The call goes on without it, once every server has had the chance to check it.
    Tried,
    /// A server has accepted the token before, so this one's verdict is not looked at.
    Repeated,
}

/// What a search has for its owner.
#[derive(Debug)]
pub(in crate::client) enum News {
    /// The connection, and the answer.
    Found(Box<Link>, Value),
    /// The connection stays usable after a refusal.
    Failed(Option<Box<Link>>, ClientError),
    Redirected(String),
    /// Something else has arrived.
    Heard(Heard),
}

#[derive(Debug)]
enum Stage {
    Starting,
    /// With the answer that has redirected the search, if one has.
    Dialing(Dial, Option<Value>),
    LoggingIn(Answer, Countdown),
    Asking(Answer, Countdown),
    Pausing(Duration),
}

/// The failure to report if time runs out.
#[derive(Debug)]
enum Problem {
    Redirects,
    /// A server's refusal may name a limit, which says more than another server being down.
    Refusal(String),
    Other(String),
}

/// The first server that has offered to relay, and the input that accepts.
#[derive(Debug)]
struct Offer {
    url: String,
    input: Value,
}

/// A redirect with an offer to relay. The offer changes when its server restarts, whose address may have failed only
/// because it was dead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::client) struct Offered {
    address: String,
    offer: String,
}

#[derive(Debug)]
pub(in crate::client) struct Search {
    goal: Call,
    /// The input of `goal`, as the redirects of this attempt have changed it.
    input: Value,
    urls: Vec<String>,
    next: usize,
    round: u32,
    hops: u32,
    offer: Option<Offer>,
    /// The address and the offer of the last redirect that had an offer.
    offered: Option<Offered>,
    /// Whether the last call has accepted an offer.
    has_accepted: bool,
    /// The address for whose takeover the last call has let a server wait.
    awaited: Option<String>,
    /// The redirect that the seat could not follow in its previous search.
    failed_before: Option<Offered>,
    /// Whether the target of the last redirect has got only a short wait.
    is_brief: bool,
    stage: Stage,
    link: Option<Link>,
    dialer: Dialer,
    /// Servers that this search could not reach.
    unreachable: Vec<String>,
    /// The server that has just stopped responding, if one has.
    silent: Option<String>,
    problem: Option<Problem>,
    started_at: Duration,
    deadline: Countdown,
}

impl Search {
    /// Tries the known addresses, for at most `limit`.
    pub(in crate::client) fn new(goal: Call, limit: Duration, turn: &Turn<'_>) -> Self {
        Self {
            input: goal.input.clone(),
            goal,
            urls: turn.context.memory.lock().addresses.ordered(turn.now),
            next: 0,
            round: 0,
            hops: 0,
            offer: None,
            offered: None,
            has_accepted: false,
            awaited: None,
            failed_before: None,
            is_brief: false,
            stage: Stage::Starting,
            link: None,
            dialer: Dialer::default(),
            unreachable: Vec::new(),
            silent: None,
            problem: None,
            started_at: turn.now,
            deadline: Countdown::new(limit),
        }
    }

    /// Moves `url` to the front.
    pub(in crate::client) fn prefer(&mut self, url: &str) {
        self.urls.retain(|known| known != url);
        self.urls.insert(0, url.to_owned());
    }

    /// Begins on an open connection, where the player is logged in.
    pub(in crate::client) fn begin_on(&mut self, link: Link, turn: &Turn<'_>) {
        self.prefer(link.url());
        self.link = Some(link);
        self.next = 1;
        self.ask(self.input.clone(), turn);
    }

    pub(in crate::client) fn begin_at(&mut self, time: Duration) {
        self.stage = Stage::Pausing(time);
    }

    pub(in crate::client) fn note_silent(&mut self, url: String) {
        self.note_unreachable(&url);
        self.silent = Some(url);
    }

    /// Takes the result of [`relayed_past`](Self::relayed_past) in the seat's previous search.
    pub(in crate::client) fn note_relayed_past(&mut self, redirect: Option<Offered>) {
        self.failed_before = redirect;
    }

    /// After [`News::Found`], the redirect whose offer the player has accepted.
    pub(in crate::client) fn relayed_past(&self) -> Option<Offered> {
        self.offered.clone().filter(|_| self.has_accepted)
    }

    fn note_unreachable(&mut self, url: &str) {
        if !self.unreachable.iter().any(|known| known == url) {
            self.unreachable.push(url.to_owned());
        }
    }

    /// Skips the rest of a backoff.
    pub(in crate::client) fn hurry(&mut self) {
        if let Stage::Pausing(until) = &mut self.stage {
            *until = Duration::ZERO;
        }
    }

    /// The name of its call.
    pub(in crate::client) fn name(&self) -> Option<&'static str> {
        self.goal.name
    }

    /// Whether a server may act on the call.
    pub(in crate::client) fn has_asked(&self) -> bool {
        self.link.is_some()
    }

    /// After [`News::Found`] or [`News::Failed`] the search must be dropped.
    pub(in crate::client) fn poll(&mut self, turn: &Turn<'_>) -> Option<News> {
        loop {
            if self.deadline.is_over(turn, self.link.as_ref().is_some_and(Link::is_transferring)) {
                return Some(News::Failed(None, self.out_of_time(turn)));
            }
            let dial = if let Stage::Dialing(dial, _) = &self.stage { Some(dial) } else { None };
            let dialed = self.dialer.poll(dial, turn);
            let answered = match &mut self.stage {
                Stage::LoggingIn(answer, _) | Stage::Asking(answer, _) => answer.take(),
                _ => None,
            };
            let news = match (&mut self.stage, dialed, answered) {
                (Stage::Starting, ..) => self.start_attempt(turn),
                (Stage::Pausing(until), ..) if turn.is_due(*until) => self.start_attempt(turn),
                (Stage::Dialing(dial, redirect), Some(dialed), _) => {
                    let url = mem::take(&mut dial.url);
                    let redirect = redirect.take();
                    match dialed {
                        Ok(link) => self.on_connected(link, redirect.as_ref(), turn),
                        Err(cause) => self.on_not_connected(&url, cause, redirect.as_ref(), turn),
                    }
                }
                (Stage::LoggingIn(..), _, Some(outcome)) => self.on_login(outcome, turn),
                (_, _, Some(Ok(output))) => self.on_answer(output, turn),
                (_, _, Some(Err(error))) => self.on_error(error),
                _ => match self.link.as_mut().and_then(|link| link.poll(turn)) {
                    Some(Heard::Closed(closure)) => self.on_closed(closure.problem, closure.exceeded, turn),
                    Some(heard) => Some(News::Heard(heard)),
                    None => {
                        let problem = self.unanswered(turn)?;
                        self.retry(Problem::Other(problem))
                    }
                },
            };
            if news.is_some() {
                return news;
            }
        }
    }

    fn start_attempt(&mut self, turn: &Turn<'_>) -> Option<News> {
        self.input = self.goal.input.clone();
        self.hops = 0;
        self.offer = None;
        self.stage = if let Some(url) = self.urls.get(self.next) {
            self.next += 1;
            Stage::Dialing(self.dialer.dial_any(url, &self.urls, turn), None)
        } else {
            self.next = 0;
            self.round = self.round.saturating_add(1);
            let outage = turn.now.saturating_sub(self.started_at);
            Stage::Pausing(turn.after(turn.context.backoff_in_round(self.round, outage)))
        };
        None
    }

    fn on_connected(&mut self, mut link: Link, redirect: Option<&Value>, turn: &Turn<'_>) -> Option<News> {
        let token = {
            let mut memory = turn.context.memory.lock();
            memory.addresses.on_connected(link.url());
            memory.login.clone()
        };
        // If a server is back, it was probably the client's network that failed.
        if self.unreachable.iter().any(|url| url == link.url()) {
            self.unreachable.clear();
        }
        if let Some(redirect) = redirect {
            let before = if self.input[RELAY_OFFER].is_null() { &self.input } else { &self.goal.input };
            self.input = self.redirected(before, redirect);
        }
        let login = token.map(|token| link.call(call::AUTHENTICATE, json!({ "token": token })));
        self.link = Some(link);
        let Some(answer) = login else { return self.ask(self.input.clone(), turn) };
        self.stage = Stage::LoggingIn(answer, Countdown::new(turn.context.config.call_timeout));
        None
    }

    fn on_not_connected(
        &mut self,
        url: &str,
        cause: NoConnection,
        redirect: Option<&Value>,
        turn: &Turn<'_>,
    ) -> Option<News> {
        let is_hearsay = {
            let addresses = &mut turn.context.memory.lock().addresses;
            addresses.on_failed(url, turn.now);
            addresses.is_hearsay(url)
        };
        // The short wait for such an address proves nothing.
        if !(cause.is_timeout && is_hearsay) {
            self.note_unreachable(url);
        }
        // The short wait does not prove that the address is wrong.
        let offer = self.offer.take().filter(|_| !(self.is_brief && cause.is_timeout));
        // If the server that redirects is lost as well, it was probably the client's network that failed.
        match (redirect.filter(|_| self.link.is_some()), offer) {
            (Some(_), Some(offer)) => self.accept(offer, turn),
            // The server may not know yet that the room's owner is dead. It is told on the same connection.
            (Some(redirect), None) if self.may_report_unreachable() => {
                self.input[UNREACHABLE] = redirect["redirect"].clone();
                self.ask(self.input.clone(), turn)
            }
            _ => self.retry(Problem::Other(cause.problem)),
        }
    }

    fn on_login(&mut self, outcome: Result<Value, ClientError>, turn: &Turn<'_>) -> Option<News> {
        let is_reconnect = self.goal.name == Some(call::RECONNECT_ROOM);
        match (self.goal.login, outcome) {
            (Login::Required, Ok(output)) if output["success"] != true => {
                let message = output["error"].as_str().unwrap_or("the login was refused").to_owned();
                self.on_error(ClientError::Refused { code: ErrorCode::Unauthorized, message })
            }
            (Login::Tried, Err(ClientError::Refused { code, .. })) if self.round > 0 || !is_temporary(&code) => {
                self.ask(self.input.clone(), turn)
            }
            // A session token needs no login, so a server without login keys can still resume the session.
            (Login::Repeated, Err(ClientError::Refused { code: ErrorCode::Unavailable, .. })) if is_reconnect => {
                self.ask(self.input.clone(), turn)
            }
            (_, Err(error)) => self.on_error(error),
            (_, Ok(_)) => self.ask(self.input.clone(), turn),
        }
    }

    fn ask(&mut self, mut input: Value, turn: &Turn<'_>) -> Option<News> {
        let Some(name) = self.goal.name else { return self.found(Value::Null) };
        self.has_accepted = !input[RELAY_OFFER].is_null();
        self.awaited = input[UNREACHABLE].as_str().filter(|_| !self.has_accepted).map(str::to_owned);
        if matches!(name, call::JOIN_ROOM | call::RECONNECT_ROOM) {
            turn.context.memory.lock().own_seats.describe(&mut input);
        }
        let answer = self.link.as_mut()?.call(name, input);
        self.stage = Stage::Asking(answer, Countdown::new(turn.context.config.call_timeout));
        None
    }

    fn on_answer(&mut self, output: Value, turn: &Turn<'_>) -> Option<News> {
        let Some(address) = output["redirect"].as_str().map(str::to_owned) else { return self.found(output) };
        let from = self.link.as_ref().map_or("", Link::url);
        let target = turn.context.redirect_target(&address, from);
        let hops_max = turn.context.config.hops_max;
        let offered =
            output[RELAY_OFFER].as_str().map(|offer| Offered { address: address.clone(), offer: offer.into() });
        let has_failed_before = offered.is_some() && offered == self.failed_before;
        let is_useless = has_failed_before || target.as_ref().ok().is_none_or(|url| url == from);
        self.offered = offered.or(self.offered.take());
        let offer = self.offer_after(&output);
        match (target, offer) {
            _ if hops_max == 0 => return self.on_error(ClientError::TooManyRedirects { hops_max }),
            (_, Some(offer)) if is_useless && self.hops <= hops_max => {
                self.hops = self.hops.saturating_add(1);
                return self.accept(offer, turn);
            }
            (Err(error), _) => return self.retry(Problem::Other(error.to_string())),
            // A server that has replaced a dead one at the same address redirects to itself until that lease has ended.
            _ if self.hops >= hops_max => drop(self.retry(Problem::Redirects)),
            (Ok(url), offer) if self.take_unreachable(&url, &address) => {
                // After a silent connection or a round of failures, it may have been the client's network that failed.
                let offer = offer.filter(|_| self.round == 0 && self.silent != Some(url));
                let mut input = offer.map_or_else(|| self.input.clone(), |offer| offer.input);
                input[UNREACHABLE] = address.into();
                return self.ask(input, turn);
            }
            (Ok(url), mut offer) => {
                if let Some(offer) = offer.as_mut().filter(|_| self.goal.name == Some(call::RECONNECT_ROOM)) {
                    offer.input[UNREACHABLE] = address.as_str().into();
                }
                let has_failed = turn.context.memory.lock().addresses.has_failed(&url, turn.now);
                let has_waited = offer.is_some() && self.awaited.as_ref() == Some(&address);
                self.offer = offer;
                self.is_brief = has_failed && !has_waited && self.may_report_unreachable();
                let dial = self.dialer.dial(&url, self.is_brief, turn);
                self.stage = Stage::Dialing(dial, Some(output));
                self.hops += 1;
            }
        }
        Some(News::Redirected(address))
    }

    /// Returns the offer that holds after this redirect. One that was just accepted in vain does not count.
    fn offer_after(&mut self, redirect: &Value) -> Option<Offer> {
        let earlier = self.offer.take();
        let offered = &redirect[RELAY_OFFER];
        if offered.is_null() || *offered == self.input[RELAY_OFFER] {
            return earlier;
        }
        let mut input = self.redirected(&self.goal.input, redirect);
        input[RELAY_OFFER] = offered.clone();
        Some(Offer {
            url: earlier.map(|offer| offer.url).or_else(|| Some(self.link.as_ref()?.url().to_owned()))?,
            input,
        })
    }

    /// Makes the first server relay the player to the target of its redirect.
    fn accept(&mut self, Offer { url, input }: Offer, turn: &Turn<'_>) -> Option<News> {
        self.input = input;
        if self.link.as_ref().is_some_and(|link| link.url() == url) {
            return self.ask(self.input.clone(), turn);
        }
        self.stage = Stage::Dialing(self.dialer.dial(&url, false, turn), None);
        None
    }

    /// Returns the input for the target of a redirect.
    fn redirected(&self, input: &Value, redirect: &Value) -> Value {
        let mut input = input.clone();
        if self.goal.name == Some(call::JOIN_ROOM) {
            redirect_join(&mut input, redirect);
        }
        input
    }

    /// Whether a reconnect is redirected to a server that it could not reach, and has not said so yet.
    fn take_unreachable(&mut self, url: &str, address: &str) -> bool {
        let is_news = self.goal.name == Some(call::RECONNECT_ROOM) && self.input[UNREACHABLE] != address;
        is_news && self.unreachable.extract_if(.., |known| known == url).count() > 0
    }

    fn may_report_unreachable(&self) -> bool {
        self.goal.name == Some(call::RECONNECT_ROOM) && self.input[UNREACHABLE].is_null()
    }

    fn on_error(&mut self, error: ClientError) -> Option<News> {
        match error {
            ClientError::Refused { code, message } if is_temporary(&code) => {
                self.retry(Problem::Refusal(format!("{code}: {message}")))
            }
            error => Some(News::Failed(self.link.take().map(Box::new), error)),
        }
    }

    fn on_closed(&mut self, problem: String, exceeded: Option<Exceeded>, turn: &Turn<'_>) -> Option<News> {
        self.link = None;
        match exceeded.and_then(Exceeded::final_error) {
            // A redirect is being followed.
            _ if matches!(self.stage, Stage::Dialing(..)) => None,
            Some(error) => Some(News::Failed(None, error)),
            None => match self.offer.take() {
                Some(offer) => self.accept(offer, turn),
                None => self.retry(Problem::Other(problem)),
            },
        }
    }

    /// Returns the problem if the open call has taken too long.
    fn unanswered(&mut self, turn: &Turn<'_>) -> Option<String> {
        let (name, patience) = match &mut self.stage {
            Stage::LoggingIn(_, patience) => (call::AUTHENTICATE, patience),
            Stage::Asking(_, patience) => (self.goal.name?, patience),
            _ => return None,
        };
        let is_over = patience.is_over(turn, self.link.as_ref().is_some_and(Link::is_transferring));
        is_over.then(|| format!("`{name}` got no answer in time"))
    }

    fn retry(&mut self, problem: Problem) -> Option<News> {
        tracing::debug!(?problem, "an attempt has failed");
        if !matches!((&self.problem, &problem), (Some(Problem::Refusal(_)), Problem::Other(_))) {
            self.problem = Some(problem);
        }
        self.link = None;
        self.stage = Stage::Starting;
        None
    }

    fn found(&mut self, output: Value) -> Option<News> {
        Some(News::Found(Box::new(self.link.take()?), output))
    }

    fn out_of_time(&mut self, turn: &Turn<'_>) -> ClientError {
        let problem = match self.problem.take() {
            Some(Problem::Redirects) => {
                return ClientError::TooManyRedirects { hops_max: turn.context.config.hops_max };
            }
            Some(Problem::Refusal(problem) | Problem::Other(problem)) => problem,
            None => {
                let servers: Vec<_> = self.urls.iter().map(|url| without_query(url)).collect();
                format!("{} did not answer in time", servers.join(", "))
            }
        };
        ClientError::DeadlinePassed { after: turn.now.saturating_sub(self.started_at), problem }
    }
}

/// Changes the input of a join for the target of a redirect.
fn redirect_join(input: &mut Value, redirect: &Value) {
    let Some(fields) = input.as_object_mut() else { return };
    // With the type, the first target picks another room if this one refuses the player. Later targets must not.
    if fields.remove("reservation").is_some() {
        fields.remove("roomType");
    }
    for name in ["roomId", "reservation"] {
        fields.extend(redirect.get(name).map(|value| (name.to_owned(), value.clone())));
    }
}
