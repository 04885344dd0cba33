//! What the rooms of one script share, and what becomes of the faults of their hooks.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use super::{
    entry::Entry,
    fault::{Fault, FaultKind},
    hook::Hook,
    objects::notes::ClassFields,
    outline::Outline,
    program::Program,
    type_metrics::TypeMetrics,
};
use crate::{
    model::{RoomId, RoomType},
    room::{RoomContext, RoomError},
};

#[derive(Debug)]
pub(super) struct Rules {
    pub(super) program: Arc<Program>,
    hooks: BTreeSet<Hook>,
    /// The top-level names of what `state()` returns.
    pub(super) fields: BTreeSet<String>,
    pub(super) class_fields: ClassFields,
    pub(super) decimals: Option<u8>,
    pub(super) max_input_bytes: Option<usize>,
    pub(super) metrics: TypeMetrics,
    has_had_unsavable: AtomicBool,
}

impl Rules {
    pub(super) fn new(
        room_type: RoomType,
        program: Arc<Program>,
        outline: &Outline,
        class_fields: ClassFields,
        decimals: Option<u8>,
        max_input_bytes: Option<usize>,
    ) -> Self {
        let hooks: BTreeSet<_> = Hook::ALL.into_iter().filter(|hook| outline.has(*hook)).collect();
        // What `state` throws is an error of `onCreate` or `onRestore`.
        let entries = hooks.iter().filter(|hook| **hook != Hook::State).map(|hook| Entry::Hook(*hook));
        let metrics = TypeMetrics::new(room_type, entries.chain([Entry::Input("")]));
        let fields = outline.fields.clone();
        Self {
            program,
            hooks,
            fields,
            class_fields,
            decimals,
            max_input_bytes,
            metrics,
            has_had_unsavable: AtomicBool::new(false),
        }
    }

    pub(super) fn has(&self, hook: Hook) -> bool {
        self.hooks.contains(&hook)
    }

    /// Whether a state or a view of any room on this server has had a value that cannot be written.
    pub(super) fn has_had_unsavable(&self) -> bool {
        self.has_had_unsavable.load(Ordering::Relaxed)
    }

    /// Logs and counts a fault unless it is an ordinary refusal, and returns it as the hook's error.
    pub(super) fn report(&self, room: Option<&RoomId>, entry: Entry, fault: Fault) -> RoomError {
        self.report_with(room, None, entry, fault)
    }

    /// With the context of a hook, the log names its sender, and the room keeps a report of what was logged.
    fn report_with(
        &self,
        room: Option<&RoomId>,
        ctx: Option<&mut RoomContext>,
        entry: Entry,
        fault: Fault,
    ) -> RoomError {
        let has_sender = entry.has_sender();
        if has_sender && fault.kind == FaultKind::Refused {
            return fault.message.into();
        }
        if fault.kind != FaultKind::Refused {
            self.metrics.exceptions(entry).increment(1);
        }
        self.has_had_unsavable.fetch_or(fault.kind == FaultKind::NotData, Ordering::Relaxed);
        let player = ctx.as_ref().and_then(|ctx| Some(ctx.blame.player()?.id()));
        if self.program.log.fault(room, player, entry, &fault)
            && let Some(ctx) = ctx.filter(|_| !fault.is_fatal())
        {
            ctx.blame.set_exception(format!("{entry} has failed: {}", fault.message));
        }
        // An exception may quote what the sender must not see.
        let cause = if has_sender && !fault.is_fatal() { "see the server's log" } else { &fault.message };
        format!("{entry} has failed: {cause}").into()
    }

    /// Like [`report`](Self::report), but an exceeded limit is a panic, which the room's task catches.
    pub(super) fn report_or_panic(
        &self,
        room: Option<&RoomId>,
        ctx: Option<&mut RoomContext>,
        entry: Entry,
        fault: Fault,
    ) -> RoomError {
        let is_fatal = fault.is_fatal();
        let error = self.report_with(room, ctx, entry, fault);
        if is_fatal {
            // `panic!` would log a line of this file.
            std::panic::resume_unwind(Box::new(error.to_string()));
        }
        error
    }
}
