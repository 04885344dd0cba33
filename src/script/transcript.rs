//! What a hook of a test has asked of its room, and what it has let out, in each of the two plays.

use std::{cell::RefCell, collections::BTreeMap, fmt};

thread_local! {
    static TRANSCRIPT: RefCell<Transcript> = RefCell::default();
}

#[derive(Default)]
struct Transcript {
    outputs: [Vec<Output>; 2],
    /// What the room has told the first play, by the question and the number of outputs before it.
    results: BTreeMap<(usize, String), String>,
}

/// A view, an answer, or the arguments of a call such as `room.send`.
#[derive(PartialEq, Eq)]
pub(super) struct Output {
    pub(super) name: String,
    pub(super) json: String,
}

pub(super) fn add_output(is_second: bool, output: Output) {
    TRANSCRIPT.with_borrow_mut(|transcript| transcript.outputs[usize::from(is_second)].push(output));
}

pub(super) fn keep_result(question: String, result: String) {
    TRANSCRIPT.with_borrow_mut(|Transcript { outputs, results }| results.insert((outputs[0].len(), question), result));
}

pub(super) fn recall_result(question: String) -> Option<String> {
    TRANSCRIPT.with_borrow(|Transcript { outputs, results }| results.get(&(outputs[1].len(), question)).cloned())
}

/// Returns the outputs of both plays, and begins anew.
pub(super) fn take() -> [Vec<Output>; 2] {
    TRANSCRIPT.take().outputs
}

impl fmt::Display for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:.80}", self.name, self.json)
    }
}
