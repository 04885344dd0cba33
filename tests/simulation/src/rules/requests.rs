//! Each accepted request is handled exactly once, unless its sender receives `NotHandled`.
//!
//! Each event is recorded with the room's state version ([`Moment`]), so that events undone by a crash can be ignored.

use std::collections::BTreeMap;

use super::moments::{Moment, Moments};

/// The observed history of each request, keyed by request name.
#[derive(Debug, Default)]
pub(crate) struct Requests(BTreeMap<String, Request>);

#[derive(Debug, Default)]
struct Request {
    accepted: Option<Moment>,
    handled: Vec<Moment>,
    /// The sender's state version each time it received `NotHandled`.
    declined: Vec<Moment>,
    /// The most recent error that left the sender unsure whether the request was handled.
    doubt: Option<String>,
}

impl Requests {
    /// Marks a request as accepted: either a room sent it at state version `moment`, or a player received the answer.
    pub(crate) fn accepted(&mut self, name: String, moment: Moment) {
        self.0.entry(name).or_default().accepted = Some(moment);
    }

    pub(crate) fn handled(&mut self, name: &str, moment: Moment, moments: &Moments) -> Result<(), String> {
        let handled = &mut self.0.entry(name.to_owned()).or_default().handled;
        if let Some(first) = handled.iter().find(|first| moments.leads_to(**first, moment)) {
            return Err(format!("{name} is handled twice: at moments {first} and {moment}"));
        }
        handled.push(moment);
        Ok(())
    }

    pub(crate) fn declined(&mut self, name: String, moment: Moment) {
        self.0.entry(name).or_default().declined.push(moment);
    }

    pub(crate) fn in_doubt(&mut self, name: String, error: String) {
        self.0.entry(name).or_default().doubt = Some(error);
    }

    /// Reports lost or wrongly declined requests. Call once no request is pending.
    pub(crate) fn unfinished(&self, is_stored: impl Fn(Moment) -> bool) -> Option<String> {
        let mut lost = Vec::new();
        for (name, request) in &self.0 {
            let [is_handled, is_declined] =
                [&request.handled, &request.declined].map(|moments| moments.iter().copied().any(&is_stored));
            if is_handled && is_declined {
                return Some(format!("{name} was handled, although its sender was told that it was not"));
            }
            if !is_handled && !is_declined && request.accepted.is_some_and(&is_stored) {
                lost.push((name, request.doubt.as_deref().unwrap_or("no error")));
            }
        }
        let (name, doubt) = lost.first()?;
        Some(format!("{} accepted requests were never handled, such as {name} ({doubt})", lost.len()))
    }
}
