//! What waits for the game's next frame. It stays bounded however long that takes.

use std::{collections::VecDeque, mem};

use super::{
    event::{SeatEvent, Status},
    view::States,
};
use crate::client::{
    Joined, Message,
    steps::timeline::{Breaks, Tick},
    timers::Timers,
};

const EVENTS_MAX: usize = 10_000;
const EVENT_MIB_MAX: usize = 8;
/// A second of ticks at the usual rate. Their states share what has not changed.
const TICKS_MAX: usize = 32;

/// The facts about a seat, of which only the latest count.
#[derive(Debug, Clone, Default)]
pub(super) struct Facts {
    pub(super) status: Status,
    pub(super) joined: Option<Joined>,
    pub(super) team: Option<usize>,
    pub(super) states: States,
    pub(super) breaks: Breaks,
}

#[derive(Debug, Default)]
pub(super) struct Mailbox {
    pub(super) facts: Facts,
    pub(super) timers: Timers,
    /// States that the game has passed. The client's thread frees them, because after a pause that takes long.
    pub(super) spent: Vec<States>,
    events: VecDeque<SeatEvent>,
    event_bytes: usize,
    dropped: usize,
    has_missed: bool,
    ticks: VecDeque<(Tick, States)>,
}

impl Mailbox {
    pub(super) fn push(&mut self, event: SeatEvent) {
        self.event_bytes += bytes(&event);
        self.events.push_back(event);
        while self.events.len() > EVENTS_MAX || (self.event_bytes > EVENT_MIB_MAX << 20 && self.events.len() > 1) {
            // Changes of the status go last, and the newest event stays.
            let is_chatter = |event: &SeatEvent| bytes(event) > 0 || matches!(event, SeatEvent::Waiting(_));
            let Some(oldest) = self
                .events
                .range(..self.events.len() - 1)
                .position(is_chatter)
                .or_else(|| (self.events.len() > EVENTS_MAX).then_some(0))
            else {
                return;
            };
            let Some(dropped) = self.events.remove(oldest) else { return };
            self.event_bytes -= bytes(&dropped);
            self.has_missed |= matches!(dropped, SeatEvent::Message(_) | SeatEvent::Binary(_));
            self.dropped += 1;
        }
    }

    pub(super) fn push_tick(&mut self, tick: Tick) {
        if self.ticks.len() == TICKS_MAX {
            self.ticks.pop_front();
        }
        self.ticks.push_back((tick, self.facts.states.clone()));
    }

    pub(super) fn take(&mut self) -> (Facts, VecDeque<SeatEvent>, VecDeque<(Tick, States)>) {
        self.event_bytes = 0;
        if mem::take(&mut self.has_missed) {
            self.events.push_front(SeatEvent::Message(Message::missed()));
        }
        if let count @ 1.. = mem::take(&mut self.dropped) {
            let limit = format!("only {EVENTS_MAX} or {EVENT_MIB_MAX} MiB are kept between two calls of `update`");
            self.events.push_front(SeatEvent::Error(format!("dropped the oldest {count} messages: {limit}")));
        }
        (self.facts.clone(), mem::take(&mut self.events), mem::take(&mut self.ticks))
    }
}

fn bytes(event: &SeatEvent) -> usize {
    match event {
        SeatEvent::Message(message) => message.bytes(),
        SeatEvent::Binary(data) => data.len() + 1,
        SeatEvent::Error(text) => text.len(),
        SeatEvent::Uncertain(messages) => messages.iter().map(Message::bytes).sum(),
        _ => 0,
    }
}
