//! Warns of code that runs, but not as its author expects. A process logs each warning once for a script.

use std::{
    collections::BTreeSet,
    hash::{DefaultHasher, Hash, Hasher},
    time::Duration,
};

use parking_lot::Mutex;

use super::{hook::Hook, limits::RESTORE_TIME};

pub(super) const URL_REMEDY: &str =
    "install core-js from npm, and begin the script with `import \"core-js/actual/url\"`";

/// The scripts and topics that have been logged. Several room types may have loaded the same script.
static LOGGED: Mutex<BTreeSet<(u64, String)>> = Mutex::new(BTreeSet::new());

#[derive(Debug)]
pub(super) struct Warning {
    /// Only the first warning of a topic is logged.
    pub(super) topic: String,
    pub(super) text: String,
}

impl Warning {
    /// Each further second is a topic of its own, so the log shows a restore that nears its limit.
    pub(super) fn of_slow_restore(hook: Hook, took: Duration) -> Self {
        let hook = hook.name();
        let text = format!(
            "{hook} has computed for {:.1} s, and is stopped after {} s, which parks its room: save the position \
             rather than replay a growing history",
            took.as_secs_f64(),
            RESTORE_TIME.cpu_time.as_secs()
        );
        Self { topic: format!("{hook} {}", took.as_secs()), text }
    }

    pub(super) fn of_unknown_fields(class: &str, error: &str) -> Self {
        let text = format!(
            "running matches will not get a field that you add to {class}, since its constructor fails without real \
             arguments ({error}): list it as {{ class: {class}, defaults: () => new {class}(…) }}"
        );
        Self { topic: format!("fields of {class}"), text }
    }

    pub(super) fn of_missing_receiver(id: &str) -> Self {
        let text = format!(
            "room.send: no player has the id {id:?}: write room.send(playerId, type, data), or use room.broadcast"
        );
        Self { topic: format!("receiver {id}"), text }
    }

    pub(super) fn of_missing_url() -> Self {
        let text =
            format!("scripts have no URL, so a check such as a schema's url() refuses every address: {URL_REMEDY}");
        Self { topic: "URL".to_owned(), text }
    }
}

#[derive(Debug)]
pub(super) struct Warnings {
    /// A hash of the script's path and text.
    script: u64,
    /// A node loads its scripts before it has a log, so warnings wait here until [`release`](Self::release).
    held: Mutex<Option<Vec<Warning>>>,
}

impl Warnings {
    pub(super) fn new(file: &str, text: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        (file, text).hash(&mut hasher);
        Self { script: hasher.finish(), held: Mutex::new(Some(Vec::new())) }
    }

    pub(super) fn add(&self, place: &str, warning: Warning) {
        let warning = Warning { text: format!("{place}: {}", warning.text), ..warning };
        match &mut *self.held.lock() {
            Some(held) => held.push(warning),
            None => self.log(warning),
        }
    }

    /// Logs the warnings that have waited, and from now on each one at once.
    pub(super) fn release(&self) {
        let held = self.held.lock().take();
        for warning in held.into_iter().flatten() {
            self.log(warning);
        }
    }

    fn log(&self, Warning { topic, text }: Warning) {
        let is_new = LOGGED.lock().insert((self.script, topic));
        if is_new {
            tracing::warn!(target: "roomraft::script", "{text}");
        }
    }
}
