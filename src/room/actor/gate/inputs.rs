//! Follows the players' messages from their hook until nothing but a crash can undo them.
//!
//! A send is acknowledged once the gate has released its hook's output, and a panic would leave it in the state. Until
//! then its client keeps it. What becomes of a message that is undone before that:
//!
//! | its hook's output | a send | a request |
//! |---|---|---|
//! | was still held | is handled again | is handled again |
//! | has left, or its hook has panicked | is reported as uncertain | is repeated by its client |

use std::collections::VecDeque;

use crate::{
    model::PlayerId,
    protocol::PlayerInput,
    room::{Player, PlayerMessage, player_message::HandledReport},
};

#[derive(Debug, Default)]
pub(crate) struct Inputs {
    pending: VecDeque<Input>,
    /// The position of the last one whose output the gate has released.
    released: u64,
    /// Whether sends have waited in vain for a copy.
    pub(crate) is_overdue: bool,
    /// A gateway keeps a relayed message while its output is held, so that after a crash it repeats requests in order.
    reports: VecDeque<(u64, HandledReport)>,
    undone: VecDeque<(Player, PlayerMessage)>,
}

#[derive(Debug)]
pub(crate) struct Input {
    /// See [`Saves::add_input`](crate::room::saves::Saves::add_input).
    pub(crate) position: u64,
    pub(crate) player: Player,
    pub(crate) send: Option<u64>,
    /// Its JSON, if its output is held.
    pub(crate) text: Option<Vec<u8>>,
}

impl Inputs {
    pub(crate) fn add(&mut self, input: Input) {
        if input.send.is_some() || input.text.is_some() {
            self.pending.push_back(input);
        }
    }

    /// Call before their output leaves, or a gateway would repeat a request after a crash although it has its answer.
    pub(super) fn release(&mut self, position: u64) {
        self.released = self.released.max(position);
        while self.reports.pop_front_if(|(after, _)| *after <= position).is_some() {}
    }

    /// Sends the report once the output up to this position is released.
    pub(crate) fn report_after(&mut self, position: u64, report: Option<HandledReport>) {
        self.reports.extend(report.map(|report| (position, report)));
    }

    pub(super) fn report_all(&mut self) {
        self.reports.clear();
    }

    pub(crate) fn add_undone(&mut self, player: Player, message: PlayerMessage) {
        self.undone.push_back((player, message));
    }

    pub(super) fn has_undone(&self) -> bool {
        !self.undone.is_empty()
    }

    pub(super) fn next_undone(&mut self) -> Option<(PlayerId, PlayerMessage)> {
        self.undone.pop_front().map(|(player, message)| (player.id().clone(), message))
    }

    pub(super) fn has_released(&self) -> bool {
        self.pending.front().is_some_and(|input| input.position <= self.released)
    }

    /// Acknowledges the released inputs up to this position. Returns whether there were any.
    pub(super) fn acknowledge(&mut self, safe: u64) -> bool {
        let (last, before) = (safe.min(self.released), self.pending.len());
        while let Some(Input { player, send, .. }) = self.pending.pop_front_if(|input| input.position <= last) {
            send.inspect(|number| player.acknowledge(*number));
        }
        self.pending.len() < before
    }

    /// Call when the held output is dropped, because its save was refused. The state keeps the changes.
    pub(super) fn set_unsaved(&mut self) {
        for input in self.pending.iter_mut().filter(|input| input.position > self.released) {
            input.text = None;
            input.send.inspect(|number| input.player.set_uncertain(*number));
        }
    }

    /// Call after a panic, with the position up to which the state survives. Returns what to handle again.
    pub(crate) fn undo(&mut self, safe: u64, may_repeat: bool) -> Vec<(PlayerId, PlayerMessage)> {
        let mut again: Vec<(PlayerId, PlayerMessage)> = Vec::new();
        for Input { position, player, send, text } in std::mem::take(&mut self.pending) {
            let is_unseen = may_repeat && position > safe && position > self.released;
            if let Some(content) = text.filter(|_| is_unseen).and_then(|text| PlayerInput::parse(&text)) {
                let mut message = PlayerMessage::new(content, None).numbered(send);
                message.is_undone = true;
                again.push((player.id().clone(), message));
            } else if let Some(number) = send {
                if position > safe {
                    player.set_uncertain(number);
                }
                if !again.iter().any(|(id, earlier)| id == player.id() && earlier.send.is_some()) {
                    player.acknowledge(number);
                }
            }
        }
        // An earlier panic has undone these, and their second try is still to come.
        for (player, message) in std::mem::take(&mut self.undone) {
            if may_repeat {
                again.push((player.id().clone(), message));
            } else {
                message.give_up(&player);
            }
        }
        again
    }
}
