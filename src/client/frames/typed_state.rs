//! A state as the game's type, and the reports of what does not fit that type.

use std::mem;

use serde::de::DeserializeOwned;
use serde_path_to_error::Error;

use super::event::SeatEvent;
use crate::{
    client::ClientError,
    state::{Inexact, Tree, TreeReader},
};

const FIELDS_MAX: usize = 8;
const KEEP_FINITE: &str = "NaN and infinity arrive as null, so use a finite number in the room, such as `f32::MAX`";

pub(super) struct TypedState<T> {
    pub(super) value: Option<T>,
    version: u64,
    reports: Reports,
}

impl<T> TypedState<T> {
    pub(super) fn new(name: &'static str) -> Self {
        let reports = Reports { name, is_unreadable: false, has_rounded: false, has_not_finite: false };
        Self { value: None, version: 0, reports }
    }

    pub(super) fn version(&self) -> u64 {
        self.version
    }
}

impl<T: DeserializeOwned> TypedState<T> {
    /// Keeps the value if the state does not fit. Of several such states in a row, only the first is reported.
    pub(super) fn read(&mut self, tree: Option<&Tree>, version: u64, events: &mut Vec<SeatEvent>) {
        if mem::replace(&mut self.version, version) == version {
            return;
        }
        let was_unreadable = mem::take(&mut self.reports.is_unreadable);
        let inexact = Inexact::default();
        let Some(tree) = tree else {
            self.value = None;
            return;
        };
        let reader = TreeReader::new(tree, &inexact);
        match T::deserialize(reader).or_else(|_| T::deserialize(reader.guessing_integers())) {
            Ok(value) => {
                self.value = Some(value);
                self.reports.on_read(tree, &inexact, events);
            }
            // A room shows nothing, for example to a spectator.
            Err(_) if *tree == Tree::Null => self.value = None,
            Err(_) => {
                self.reports.is_unreadable = true;
                if !was_unreadable && let Err(error) = serde_path_to_error::deserialize::<_, T>(reader) {
                    events.push(self.reports.unreadable(tree, &error));
                }
            }
        }
    }
}

/// What the game has been told about one of the two states.
struct Reports {
    name: &'static str,
    is_unreadable: bool,
    has_rounded: bool,
    has_not_finite: bool,
}

impl Reports {
    fn on_read(&mut self, tree: &Tree, inexact: &Inexact, events: &mut Vec<SeatEvent>) {
        let name = self.name;
        if !self.has_rounded
            && let Some(fields) = listed(&inexact.rounded.paths(tree), ", ")
        {
            self.has_rounded = true;
            let remedy =
                "if they are integers, they arrive rounded, so wrap them in `game::Exact` in the room and here";
            events.push(SeatEvent::Error(format!("{name} has 2^53 or more in {fields}: {remedy}")));
        }
        if !self.has_not_finite
            && let Some(fields) = listed(&inexact.not_finite.paths(tree), ", ")
        {
            self.has_not_finite = true;
            events.push(SeatEvent::Error(format!("{name} has null in {fields}, which is read as NaN: {KEEP_FINITE}")));
        }
    }

    fn unreadable(&self, tree: &Tree, error: &Error<serde_json::Error>) -> SeatEvent {
        if !matches!(error.inner().to_string().strip_prefix("invalid type: null, expected "), Some("f32" | "f64")) {
            return SeatEvent::Error(ClientError::json(self.name, error).to_string());
        }
        // Serde buffers a tagged enum or a flattened struct, so the path of the error ends there.
        let outer = if error.path().iter().len() == 0 { String::new() } else { error.path().to_string() };
        let mut nulls = tree.paths(&|value| *value == Tree::Null);
        nulls.retain(|path| {
            path.strip_prefix(&outer).is_some_and(|rest| outer.is_empty() || rest.starts_with(['.', '[']))
        });
        let fields = listed(&nulls, " or ").unwrap_or_else(|| format!("{outer:?}"));
        SeatEvent::Error(format!("{} cannot be read, because it has null in {fields}: {KEEP_FINITE}", self.name))
    }
}

/// Quotes the paths, whose keys may be players' text.
fn listed(paths: &[String], separator: &str) -> Option<String> {
    let quoted: Vec<_> = paths.iter().take(FIELDS_MAX).map(|path| format!("{path:?}")).collect();
    (!quoted.is_empty()).then(|| quoted.join(separator))
}
