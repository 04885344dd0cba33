//! The side of a room's server: lets the players of other gateways into its rooms.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use async_trait::async_trait;
use parking_lot::Mutex;
use quinn::{RecvStream, SendStream};
use tokio::sync::Notify;
use tokio_util::task::TaskTracker;

use super::{
    frame::{Entry, Opening, ToGateway, ToHost, VERSION, read},
    gateway_queue::GatewayQueue,
};
use crate::{
    protocol::CallId,
    quic::{Hello, QuicError, StreamHandler},
    room::{
        Connection, DistributedRoomManager, JoinError, JoinOutcome, JoinRequest, JoinTarget, PlayerMessage, Responder,
        RoomBudget, RoomSeat, SeatEnd, SharedQueue, Tracker, joined_response,
    },
};

/// Serves the streams of other servers' gateways.
pub(super) struct Host {
    pub(super) manager: DistributedRoomManager,
    /// Whether a player who is in a room here by another connection leaves it to join one. Else the join is refused.
    pub(super) leaves_first: bool,
    /// The streams.
    pub(super) streams: TaskTracker,
}

#[async_trait]
impl StreamHandler for Host {
    async fn handle(&self, from: Hello, mut send: SendStream, mut receive: RecvStream) {
        let _open = self.streams.token();
        let (manager, leaves_first) = (self.manager.clone(), self.leaves_first);
        let players = RemotePlayers { manager, leaves_first, queue: Arc::default(), present: Mutex::default() };
        tokio::select! {
            () = players.queue.write_to(&mut send) => {}
            ended = players.receive(&mut receive) => {
                if let Err(error) = ended {
                    tracing::debug!(gateway = %from.server_id, %error, "the stream of a gateway was lost");
                }
            }
        }
        players.disconnect();
    }
}

/// The players of one stream.
struct RemotePlayers {
    manager: DistributedRoomManager,
    leaves_first: bool,
    queue: Arc<GatewayQueue>,
    present: Mutex<HashMap<u32, Arc<RemotePlayer>>>,
}

/// One player of another server's gateway.
struct RemotePlayer {
    connection: Connection,
    /// Its seat, once it has one.
    seat: Mutex<Option<RoomSeat>>,
    progress: Arc<Progress>,
    wants_to_leave: Notify,
}

/// Counts how many of a player's messages its room has handled.
struct Progress {
    queue: Arc<GatewayQueue>,
    player: u32,
    connection: Connection,
    handled: AtomicU64,
}

impl Tracker for Progress {
    fn handled(&self, number: u64) {
        self.handled.store(number, Ordering::Release);
        self.queue.report(self.player, number);
    }

    /// The gateway has it still, unless the player has gone.
    fn returned(&self, message: PlayerMessage) -> Option<PlayerMessage> {
        self.connection.is_closed().then_some(message)
    }
}

impl RemotePlayers {
    async fn receive(&self, stream: &mut RecvStream) -> Result<(), QuicError> {
        let version = match read::<Opening>(stream).await? {
            Some(Opening { version: version @ 1..=VERSION }) => version,
            Some(Opening { version }) => {
                let problem = format!("frames of version {version}, this server reads up to {VERSION}");
                return Err(QuicError::Malformed(problem));
            }
            None => return Ok(()),
        };
        while let Some(frame) = read(stream).await? {
            match frame {
                ToHost::Enter { player, entry, call } => self.let_in(player, entry, call, version),
                // This waits while the room's mailbox is full, and so does everybody else who speaks to that room.
                ToHost::Say { player, number, message } => self.say(player, number, &message).await?,
                ToHost::Leave { player } => {
                    if let Some(remote) = self.remote(player) {
                        remote.wants_to_leave.notify_one();
                    }
                }
                ToHost::ReadsCompact { player } => {
                    if let Some(remote) = self.remote(player) {
                        remote.connection.set_reads_compact(true);
                    }
                }
                ToHost::Gone { player } => {
                    if let Some(remote) = self.present.lock().remove(&player) {
                        remote.connection.close();
                    }
                }
            }
        }
        Ok(())
    }

    fn remote(&self, player: u32) -> Option<Arc<RemotePlayer>> {
        self.present.lock().get(&player).cloned()
    }

    /// `version`: that of the frames which the gateway reads.
    fn let_in(&self, player: u32, entry: Entry, call: Option<String>, version: u32) {
        let queue = Arc::clone(&self.queue);
        let connection = Connection::shared(Arc::clone(&queue) as Arc<dyn SharedQueue>, player);
        let progress =
            Progress { queue: Arc::clone(&queue), player, connection: connection.clone(), handled: AtomicU64::new(0) };
        let (seat, progress, wants_to_leave) = (Mutex::default(), Arc::new(progress), Notify::new());
        let remote = Arc::new(RemotePlayer { connection, seat, progress, wants_to_leave });
        {
            let mut present = self.present.lock();
            if let Some(former) = present.insert(player, Arc::clone(&remote)) {
                former.connection.close();
            }
            queue.set_players(present.len());
        }
        let (manager, leaves_first) = (self.manager.clone(), self.leaves_first);
        tokio::spawn(async move {
            let leaves_first = leaves_first && !remote.connection.is_closed();
            if let Entry::Join { player_id, room_id, .. } = &entry
                && leaves_first
            {
                // It is here by another connection, perhaps a lost one, of which its present gateway knows nothing.
                manager.displace(player_id, remote.connection.id(), Some(room_id)).await;
            }
            let entered = enter(&manager, entry, call, &remote.connection, leaves_first).await;
            let answer = match remote.play(&manager, player, entered, &queue).await {
                ToGateway::Refused { error: JoinError::Refused { reason, .. }, .. } if version < 2 => {
                    ToGateway::Refused { player, error: JoinError::Invalid(reason) }
                }
                answer => answer,
            };
            queue.add(answer);
        });
    }

