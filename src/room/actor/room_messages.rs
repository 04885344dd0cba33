//! Sends messages to other rooms, with one ordered queue per target.

use std::{collections::HashMap, sync::Arc};

use tokio::{sync::Semaphore, task::JoinHandle};

use crate::{
    model::RoomId,
    room::effect::{Effects, MessageToRoom, Problem},
    util::{log_limit::log_limited, task::spawn},
};

/// Maximum number of queued messages per target.
const WAITING_MAX: usize = 1_000;

/// The send queues, by target room.
#[derive(Debug, Default)]
pub(super) struct RoomMessages {
    under_way: HashMap<RoomId, Queue>,
}

#[derive(Debug)]
struct Queue {
    places: Arc<Semaphore>,
    last: JoinHandle<()>,
}

impl RoomMessages {
    /// Sends the messages in order, even if this room ends meanwhile.
    pub(super) fn send(&mut self, room_messages: Vec<MessageToRoom>, effects: &Effects) {
        self.under_way.retain(|_, queue| !queue.last.is_finished());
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
