//! Sends messages to other rooms, with one ordered queue per target.

use std::{collections::HashMap, sync::Arc, time::Duration};

use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinHandle,
    time::Instant,
};

use crate::{
    calls::waker::Waker,
    model::RoomId,
    room::{
        Problem,
        effect::{Effects, MessageToRoom},
    },
    util::{log_limit::log_limited, task::spawn},
};

/// Maximum number of queued messages per target.
const WAITING_MAX: usize = 1_000;
/// Interval for removing empty queues. A room may have too many queues to check them after each hook.
const PRUNE_INTERVAL: Duration = Duration::from_secs(1);

/// The send queues, by target room.
#[derive(Debug, Default)]
pub(crate) struct RoomMessages {
    under_way: HashMap<RoomId, Queue>,
    pruned_at: Option<Instant>,
    stays_awake: Option<OwnedSemaphorePermit>,
}

#[derive(Debug)]
struct Queue {
    places: Arc<Semaphore>,
    last: JoinHandle<()>,
}

impl RoomMessages {
    /// Sends the messages in order, even if this room ends meanwhile.
    pub(crate) fn send(&mut self, room_messages: Vec<MessageToRoom>, effects: &Effects) {
        if !self.under_way.is_empty() && self.pruned_at.is_none_or(|time| time.elapsed() >= PRUNE_INTERVAL) {
            self.prune(effects);
        }
        for MessageToRoom { to, send } in room_messages {
            let before = self.under_way.remove(&to);
            let places = before
                .as_ref()
                .map_or_else(|| Arc::new(Semaphore::new(WAITING_MAX)), |queue| Arc::clone(&queue.places));
            let Ok(place) = Arc::clone(&places).try_acquire_owned() else {
                log_limited!(warn, room = %to, "messages to another room are dropped: too many wait to be sent");
                effects.report(Problem::RemoteQueue, || {
                    format!("messages to room {to} are dropped: {WAITING_MAX} wait to be sent already")
                });
                self.under_way.extend(before.map(|queue| (to, queue)));
                continue;
            };
            let last = spawn(async move {
                if let Some(before) = before {
                    // Send this message even if the previous one failed.
                    let _ = before.last.await;
                }
                send.await;
                drop(place);
            });
            self.under_way.insert(to, Queue { places, last });
        }
    }

    /// Whether the room stays awake because of unsent messages.
    pub(crate) fn keeps_awake(&mut self, waker: &Waker) -> bool {
        let permit = self.stays_awake.take();
        if self.under_way.values().any(|queue| !queue.last.is_finished()) {
            self.stays_awake = permit.or_else(|| waker.admit_awake_sender());
        }
        self.stays_awake.is_some()
    }

    fn prune(&mut self, effects: &Effects) {
        self.pruned_at = Some(Instant::now());
        self.under_way.retain(|_, queue| !queue.last.is_finished());
        if self.under_way.is_empty() {
            self.under_way = HashMap::new();
            self.stays_awake = None;
            effects.resolve(&Problem::RemoteOverload);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::{mpsc, oneshot};

    use super::*;

    #[tokio::test]
    async fn slow_send_to_one_room_does_not_delay_messages_to_other_rooms() {
        let (tell, mut told) = mpsc::unbounded_channel();
        let message = |to: &str, text: &'static str, gate: Option<oneshot::Receiver<()>>| {
            let tell = tell.clone();
            let send = async move {
                if let Some(gate) = gate {
                    let _ = gate.await;
                }
                let _ = tell.send(text);
            };
            MessageToRoom { to: RoomId::new(to).expect("an id"), send: send.boxed() }
        };
        let (open, gate) = oneshot::channel();
        let effects = Effects::new(mpsc::unbounded_channel().0);
        let mut room_messages = RoomMessages::default();
        room_messages.send(vec![message("lobby", "won", Some(gate)), message("lobby", "over", None)], &effects);
        room_messages.send(vec![message("lobby", "closed", None), message("other", "hello", None)], &effects);
        assert_eq!(told.recv().await, Some("hello"));
        let _ = open.send(());
        for expected in ["won", "over", "closed"] {
            assert_eq!(told.recv().await, Some(expected));
        }
    }
}