    async fn say(&self, player: u32, number: u64, message: &[u8]) -> Result<(), QuicError> {
        let Some(remote) = self.remote(player) else { return Ok(()) };
        let Some(seat) = remote.seat.lock().clone() else { return Ok(()) };
        let Ok(content) = serde_json::from_slice(message) else {
            // The others on this stream must not suffer for it.
            remote.progress.handled(number);
            return Ok(());
        };
        let tracker = Arc::clone(&remote.progress) as Arc<dyn Tracker>;
        seat.say(PlayerMessage::untracked(content, None).tracked_by(Some(tracker), number)).await;
        Ok(())
    }

    /// The gateway cannot be reached any more: its players are away.
    fn disconnect(&self) {
        self.queue.close();
        for remote in self.present.lock().values() {
            remote.connection.close();
        }
    }
}

impl RemotePlayer {
    /// The player's time here, from its entry to its end. Returns the last that the gateway hears of it.
    async fn play(
        &self,
        manager: &DistributedRoomManager,
        player: u32,
        entered: Result<JoinOutcome, JoinError>,
        queue: &GatewayQueue,
    ) -> ToGateway {
        let joined = match entered {
            Ok(JoinOutcome::Joined(joined)) => joined,
            Ok(JoinOutcome::Redirect(redirect)) => return ToGateway::Elsewhere { player, redirect },
            Err(error) => return ToGateway::Refused { player, error },
        };
        let seat = manager.seat(&joined, self.connection.id());
        self.seat.lock().clone_from(&seat);
        queue.add(ToGateway::Entered { player, joined });
        // If the room has ended here already, the gateway finds out whether it goes on elsewhere.
        let Some(seat) = seat else { return ToGateway::RoomMoved { player, handled: 0 } };
        let end = tokio::select! {
            biased;
            end = seat.ended() => end,
            () = self.connection.closed() => return ToGateway::Replaced { player },
            () = self.wants_to_leave.notified() => {
                seat.leave("left").await;
                tokio::select! {
                    end = seat.ended() => end,
                    // Another connection has it.
                    () = self.connection.closed() => return ToGateway::Replaced { player },
                }
            }
        };
        match end {
            SeatEnd::Left => ToGateway::Left { player },
            SeatEnd::RoomMoved => {
                ToGateway::RoomMoved { player, handled: self.progress.handled.load(Ordering::Acquire) }
            }
        }
    }
}

async fn enter(
    manager: &DistributedRoomManager,
    entry: Entry,
    call: Option<String>,
    connection: &Connection,
    may_rejoin: bool,
) -> Result<JoinOutcome, JoinError> {
    let malformed = |error: serde_json::Error| JoinError::Internal(format!("a gateway sent no JSON: {error}"));
    let call: Option<CallId> = call.map(|call| serde_json::from_str(&call)).transpose().map_err(malformed)?;
    let respond: Responder = Box::new(move |joined| call.map(|call| joined_response(call, joined, true)));
    match entry {
        Entry::Return { session_token } => manager.reconnect(&session_token, connection.clone(), respond).await,
        Entry::Watch { room_id, player_id } => {
            let request = JoinRequest::new(JoinTarget::Room(room_id), player_id, connection.clone());
            manager.join(JoinRequest { respond, watches: true, ..request }).await
        }
        Entry::Join { room_id, reservation, player_id, player_data, address_hash } => {
            let player_data = serde_json::from_str(&player_data).map_err(malformed)?;
            let request = JoinRequest::new(JoinTarget::Room(room_id), player_id, connection.clone());
            let request = JoinRequest { reservation, player_data, respond, address_hash, ..request };
            manager.join_or_rejoin(request, may_rejoin, RoomBudget::Unlimited).await
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::protocol::RoomMessage;

    #[test]
    fn what_a_player_has_said_who_is_gone_stays_with_the_room_that_moves() {
        let queue = Arc::<GatewayQueue>::default();
        let connection = Connection::shared(Arc::clone(&queue) as Arc<dyn SharedQueue>, 1);
        let progress = Progress { queue, player: 1, connection: connection.clone(), handled: AtomicU64::new(0) };
        let progress: Arc<dyn Tracker> = Arc::new(progress);
        let given_back = || {
            let content = RoomMessage { message_type: "sell".to_owned(), data: Value::Null };
            PlayerMessage::untracked(content, None).tracked_by(Some(Arc::clone(&progress)), 1).give_back()
        };
        assert_eq!(given_back(), None, "its gateway has it still, and sends it again");
        connection.close();
        assert_eq!(given_back().map(|message| message.message_type).as_deref(), Some("sell"));
    }
}
