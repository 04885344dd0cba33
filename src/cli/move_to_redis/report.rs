//! Prints the progress of a move and the outcome for each room.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use indicatif::ProgressBar;
use serde::Serialize;
use serde_json::json;

use crate::{
    adapter::Fate,
    cli::{Failure, output},
    model::RoomId,
    node::config::one_line,
};

/// Interval between progress lines, which replace the progress bar if standard error is not a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Report {
    rooms: Rooms,
    dry_run: bool,
    progress: ProgressBar,
    last_line: Instant,
}

#[derive(Default, Serialize)]
struct Rooms {
    copied: Vec<RoomId>,
    present: Vec<RoomId>,
    ended: Vec<RoomId>,
    unsaved: Vec<RoomId>,
    failed: BTreeMap<RoomId, String>,
}

impl Report {
    pub(super) fn new(total: usize, dry_run: bool) -> Self {
        Self { rooms: Rooms::default(), dry_run, progress: ProgressBar::new(total as u64), last_line: Instant::now() }
    }

    pub(super) fn add(&mut self, room_id: RoomId, fate: Fate) {
        match fate {
            Fate::Copied => self.rooms.copied.push(room_id),
            Fate::Present => self.rooms.present.push(room_id),
            Fate::Ended => self.rooms.ended.push(room_id),
            Fate::Unsaved => self.rooms.unsaved.push(room_id),
            Fate::Failed(reason) => drop(self.rooms.failed.insert(room_id, reason)),
        }
        self.progress.inc(1);
        if self.progress.is_hidden() && self.last_line.elapsed() >= LINE_INTERVAL {
            self.last_line = Instant::now();
            output::error(&format!("{} of {} rooms", self.progress.position(), self.progress.length().unwrap_or(0)));
        }
    }

    pub(super) fn print(&self, as_json: bool) {
        self.progress.finish_and_clear();
        if as_json {
            return output::json(&json!({ "dryRun": self.dry_run, "rooms": self.rooms }));
        }
        let Rooms { copied, present, ended, unsaved, failed } = &self.rooms;
        for (room_id, reason) in failed {
            output::line(&one_line(&format!("{room_id}: {reason}")));
        }
        let verb = if self.dry_run { "would be copied" } else { "copied" };
        let others = [
            (present.len(), "already in Redis"),
            (ended.len(), "copied earlier and disposed of since"),
            (unsaved.len(), "without a saved state"),
            (failed.len(), "cannot be copied"),
        ];
        let mut parts = vec![format!("{} rooms {verb}", copied.len())];
        parts.extend(others.iter().filter(|(count, _)| *count > 0).map(|(count, fate)| format!("{count} {fate}")));
        output::line(&parts.join(", "));
        if !self.dry_run && failed.is_empty() {
            output::line(
                "Send players to the servers on Redis, and stop the Raft nodes for good: a restart runs their rooms again.",
            );
        }
    }

    /// Fails if any saved room could not be copied.
    pub(super) fn conclude(&self) -> Result<(), Failure> {
        match self.rooms.failed.len() {
            0 => Ok(()),
            count => Err(Failure::Fault(format!("{count} rooms cannot be copied: see the reasons, and run it again"))),
        }
    }
}
