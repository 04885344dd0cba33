//! What a client's next call must know of its other seats: which it is in, and which it has left unheard.

use std::{
    sync::{Arc, Weak},
    task::Waker,
    time::Duration,
};

use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::protocol::{ATTEMPT, LEFT_SEATS};

/// How long a call waits for the earlier leaves.
pub(super) const LEAVES_WAIT: Duration = Duration::from_secs(3);

/// The same for calls that would return to the same seat. `None` unless the server chooses the room.
pub(super) fn join_key(input: &Value) -> Option<String> {
    let is_by_type = input["roomType"].is_string() && input["roomKey"].is_null() && input["roomId"].is_null();
    is_by_type.then(|| json!([input["roomType"], input["private"] == true, input["query"]]).to_string())
}

#[derive(Debug, Default)]
pub(super) struct OwnSeats {
    /// The key of each seat's call.
    calls: Vec<Weak<str>>,
    leaves: Vec<Weak<Mutex<Waiters>>>,
    /// A random id, and the number of the last call for a seat.
    attempt: [u64; 2],
}

#[derive(Debug, Default)]
pub(super) struct Waiters {
    token: String,
    pub(super) leave: Option<Waker>,
    pub(super) calls: Vec<Waker>,
    pub(super) has_new_call: bool,
}

impl OwnSeats {
    /// `random` is between 0 and 1.
    pub(super) fn new(random: f64) -> Self {
        Self { attempt: [random.to_bits() & u64::from(u32::MAX), 0], ..Self::default() }
    }

    /// Tells a room which of this client's calls is the latest, and which seats it has left.
    pub(super) fn describe(&mut self, input: &mut Value) {
        self.attempt[1] += 1;
        input[ATTEMPT] = json!(self.attempt);
        if self.has_leaves() {
            let leaves = self.leaves.iter().filter_map(Weak::upgrade);
            input[LEFT_SEATS] = leaves.map(|leave| leave.lock().token.clone()).collect();
        }
    }

    /// Counts a seat for as long as the result lives.
    pub(super) fn add(&mut self, key: &str) -> Arc<str> {
        let key = Arc::from(key);
        self.calls.retain(|other| other.strong_count() > 0);
        self.calls.push(Arc::downgrade(&key));
        key
    }

    /// Counts a leave for as long as the result lives.
    pub(super) fn add_leave(&mut self, token: &str) -> Arc<Mutex<Waiters>> {
        let waiters = Arc::new(Mutex::new(Waiters { token: token.to_owned(), ..Waiters::default() }));
        self.leaves.retain(|other| other.strong_count() > 0);
        self.leaves.push(Arc::downgrade(&waiters));
        waiters
    }

    /// Whether a call should get the seat that its login has.
    pub(super) fn may_return(&self, key: &str) -> bool {
        !self.has_leaves() && !self.calls.iter().filter_map(Weak::upgrade).any(|other| *other == *key)
    }

    pub(super) fn has_leaves(&self) -> bool {
        self.leaves.iter().any(|leave| leave.strong_count() > 0)
    }

    /// Ends the backoffs of the leaves, and has the end of each wake a call.
    pub(super) fn hurry_leaves(&self, call: &Waker) {
        for waiters in self.leaves.iter().filter_map(Weak::upgrade) {
            let mut waiters = waiters.lock();
            waiters.calls.push(call.clone());
            waiters.has_new_call = true;
            waiters.leave.iter().for_each(Waker::wake_by_ref);
        }
    }
}
