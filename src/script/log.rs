//! Writes a script's errors and its `console` to the log.

use std::{collections::BTreeMap, iter::once, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::{Level, field::display};

use super::{
    entry::Entry,
    fault::{Fault, FaultKind},
    source_map::SourceMap,
    warnings::{Warning, Warnings},
};
use crate::{
    model::{PlayerId, RoomId},
    util::{
        log_limit::{LineLimit, PAUSE, log_limited},
        rate::Budget,
        test_mode,
    },
};

/// The names of our own modules begin with this.
const OWN_MODULES: &str = "roomraft:";
/// All rooms of a type may call `console` 100 times a second, and 1,000 times at once.
const CONSOLE_COST: Duration = Duration::from_millis(10);
const CONSOLE_BURST: Duration = Duration::from_secs(10);
const CONSOLE_BYTES_MAX: usize = 8192;
/// How many places in a script have a rate limit of their own.
const PLACES_MAX: usize = 256;

/// The log of all rooms of one script. In a test it drops nothing, since each error must fail its call.
#[derive(Debug)]
pub(super) struct ScriptLog {
    /// As stack traces name it.
    pub(super) file: String,
    pub(super) is_dev: bool,
    pub(super) warnings: Warnings,
    map: SourceMap,
    console: Mutex<Budget>,
    /// An exception in each tick must not hide the others.
    places: Mutex<BTreeMap<String, LineLimit>>,
}

impl ScriptLog {
    pub(super) fn new(file: String, text: &str, map: SourceMap, is_dev: bool) -> Self {
        let warnings = Warnings::new(&file, text);
        Self { file, is_dev, warnings, map, console: Mutex::default(), places: Mutex::default() }
    }

    pub(super) fn warn_once(&self, stack: &str, warning: Warning) {
        self.warnings.add(self.place(stack).as_ref().unwrap_or(&self.file), warning);
    }

    pub(super) fn console(&self, level: Level, room: Option<&RoomId>, text: &str) {
        let mut budget = self.console.lock();
        let now = Instant::now();
        if !budget.debt(now, CONSOLE_BURST).is_zero() && !test_mode::is_on() {
            return log_limited!(warn, script = self.file, "calls of console are dropped: the limit is 100 a second");
        }
        budget.spend(now, CONSOLE_COST);
        drop(budget);
        self.write(level, room, None, None, &text[..text.floor_char_boundary(CONSOLE_BYTES_MAX)]);
    }

    /// Returns whether it has written a line. `player` has caused the call.
    pub(super) fn fault(&self, room: Option<&RoomId>, player: Option<&PlayerId>, entry: Entry, fault: &Fault) -> bool {
        let mut places = self.places.lock();
        if places.len() >= PLACES_MAX {
            places.pop_first();
        }
        let limit = places.entry(format!("{entry}{}", fault.stack)).or_insert(LineLimit::every(PAUSE));
        let Some(left_out) = limit.admit(std::time::Instant::now()) else { return false };
        drop(places);
        let verb = if fault.kind == FaultKind::Refused { "has refused" } else { "has failed" };
        let errors = once(fault).chain(&fault.causes).map(|error| format!("{}\n{}", error.message, error.stack));
        let errors: Vec<_> = errors.map(|error| error.trim_end().to_owned()).collect();
        let text = format!("{entry} {verb}: {}", errors.join("\ncaused by "));
        self.write(Level::ERROR, room, player, (left_out > 0).then_some(left_out), &text);
        true
    }

    /// Returns the author's `FILE:LINE:COLUMN` of the innermost frame that is in the script.
    pub(super) fn place(&self, stack: &str) -> Option<String> {
        stack.lines().find_map(|line| Some(self.split_frame(line)?.1))
    }

    /// In `dev`, each line of the text is a line of the log. Elsewhere, players' text must not look like one.
    fn write(
        &self,
        level: Level,
        room: Option<&RoomId>,
        player: Option<&PlayerId>,
        mut left_out: Option<u64>,
        text: &str,
    ) {
        let mut lines: Vec<String> = text.lines().filter_map(|line| self.translate(line)).collect();
        if !self.is_dev {
            lines = vec![lines.iter().map(|line| line.trim()).collect::<Vec<_>>().join(" | ")];
        }
        let mut room = room.map(display);
        let mut player = player.map(display);
        for line in lines {
            let room = room.take();
            let player = player.take();
            let left_out = left_out.take();
            match level {
                Level::ERROR => tracing::error!(target: "roomraft::script", room, player, left_out, "{line}"),
                Level::WARN => tracing::warn!(target: "roomraft::script", room, "{line}"),
                _ => tracing::info!(target: "roomraft::script", room, "{line}"),
            }
        }
    }

    /// Gives a stack frame the author's place. Returns `None` for a frame that is not the author's.
    fn translate(&self, line: &str) -> Option<String> {
        if let Some((before, place, after)) = self.split_frame(line) {
            return Some(format!("{before}{place}{after}"));
        }
        let is_ours = line.starts_with("    at ") && (line.contains(OWN_MODULES) || line.ends_with("(native)"));
        (!is_ours).then(|| line.to_owned())
    }

    /// Reads `    at name (FILE:LINE:COLUMN)`, or the same without a name.
    fn split_frame<'a>(&self, frame: &'a str) -> Option<(&'a str, String, &'a str)> {
        let (rest, after) = frame.split_at(frame.trim_end_matches(')').len());
        let (rest, column) = rest.rsplit_once(':')?;
        let (rest, line) = rest.rsplit_once(':')?;
        let before = rest.strip_suffix(&self.file)?;
        let place = self.map.place(line.parse().ok()?, column.parse().ok()?);
        Some((before, place.unwrap_or_else(|| format!("{}:{line}:{column}", self.file)), after))
    }
}
