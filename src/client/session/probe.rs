//! Asks another server whether it takes players, while the player's own has no lease.

use serde_json::json;

use crate::{
    client::{
        connection::link::{Answer, Heard, Link},
        context::Turn,
    },
    protocol::call,
};

#[derive(Debug)]
pub(super) struct Probe {
    link: Link,
    answer: Option<Answer>,
}

impl Probe {
    /// Behind one address, a new connection may reach another server.
    pub(super) fn start(own_url: &str, turn: &Turn<'_>) -> Self {
        let url = {
            let addresses = &mut turn.context.memory.lock().addresses;
            let other = addresses.ordered(turn.now).into_iter().find(|url| url != own_url);
            let url = other.unwrap_or_else(|| own_url.to_owned());
            // So the next probe takes another address, unless this one succeeds.
            addresses.on_failed(&url, turn.now);
            url
        };
        Self { link: Link::open(&url, turn), answer: None }
    }

    pub(super) fn url(&self) -> &str {
        self.link.url()
    }

    /// Returns whether the server takes players, once that is known.
    pub(super) fn poll(&mut self, turn: &Turn<'_>) -> Option<bool> {
        loop {
            match self.link.poll(turn)? {
                Heard::Opened => self.answer = Some(self.link.call(call::CHECK_SERVER, json!({}))),
                Heard::Answer => {
                    return Some(self.answer.as_mut()?.take()?.is_ok_and(|output| output["ready"] == true));
                }
                Heard::Closed(_) => return Some(false),
                _ => {}
            }
        }
    }
}
