//! The warnings of a [`TestRoom`](crate::game::TestRoom): problems that would only show on a server or in a browser.

use std::{collections::BTreeSet, io::Write as _};

use serde_json::Value;

use crate::{
    adapter::SnapshotTerms,
    game::{Room, definition::Versions, saved},
    protocol::check_readable,
    room::Problem,
};

#[derive(Debug, Default)]
pub(in crate::game) struct Warnings {
    pub(super) texts: Vec<String>,
    problems: BTreeSet<Problem>,
    is_strict: bool,
}

impl Warnings {
    /// Makes existing and future warnings fail the test.
    pub(super) fn make_strict(&mut self) {
        assert!(self.texts.is_empty(), "a strict TestRoom has warnings: {}", self.texts.join("; "));
        self.is_strict = true;
    }

    pub(in crate::game) fn add(&mut self, text: String) {
        assert!(!self.is_strict, "a strict TestRoom has a warning: {text}");
        if !self.texts.contains(&text) {
            // Write to stderr directly, because the test harness hides `eprintln!` output of passing tests.
            let _ = writeln!(std::io::stderr(), "warning: TestRoom: {text}");
            self.texts.push(text);
        }
    }

    /// Warns if saving the room would fail now, or if the snapshot would differ from the room's state.
    pub(super) fn check_saving<R: Room>(&mut self, room: &R) {
        match saved::saved(room, Versions::of(&R::CONFIG)) {
            Ok(saved) => {
                self.add_first(Problem::NonFinite, saved.warning);
                self.add_first(Problem::Snapshot, exceeded_limit(&saved.value));
            }
            Err(error) => self.add_first(Problem::Snapshot, Some(error.to_string())),
        }
    }

    fn add_first(&mut self, problem: Problem, text: Option<String>) {
        if let Some(text) = text
            && self.problems.insert(problem)
        {
            self.add(text);
        }
    }
}

fn exceeded_limit(state: &Value) -> Option<String> {
    // Wrap the state in an array, because a real snapshot also adds one level of nesting.
    let text = format!("[{state}]");
    let bytes = text.len();
    let limit = SnapshotTerms::default().bytes_max;
    if bytes > limit {
        return Some(format!("the state has {bytes} bytes: above {limit}, saving needs `--room-snapshot-bytes-max`"));
    }
    check_readable(text.as_bytes()).err().map(|problem| format!("the state cannot be saved: {problem}"))
}
