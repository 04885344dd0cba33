//! Sends a message to a room without a linearizable read: the owner confirms its ownership in place of the quorum.
//!
//! ```text
//! owner by the local registry ─▶ conditional message ─┬─ accepted: it is sent
//!                                                     ├─ refused: no effect; the caller reads, and sends as usual
//!                                                     └─ late: read ─┬─ same owner: the condition is dropped
//!                                                                    ├─ it is offline: the outcome is unknown
//!                                                                    └─ otherwise: wait for the verdict
//! ```
//!
//! A server accepts only while it is certain to own the room. So the message always goes to a server that owned the
//! room at some time during the call, as it does after a read. Only a refused message is sent again.

use tokio::time::sleep;

use super::{
    event_codec::{decode_event, publish_decoded},
    event_queues::{PROMPT_MAX, Verdict},
};
use crate::{
    adapter::{AdapterError, AdapterResult, EventHub, owner_of},
    model::{DistributedEvent, NodeId, RoomId, ServerId, ServerStatus},
    raft::storage::state::shared_registry::SharedRegistry,
    registry::Registry,
};

/// A room's owner by this node's registry, which may be stale.
#[derive(Debug)]
pub(super) struct PresumedOwner {
    room: RoomId,
    pub(super) server_id: ServerId,
    pub(super) node_id: NodeId,
}

/// What a linearizable read says about a presumed owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Finding {
    Owner,
    Offline,
    /// It runs without the room, or the read has failed.
    Unconfirmed,
}

impl PresumedOwner {
    pub(super) fn of(registry: &Registry, room_id: &RoomId) -> Option<Self> {
        let owner = owner_of(registry, room_id).ok()?;
        Some(Self { room: room_id.clone(), server_id: owner.server_id.clone(), node_id: owner.node_id })
    }

    pub(super) fn check(&self, current: &Registry) -> Finding {
        let server = current.server(&self.server_id);
        if !server.is_some_and(|server| server.node_id == self.node_id && server.status != ServerStatus::Offline) {
            Finding::Offline
        } else if owns(current, &self.server_id, &self.room) {
            Finding::Owner
        } else {
            Finding::Unconfirmed
        }
    }
}

/// Returns whether a conditional message is sent. Starts `read` only if the verdict is late.
///
/// # Errors
/// `Timeout` if the recipient gives no verdict and is not the owner. It may have accepted the message while it was, so a
/// second one could be a duplicate.
pub(super) async fn outcome(mut verdict: Verdict, read: impl Future<Output = Finding>) -> AdapterResult<bool> {
    let finding = tokio::select! {
        biased;
        Ok(is_accepted) = &mut verdict => return Ok(is_accepted),
        finding = async {
            sleep(PROMPT_MAX).await;
            read.await
        } => finding,
    };
    let given = if finding == Finding::Unconfirmed && !verdict.is_terminated() {
        verdict.await.ok()
    } else {
        verdict.close();
        verdict.try_recv().ok()
    };
    let unknown = || AdapterError::Timeout("the room's last known server has not confirmed a message".to_owned());
    given.or((finding == Finding::Owner).then_some(true)).ok_or_else(unknown)
}

/// Publishes a frame's events, except for the conditional messages that are refused. Returns how many of those are
/// accepted: none after the first refusal, so that none overtakes another.
pub(super) fn receive(frame: &[(bool, Vec<u8>)], registry: &SharedRegistry, hub: &EventHub) -> u32 {
    let accepts = |event: &DistributedEvent| {
        let Some(server_id) = &event.server_id else { return false };
        let Some(room_id) = &event.room_id else { return false };
        registry.read(|registry| owns(registry, server_id, room_id)) && hub.recipients().accept(server_id, room_id)
    };
    let mut events = Vec::new();
    let mut accepted = 0;
    let mut has_refused = false;
    for (is_conditional, bytes) in frame {
        let event = decode_event(bytes);
        if *is_conditional {
            has_refused = has_refused || !event.as_ref().is_some_and(accepts);
            if has_refused {
                continue;
            }
            accepted += 1;
        }
        events.push(event);
    }
    publish_decoded(hub, events);
    accepted
}

fn owns(registry: &Registry, server_id: &ServerId, room_id: &RoomId) -> bool {
    owner_of(registry, room_id).is_ok_and(|owner| owner.server_id == *server_id)
}

#[cfg(test)]
mod tests {
    use std::{future::pending, time::Duration};

    use tokio::sync::oneshot;

    use super::*;

    const LATE: Duration = Duration::from_secs(1);

    /// Gives a verdict after `delay`. Returns the outcome, and whether the caller still took the verdict.
    async fn after(delay: Duration, given: Option<bool>, finding: Option<Finding>) -> (Option<bool>, bool) {
        let (sender, verdict) = oneshot::channel();
        let read = async { if let Some(finding) = finding { finding } else { pending().await } };
        let answer = async {
            sleep(delay).await;
            given.is_some_and(|given| sender.send(given).is_ok())
        };
        let (outcome, is_taken) = tokio::join!(outcome(verdict, read), answer);
        (outcome.ok(), is_taken)
    }

    #[tokio::test(start_paused = true)]
    async fn verdict_does_not_wait_for_a_read() {
        for (delay, given) in [(Duration::ZERO, true), (Duration::ZERO, false), (LATE, true), (LATE, false)] {
            assert_eq!(after(delay, Some(given), None).await, (Some(given), true));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn confirmed_owner_is_not_waited_for() {
        for (delay, given) in [(LATE, Some(true)), (LATE, Some(false)), (LATE, None), (Duration::ZERO, None)] {
            assert_eq!(after(delay, given, Some(Finding::Owner)).await, (Some(true), false));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn offline_server_does_not_delay_the_sender() {
        assert_eq!(after(LATE, Some(false), Some(Finding::Offline)).await, (None, false));
    }

    #[tokio::test(start_paused = true)]
    async fn message_to_a_former_owner_is_repeated_only_after_its_refusal() {
        for (delay, given) in [(LATE, Some(true)), (LATE, Some(false)), (LATE, None), (Duration::ZERO, None)] {
            assert_eq!(after(delay, given, Some(Finding::Unconfirmed)).await, (given, given.is_some()));
        }
    }
}
