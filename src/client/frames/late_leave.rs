//! Frees a seat whose leave no server has heard.

use std::{sync::Arc, task::Waker};

use parking_lot::Mutex;
use serde_json::json;

use crate::{
    client::{
        connection::{
            link::{Answer, Heard, Link},
            search::{Login, News, Search},
        },
        context::Turn,
        own_seats::Waiters,
        session::resume_call,
    },
    protocol::call,
};

#[derive(Debug)]
pub(super) struct LateLeave {
    search: Search,
    asked: Option<(Box<Link>, Answer)>,
    waiters: Option<Arc<Mutex<Waiters>>>,
}

impl LateLeave {
    pub(super) fn start(token: &str, turn: &Turn<'_>) -> Self {
        let call = resume_call(token, Login::Tried, turn.context);
        let search = Search::new(call, turn.context.config.reconnect_deadline, turn);
        let waiters = turn.context.memory.lock().own_seats.add_leave(token);
        Self { search, asked: None, waiters: Some(waiters) }
    }

    /// Returns whether there is more to do.
    pub(super) fn advance(&mut self, turn: &Turn<'_>) -> bool {
        if let Some(waiters) = &self.waiters {
            let mut waiters = waiters.lock();
            waiters.leave = Some(turn.waker.clone());
            if std::mem::take(&mut waiters.has_new_call) {
                self.search.hurry();
            }
        }
        if self.poll(turn).is_none() {
            return true;
        }
        let calls = self.waiters.take().map_or_default(|waiters| std::mem::take(&mut waiters.lock().calls));
        calls.into_iter().for_each(Waker::wake);
        false
    }

    fn poll(&mut self, turn: &Turn<'_>) -> Option<()> {
        loop {
            if let Some((link, answer)) = &mut self.asked {
                if matches!(link.poll(turn)?, Heard::Closed(_)) || answer.take().is_some() {
                    return Some(());
                }
                continue;
            }
            match self.search.poll(turn)? {
                News::Found(mut link, _) => {
                    let answer = link.call(call::LEAVE_ROOM, json!({}));
                    self.asked = Some((link, answer));
                }
                News::Failed(..) => return Some(()),
                News::Redirected(_) | News::Heard(_) => {}
            }
        }
    }
}
