//! A player's place in a queue, kept across connections.

use std::{mem, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    match_options::{MatchOptions, Waiting},
    searches::Searches,
};
use crate::{
    client::{
        ClientError,
        connection::{
            link::{Heard, Link},
            search::{Call, Login, News, Search},
        },
        context::Turn,
        error::{bad_answer, refusal_text},
        session::join_call,
    },
    model::RoomId,
    protocol::{ErrorCode, RETURNS, WANTS_ADDRESSES, WANTS_REASONS, call, message},
};

/// Gives a backoff of up to a second.
const SEAT_LOST_OUTAGE: Duration = Duration::from_secs(4);
/// How long the queue's connection stays open during a join, so that a cancellation can give the seat up.
const LINGER: Duration = Duration::from_secs(1);
/// What a queue says when it ends a match whose players have not come.
const UNFILLED: &str = "the match has not filled";

#[derive(Debug)]
pub(super) enum TicketNews {
    Waiting(Waiting),
    /// The call that takes the seat. The ticket must be told its outcome.
    Join(Call),
    Failed(ClientError),
}

/// The data of a `$match`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Match {
    room_id: RoomId,
    reservation: Value,
    team: usize,
}

#[derive(Debug)]
enum Stage {
    /// Until this time; `None` before the first search.
    Pausing(Option<Duration>),
    Searching(Box<Search>),
    Waiting,
    /// The join of another search may have to end first.
    Matched,
    /// With the time at which the queue's connection is closed.
    Joining(Duration),
    Seated,
}

#[derive(Debug)]
pub(super) struct Ticket {
    options: MatchOptions,
    searches: Arc<Mutex<Searches>>,
    /// Its id among the searches of a lobby that is one player.
    claim: Option<u64>,
    /// Proves to the next server how long the player has waited.
    resume: Option<String>,
    /// Whether it asks for the seat that the login has. One that it finds after a wait would be another device's.
    pub(super) returns: bool,
    stage: Stage,
    link: Option<Box<Link>>,
    found: Option<Match>,
}

impl Ticket {
    pub(super) fn new(options: MatchOptions, searches: Arc<Mutex<Searches>>, is_single: bool) -> Self {
        let claim = is_single.then(|| searches.lock().claim(queue(&options)));
        Self {
            options,
            searches,
            claim,
            resume: None,
            returns: false,
            stage: Stage::Pausing(None),
            link: None,
            found: None,
        }
    }

    /// The same for searches that would return to the same seat.
    pub(super) fn key(&self) -> String {
        queue(&self.options).to_owned()
    }

    pub(super) fn team(&self) -> Option<usize> {
        self.found.as_ref().map(|found| found.team)
    }

    pub(super) fn is_joining(&self) -> bool {
        matches!(self.stage, Stage::Joining(_))
    }

    pub(super) fn is_for(&self, options: &MatchOptions) -> bool {
        self.options == *options && !self.is_replaced()
    }

    /// Whether another search of the same player has ended this one.
    pub(super) fn is_replaced(&self) -> bool {
        self.claim.is_some_and(|id| !self.searches.lock().has(id))
    }

    /// A closed connection alone would leave the seat held, if its match has just been announced.
    pub(super) fn leave_queue(&mut self) {
        if let Some(mut link) = self.link.take() {
            link.call(call::LEAVE_QUEUE, json!({}));
        }
    }

    pub(super) fn on_seated(&mut self, is_wanted: bool) {
        self.stage = Stage::Seated;
        self.link = None;
        if let Some((id, found)) = self.claim.take().zip(self.found.as_ref()) {
            let mut searches = self.searches.lock();
            searches.release(id, is_wanted);
            // This lobby is one player, who must not be sent to its own match again.
            searches.add_former(&found.room_id);
        }
    }

    /// Waits again if the seat is gone. Otherwise returns the error.
    pub(super) fn on_not_seated(&mut self, error: ClientError, turn: &Turn<'_>) -> Result<(), ClientError> {
        self.link = None;
        self.returns &= !matches!(error, ClientError::Refused { .. });
        match error {
            ClientError::Refused { code: ErrorCode::NotFound, .. }
            | ClientError::DeadlinePassed { .. }
            | ClientError::TooManyRedirects { .. } => {
                self.claim.inspect(|id| self.searches.lock().stop_joining(*id));
                self.pause(SEAT_LOST_OUTAGE, turn);
                Ok(())
            }
            error => {
                self.found.take().inspect(|found| self.searches.lock().add_former(&found.room_id));
                Err(error)
            }
        }
    }

