//! No request is handled twice. Each one that was accepted is handled, unless its sender is told that it was not.
//!
//! What a crash has undone does not count, so everything is noted with the moment at which it happened.

use std::collections::BTreeMap;

use super::moments::{Moment, Moments};

/// By the requests' names.
#[derive(Debug, Default)]
pub(crate) struct Requests(BTreeMap<String, Request>);

#[derive(Debug, Default)]
struct Request {
    accepted: Option<Moment>,
    handled: Vec<Moment>,
    /// When its sender was told that it was not handled.
    declined: Vec<Moment>,
    /// The last error that left this open.
    doubt: Option<String>,
}

impl Requests {
    /// A room has made a request at this moment, or a player has got an answer from it.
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

    /// What is wrong, once no request is open any more.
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
