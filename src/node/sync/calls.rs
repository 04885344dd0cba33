//! What players send. Each call works as a message and as a request.
//!
//! Unknown fields are refused: a misspelled `expect` must not turn a conditional write into a plain one.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::Deserialize;
use serde_json::Value;

use super::keys::Entries;
use crate::model::PlayerId;

const TIMER_MAX: Duration = Duration::from_hours(30 * 24);

#[derive(Debug, Deserialize)]
pub(crate) enum Call {
    Set(Box<Set>),
    Emit(Event),
    HandOver(Option<HandOver>),
    KeepHost,
    Kick(Kick),
    Lock,
    Unlock,
    SetMetadata(Entries),
    SetTimer(SetTimer),
    CancelTimer,
}

/// A write of several keys, all or none.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase", expecting = "an object with mine, shared, hidden or secret")]
pub(crate) struct Set {
    mine: Entries,
    shared: Entries,
    hidden: BTreeMap<PlayerId, Entries>,
    secret: Entries,
    expect: Option<Selection>,
    save: bool,
    clear: Option<Vec<SpaceName>>,
    #[serde(rename = "setTimer")]
    timer: Option<SetTimer>,
    cancel_timer: Option<bool>,
    #[serde(flatten)]
    unknown: UnknownFields,
}

/// A [`Set`] without unknown fields.
pub(super) struct Write {
    pub(super) changes: Selection,
    pub(super) expected: Option<Selection>,
    pub(super) saves: bool,
    /// These spaces are emptied first, for all players.
    pub(super) cleared: Vec<SpaceName>,
    pub(super) timer: Option<TimerChange>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum SpaceName {
    Mine,
    Shared,
    Hidden,
    Secret,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum TimerChange {
    Set(Duration),
    Cancel,
}

/// Keys with values, by space.
#[derive(Debug, Default, Deserialize)]
#[serde(default, expecting = "an object with mine, shared, hidden or secret")]
pub(super) struct Selection {
    pub(super) mine: Entries,
    pub(super) shared: Entries,
    pub(super) hidden: BTreeMap<PlayerId, Entries>,
    pub(super) secret: Entries,
    /// Only in `expect`.
    pub(super) host: Option<PlayerId>,
    #[serde(flatten)]
    unknown: UnknownFields,
}

/// With `deny_unknown_fields`, the server would drop an unknown field that is null, which here is a condition or a
/// deletion.
type UnknownFields = Entries;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with type, data and to")]
pub(crate) struct Event {
    #[serde(rename = "type")]
    pub(super) name: String,
    #[serde(default)]
    pub(super) data: Value,
    /// Has no default, or an `undefined` would send a private message to everybody.
    pub(super) to: Receivers,
}

#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = r#"give "all", "others", "host" or a list of player ids"#)]
pub(super) enum Receivers {
    Group(Group),
    Players(BTreeSet<PlayerId>),
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Group {
    All,
    Others,
    Host,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with player")]
pub(crate) struct HandOver {
    pub(super) player: Option<PlayerId>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with player")]
pub(crate) struct Kick {
    pub(super) player: PlayerId,
    pub(super) reason: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with ms")]
pub(crate) struct SetTimer {
    ms: f64,
}

impl Set {
    pub(super) fn into_write(self) -> Result<Write, String> {
        let Self { mine, shared, hidden, secret, expect, save, clear, timer, cancel_timer, unknown } = self;
        if let Some(field) = unknown.keys().chain(expect.iter().flat_map(|expect| expect.unknown.keys())).next() {
            let shown: String = field.chars().take(64).collect();
            return Err(format!("unknown field `{shown}`: keys belong into mine, shared, hidden or secret"));
        }
        let timer = match (timer, cancel_timer.unwrap_or_default()) {
            (Some(_), true) => return Err("give either setTimer or cancelTimer".to_owned()),
            (Some(timer), false) => Some(timer.change()?),
            (None, cancels) => cancels.then_some(TimerChange::Cancel),
        };
        let changes = Selection { mine, shared, hidden, secret, host: None, unknown };
        Ok(Write { changes, expected: expect, saves: save, cleared: clear.unwrap_or_default(), timer })
    }
}

impl SetTimer {
    pub(super) fn change(&self) -> Result<TimerChange, String> {
        let duration = Duration::try_from_secs_f64(self.ms / 1000.0).ok().filter(|duration| *duration <= TIMER_MAX);
        duration
            .map(TimerChange::Set)
            .ok_or_else(|| format!("ms must be from 0 to {}, which is 30 days", TIMER_MAX.as_millis()))
    }
}