    pub(super) fn on_removed(&mut self, reason: &str) {
        if let Some(resume) = self.resume.take().filter(|_| reason == UNFILLED) {
            self.searches.lock().keep_wait(queue(&self.options), resume);
        }
    }

    pub(super) fn poll(&mut self, turn: &Turn<'_>) -> Option<TicketNews> {
        self.claim.inspect(|id| self.searches.lock().follow(*id, turn.waker));
        loop {
            match &mut self.stage {
                Stage::Pausing(None) => {
                    self.resume = self.searches.lock().take_wait(queue(&self.options));
                    self.search(turn.context.config.join_deadline, turn);
                }
                Stage::Pausing(Some(until)) if turn.is_due(*until) => {
                    self.search(turn.context.config.reconnect_deadline, turn);
                }
                Stage::Searching(search) => match search.poll(turn)? {
                    News::Found(link, _) => {
                        self.stage = Stage::Waiting;
                        self.link = Some(link);
                    }
                    News::Failed(_, error) => return Some(TicketNews::Failed(error)),
                    News::Redirected(_) | News::Heard(_) => {}
                },
                Stage::Waiting => match self.link.as_mut()?.poll(turn)? {
                    Heard::Notice(name, data) => {
                        if let Some(news) = self.on_notice(&name, &data) {
                            return Some(news);
                        }
                    }
                    Heard::Closed(_) => {
                        let lost = self.link.take()?;
                        turn.context.memory.lock().addresses.on_failed(lost.url(), turn.now);
                        self.pause(Duration::ZERO, turn);
                    }
                    _ => {}
                },
                Stage::Matched if self.claim.is_none_or(|id| self.searches.lock().try_join(id)) => {
                    return self.join(turn);
                }
                Stage::Joining(until) if turn.is_due(*until) => return self.link.take().and(None),
                Stage::Pausing(_) | Stage::Matched | Stage::Joining(_) | Stage::Seated => return None,
            }
        }
    }

    fn search(&mut self, limit: Duration, turn: &Turn<'_>) {
        let mut input = self.options.input.clone();
        input[WANTS_ADDRESSES] = true.into();
        input[WANTS_REASONS] = true.into();
        if self.returns {
            input[RETURNS] = true.into();
        }
        if let Some(resume) = &self.resume {
            input["resume"] = json!(resume);
        }
        let former_rooms = &self.searches.lock().former_rooms;
        if !former_rooms.is_empty() {
            input["formerRooms"] = json!(former_rooms);
        }
        let call = Call { name: Some(call::FIND_MATCH), input, login: Login::Required };
        self.stage = Stage::Searching(Box::new(Search::new(call, limit, turn)));
    }

    fn pause(&mut self, outage: Duration, turn: &Turn<'_>) {
        self.stage = Stage::Pausing(Some(turn.after(turn.context.backoff(outage))));
        self.found = None;
    }

    fn on_notice(&mut self, name: &str, data: &Value) -> Option<TicketNews> {
        match name {
            message::WAITING => {
                self.returns = false;
                self.resume = data["resume"].as_str().map(str::to_owned).or(mem::take(&mut self.resume));
                Some(TicketNews::Waiting(Waiting::read(data)))
            }
            message::MATCH => match Match::deserialize(data) {
                Ok(found) => {
                    self.stage = Stage::Matched;
                    self.found = Some(found);
                    None
                }
                Err(error) => Some(TicketNews::Failed(bad_answer(call::FIND_MATCH, &error))),
            },
            message::UNMATCHED => {
                self.link = None;
                let Ok(code) = data["code"].as_str().unwrap_or_default().parse();
                let reason = Deserialize::deserialize(&data["reason"]).ok();
                let message = refusal_text(data["message"].as_str().unwrap_or_default(), reason);
                Some(TicketNews::Failed(ClientError::Refused { code, message }))
            }
            _ => None,
        }
    }

    fn join(&mut self, turn: &Turn<'_>) -> Option<TicketNews> {
        let Match { room_id, reservation, .. } = self.found.as_ref()?;
        let input = json!({ "roomId": room_id, "reservation": reservation, "playerData": self.options.player_data });
        self.stage = Stage::Joining(turn.after(LINGER));
        Some(TicketNews::Join(join_call(input, turn.context)))
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.leave_queue();
        self.claim.inspect(|id| self.searches.lock().release(*id, false));
    }
}

pub(super) fn replaced() -> ClientError {
    let message = "another search of this lobby has replaced this one".to_owned();
    ClientError::Refused { code: ErrorCode::InvalidRequest, message }
}

fn queue(options: &MatchOptions) -> &str {
    options.input["queue"].as_str().unwrap_or_default()
}
