//! A script of `--room`, with the settings that only scripts have.

use std::{
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use super::room_setting::{Flaw, flaw};
use crate::{
    model::RoomType,
    room::RoomConfig,
    script::{Hook, Script},
    util::changing_files::ChangingFiles,
};

/// `dev` reloads a script that has stayed the same for two polls.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone)]
pub(crate) struct ScriptSpec {
    pub(crate) script: Script,
    /// The whole value of `--room`.
    pub(crate) text: String,
    /// Only in `dev`.
    pub(crate) changes: Option<ChangingFiles>,
    /// The file's modification time, in seconds since 1970.
    pub(super) release: u64,
    pub(crate) has_steps: bool,
    pub(crate) shown_timers: Vec<String>,
    pub(crate) decimals: Option<u8>,
    pub(crate) max_input_bytes: Option<usize>,
    /// The type of the players' named rooms.
    pub(super) profile: Option<RoomType>,
}

impl ScriptSpec {
    /// Also true for a file that must be bundled first, so that it gets that advice.
    pub(super) fn is_script(kind: &str) -> bool {
        let extension = Path::new(kind).extension().unwrap_or_default();
        ["js", "mjs", "cjs", "ts", "mts", "cts", "tsx"].iter().any(|known| extension.eq_ignore_ascii_case(known))
    }

    pub(super) fn load(file: &str, text: &str, is_dev: bool) -> Result<Self, String> {
        // A new comment changes only the map.
        let files = [file.to_owned(), format!("{file}.map")].map(PathBuf::from);
        let changes = is_dev.then(|| ChangingFiles::with_limits(files.into(), POLL_INTERVAL, u64::MAX));
        let modified = Path::new(file).metadata().and_then(|file| file.modified()).unwrap_or(UNIX_EPOCH);
        Ok(Self {
            script: Script::load(Path::new(file), is_dev)?,
            text: text.to_owned(),
            changes,
            release: modified.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs(),
            has_steps: false,
            shown_timers: Vec::new(),
            decimals: None,
            max_input_bytes: None,
            profile: None,
        })
    }

    /// Refuses hooks that would never be called.
    pub(super) fn check(&self, config: &RoomConfig, is_named: bool) -> Result<(), Flaw> {
        let has_ticks = config.tick_rate > 0;
        let rate = "a tickRate";
        let needs = [
            (Hook::OnTick, has_ticks, rate),
            (Hook::OnStep, has_ticks && self.has_steps, "a tickRate and steps: true"),
            (Hook::OnMissedStep, has_ticks && self.has_steps, "a tickRate and steps: true"),
            (Hook::CheckCreate, is_named, "named: true"),
        ];
        let outline = self.script.outline();
        if let Some((hook, _, need)) = needs.iter().find(|(hook, is_met, _)| !is_met && outline.has(*hook)) {
            Err(flaw(format!("{} would never be called", hook.name()), format!("give the settings {need}")))
        } else if self.has_steps && !has_ticks {
            Err(flaw("steps need ticks", format!("give the settings {rate}")))
        } else if config.readable_by > Some(config.state_version) {
            Err(flaw("readableBy is above stateVersion", "name the oldest version that can read this one's state"))
        } else {
            Ok(())
        }
    }
}
