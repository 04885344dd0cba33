//! The background work of a [`TestRoom`](crate::game::TestRoom).

use std::{
    any::Any,
    task::{Context, Poll, Waker},
    time::Duration,
};

use futures_util::FutureExt;

use super::warnings::Warnings;
use crate::room::{Effect, HookWork, HostedRoom, Stage, WORK_AFTER_END};

#[derive(Default)]
pub(super) struct TestWork {
    pending: Vec<HookWork>,
    /// When the work is given up; `None` until the room ends.
    deadline: Option<Duration>,
}

impl TestWork {
    pub(super) fn push(&mut self, work: HookWork) {
        self.pending.push(work);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Polls all futures, and returns the outputs of those that complete.
    pub(super) fn poll(&mut self) -> Vec<Box<dyn Any + Send>> {
        let mut outputs = Vec::new();
        self.pending.retain_mut(|work| {
            let Poll::Ready(output) = work.future.poll_unpin(&mut Context::from_waker(Waker::noop())) else {
                return true;
            };
            work.progress.finish();
            outputs.push(output);
            false
        });
        outputs
    }

    /// Continues the work of a room that has ended, as a server does. Returns the other output of its closures.
    pub(super) fn continue_after_end(
        &mut self,
        room: &mut dyn HostedRoom,
        stage: &mut Stage,
        is_removed: bool,
        warnings: &mut Warnings,
    ) -> Vec<Effect> {
        stage.close_outbox();
        let mut outputs = self.poll();
        let mut sent = Vec::new();
        while !outputs.is_empty() {
            let done = room.on_work_done(&mut stage.context, outputs.remove(0));
            assert!(done.is_ok(), "{done:?}");
            for effect in Effect::after_end(std::iter::from_fn(|| stage.effect()).collect(), is_removed) {
                match effect {
                    Effect::Work(work) => self.push(work),
                    other => sent.push(other),
                }
            }
            outputs.extend(self.poll());
        }
        let now = stage.context.clock().boot();
        if *self.deadline.get_or_insert(now + WORK_AFTER_END) <= now {
            for work in self.pending.drain(..) {
                let origin = work.progress.origin;
                warnings.add(format!(
                    "the work of `wait_for` at {origin} is given up {WORK_AFTER_END:?} after its room ended"
                ));
            }
        }
        sent
    }
}
