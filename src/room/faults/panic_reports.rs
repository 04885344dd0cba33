//! Keeps the report of each room's last panic or exception in memory. Reports contain players' data, so they are never logged.

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::model::{KeptLogin, PlayerSnapshot, RoomId};

const REPORTS_MAX: usize = 64;
const BYTES_MAX: usize = 32 * 1024 * 1024;

/// The field `panic` of a report. The other fields are those of a snapshot.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PanickedCall {
    pub(crate) error: String,
    /// `None` for a panic in `view`, a save or a future.
    pub(crate) hook: Option<String>,
    /// The hook's argument, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) input: Option<HookInput>,
    pub(crate) message_type: Option<String>,
    pub(crate) player: Option<PlayerSnapshot>,
    pub(crate) login: KeptLogin,
}

/// The argument of a hook of a `game::Room`, apart from the sender and the message's type.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum HookInput {
    Join { admission: Value },
    Leave { reason: String },
    Disconnect,
    Reconnect,
    Message(Value),
    Request(Value),
    RemoteMessage(Value),
    RemoteRequest(Value),
    Step { input: Value, seen: f64 },
    MissedStep,
    Tick { dt: f32 },
    Timer { name: String, data: Value },
}

/// Panics are rarer, so their reports are dropped last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Failure {
    Panic,
    Exception,
}

/// The reports as JSON text. The last one is dropped first.
#[derive(Debug, Default)]
pub(crate) struct PanicReports(Mutex<Vec<(RoomId, String, Failure)>>);

impl PanicReports {
    pub(crate) fn insert(&self, room_id: &RoomId, report: String, failure: Failure) {
        let mut reports = self.0.lock();
        reports.retain(|(other, ..)| other != room_id);
        reports.sort_by_key(|(.., failure)| *failure);
        reports.insert(0, (room_id.clone(), report, failure));
        reports.truncate(REPORTS_MAX);
        let mut space = BYTES_MAX;
        reports.retain(|(_, report, _)| space.checked_sub(report.len()).inspect(|rest| space = *rest).is_some());
    }

    pub(crate) fn report(&self, room_id: &RoomId) -> Option<Value> {
        let (_, report, _) = self.0.lock().iter().find(|(other, ..)| other == room_id)?.clone();
        serde_json::from_str(&report).ok()
    }
}
