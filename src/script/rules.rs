//! What the rooms of one script share, and what becomes of the faults of their hooks.

use std::{collections::BTreeSet, sync::Arc};

use serde::Deserialize;
use serde_json::Value;

use super::{
    fault::{Fault, FaultKind},
    program::Program,
    walk::Mode,
};
use crate::{model::RoomId, room::RoomError};

/// The hooks whose errors go to a sender. So do those of the inputs.
const ANSWERING: [&str; 6] = ["checkCreate", "onCreate", "checkJoin", "onJoin", "onStep", "onRemoteRequest"];

#[derive(Debug)]
pub(super) struct Rules {
    pub(super) program: Arc<Program>,
    hooks: BTreeSet<String>,
    /// The top-level names of what `state()` returns.
    pub(super) fields: BTreeSet<String>,
    pub(super) view_mode: Mode,
}

impl Rules {
    pub(super) fn new(program: Arc<Program>, outline: &Value, decimals: Option<u8>) -> Self {
        let hooks = outline["parts"].as_object().into_iter().flatten().map(|(name, _)| name.clone()).collect();
        let fields = BTreeSet::deserialize(&outline["fields"]).unwrap_or_default();
        Self { program, hooks, fields, view_mode: decimals.map_or(Mode::Exact, Mode::Rounded) }
    }

    pub(super) fn has(&self, hook: &str) -> bool {
        self.hooks.contains(hook)
    }

    /// Logs a fault unless it is an ordinary refusal, and returns it as the hook's error.
    pub(super) fn report(&self, room: Option<&RoomId>, hook: &str, fault: Fault) -> RoomError {
        let has_sender = hook.starts_with("inputs.") || ANSWERING.contains(&hook);
        if has_sender && fault.kind == FaultKind::Refused {
            return fault.message.into();
        }
        self.program.log.fault(room, hook, &fault);
        // An exception may quote what the sender must not see.
        let cause = if has_sender && !fault.is_fatal() { "see the server's log" } else { &fault.message };
        format!("{hook} has failed: {cause}").into()
    }

    /// Like [`report`](Self::report), but an exceeded limit is a panic, which the room's task catches.
    pub(super) fn report_or_panic(&self, room: Option<&RoomId>, hook: &str, fault: Fault) -> RoomError {
        let (is_fatal, error) = (fault.is_fatal(), self.report(room, hook, fault));
        if is_fatal {
            // `panic!` would log a line of this file.
            std::panic::resume_unwind(Box::new(error.to_string()));
        }
        error
    }
}
