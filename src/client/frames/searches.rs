//! What the searches for matches of one lobby know of each other, and of earlier ones.

use std::{collections::VecDeque, task::Waker};

use crate::model::RoomId;

const REMEMBERED_MAX: usize = 8;

/// A search of a lobby that is one player.
#[derive(Debug)]
struct Claim {
    id: u64,
    queue: String,
    is_joining: bool,
    waker: Waker,
}

#[derive(Debug, Default)]
pub(super) struct Searches {
    /// The queue knows a player without a login only by these.
    pub(super) former_rooms: VecDeque<RoomId>,
    /// The queue and resume token of matches that have not filled.
    waits: VecDeque<(String, String)>,
    claims: Vec<Claim>,
    last_id: u64,
}

impl Searches {
    pub(super) fn add_former(&mut self, room_id: &RoomId) {
        self.former_rooms.retain(|former| former != room_id);
        remember(&mut self.former_rooms, room_id.clone());
    }

    pub(super) fn keep_wait(&mut self, queue: &str, resume: String) {
        remember(&mut self.waits, (queue.to_owned(), resume));
    }

    /// Returns the token that proves how long the player has waited for a match that has not filled.
    pub(super) fn take_wait(&mut self, queue: &str) -> Option<String> {
        self.waits.remove(self.waits.iter().position(|(known, _)| known == queue)?).map(|(_, resume)| resume)
    }

    /// Adds a search, which replaces the others in its queue.
    pub(super) fn claim(&mut self, queue: &str) -> u64 {
        self.end(|claim| claim.queue == queue);
        self.last_id += 1;
        let id = self.last_id;
        let waker = Waker::noop().clone();
        self.claims.push(Claim { id, queue: queue.to_owned(), is_joining: false, waker });
        id
    }

    pub(super) fn has(&self, id: u64) -> bool {
        self.claims.iter().any(|claim| claim.id == id)
    }

    /// `waker` is woken when any search ends or stops joining.
    pub(super) fn follow(&mut self, id: u64, waker: &Waker) {
        self.claims.iter_mut().filter(|claim| claim.id == id).for_each(|claim| claim.waker.clone_from(waker));
    }

    /// Of two matches that are found together, the first gets its turn.
    pub(super) fn try_join(&mut self, id: u64) -> bool {
        let is_free = self.claims.iter().all(|claim| !claim.is_joining);
        self.claims.iter_mut().for_each(|claim| claim.is_joining |= is_free && claim.id == id);
        is_free
    }

    pub(super) fn stop_joining(&mut self, id: u64) {
        self.claims.iter_mut().for_each(|claim| claim.is_joining &= claim.id != id);
        self.end(|_| false);
    }

    /// A search that has found its seat ends the others too.
    pub(super) fn release(&mut self, id: u64, is_seated: bool) {
        let ends_all = is_seated && self.has(id);
        self.end(|claim| ends_all || claim.id == id);
    }

    fn end(&mut self, is_ended: impl Fn(&Claim) -> bool) {
        self.claims.iter().for_each(|claim| claim.waker.wake_by_ref());
        self.claims.retain(|claim| !is_ended(claim));
    }
}

fn remember<T>(latest: &mut VecDeque<T>, item: T) {
    if latest.len() == REMEMBERED_MAX {
        latest.pop_front();
    }
    latest.push_back(item);
}
