//! The room owner's side of the relay: accepts players from other servers' gateways.

use std::{
    collections::HashMap,
    pin::pin,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use quinn::{RecvStream, SendStream};
use tokio::sync::{Notify, SetOnce};
use tokio_util::task::TaskTracker;

use super::{
    frame::{ACKNOWLEDGES_FROM, Entry, Opening, ToGateway, ToHost, VERSION, VERSION_MIN},
    gateway_queue::{GatewayQueue, PlayerQueue},
};
use crate::{
    connection::{SharedQueue, arrival::Arrival},
    manager::{
        DistributedRoomManager,
        entry::{
            attempt::{Entered, EntryRequest, Join, NoGateway},
            session::{SeatEnd, Session},
        },
    },
    model::{KeptLogin, RoomId, ServerId},
    partners::{Kind, Partners},
    protocol::{CallId, PlayerInput},
    quic::{Hello, QuicError, StreamHandler, read_message},
    room::{
        Connection, DisconnectCause, JoinError, JoinRequest, JoinTarget, PlayerMessage, Responder, joined_response,
    },
    util::{boxed::boxed, task::spawn},
};

/// Serves the streams of other servers' gateways.
pub(super) struct Host {
    pub(super) manager: DistributedRoomManager,
    /// Tracks open streams, so that shutdown can wait for them.
    pub(super) streams: TaskTracker,
    /// Handles partner streams, which arrive on the same endpoint.
    pub(super) partners: Option<Partners>,
}

impl StreamHandler for Host {
    boxed!(
        Host,
        async fn handle(&self, from: Hello, send: SendStream, receive: RecvStream) {
            let mut send = send;
            let mut receive = receive;
            let Ok(Some(Opening { version })) = read_message(&mut receive).await else { return };
            if let Some(kind) = Kind::from_number(version)
                && let Some(partners) = &self.partners
            {
                return partners.serve(kind, from, send, receive).await;
            }
            let _open = self.streams.token();
            let players = RemotePlayers {
                host: self,
                version,
                gateway: &from.server_id,
                queue: Arc::default(),
                present: Mutex::default(),
            };
            tokio::select! {
                () = players.queue.write_to(&mut send) => {}
                ended = players.receive(&mut receive) => {
                    if let Err(error) = ended {
                        tracing::debug!(gateway = %from.server_id, %error, "the stream of a gateway was lost");
                    }
                }
            }
            if let Some(room_id) = players.disconnect() {
                self.manager.on_gateway_lost(&room_id);
            }
        }
    );
}

/// The players that another server's gateway relays over one stream.
struct RemotePlayers<'h> {
    host: &'h Host,
    version: u32,
    gateway: &'h ServerId,
    queue: Arc<GatewayQueue>,
    present: Mutex<HashMap<u32, Arc<RemotePlayer>>>,
}

/// One player of another server's gateway.
struct RemotePlayer {
    connection: Connection,
    queue: Arc<PlayerQueue>,
    /// The player's session, set when the join completes. Holds `None` if the player was not seated.
    session: SetOnce<Option<Arc<dyn Session>>>,
    /// Set if the player was seated.
    room_id: OnceLock<RoomId>,
    wants_to_leave: Notify,
}

impl RemotePlayers<'_> {
    async fn receive(&self, stream: &mut RecvStream) -> Result<(), QuicError> {
        let version = self.version;
        if !(VERSION_MIN..=VERSION).contains(&version) {
            let problem = format!("frames of version {version}, this server reads {VERSION_MIN} to {VERSION}");
            return Err(QuicError::Malformed(problem));
        }
        let mut next_attempt = (None, Vec::new());
        while let Some(frame) = read_message(stream).await? {
            match frame {
                ToHost::Enter { .. } | ToHost::EnterAs { .. } => {
                    return Err(QuicError::Malformed("an entry of an earlier version".to_owned()));
                }
                ToHost::Attempt { attempt, left } => next_attempt = (attempt, left),
                ToHost::Arrive { player, entry, call, login, arrival } => {
                    let (attempt, left) = std::mem::take(&mut next_attempt);
                    self.let_in(player, entry, call, login, Arrival { attempt, left, ..arrival });
                }
                // Blocking the whole stream on a full mailbox is fine: all players on the stream are in the same room.
                ToHost::Say { player, number, message } => self.say(player, number, &message, None).await,
                ToHost::Send { player, number, message, send } => self.say(player, number, &message, Some(send)).await,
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
                ToHost::ReadsListShifts { player } => {
                    if let Some(remote) = self.remote(player) {
                        remote.connection.set_reads_list_shifts(true);
                    }
                }
                ToHost::ReadsMotion { player } => {
                    if let Some(remote) = self.remote(player) {
                        remote.connection.set_reads_motion(true);
                    }
                }
                ToHost::Disconnected { player, cause } => {
                    if let Some(remote) = self.remote(player) {
                        remote.connection.set_close_cause(cause);
                    }
                }
                ToHost::Pong { player } => {
                    if let Some(remote) = self.remote(player) {
                        remote.queue.pong.notify_waiters();
                    }
                }
                ToHost::HasReadAll { player } => {
                    if let Some(remote) = self.remote(player) {
                        remote.connection.set_read_all();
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

    /// Spawns the task that joins a player and runs its session.
    fn let_in(&self, player: u32, entry: Entry, call: Option<String>, login: KeptLogin, arrival: Arrival) {
        let queue = Arc::new(PlayerQueue {
            version: self.version,
            queue: Arc::clone(&self.queue),
            gateway: self.gateway.clone(),
            player,
            handled: AtomicU64::new(0),
            pong: Notify::new(),
        });
        let connection = Connection::shared(Arc::clone(&queue) as Arc<dyn SharedQueue>);
        connection.set_login(login);
        connection.set_arrival(Arrival { is_automatic: call.is_none(), ..arrival });
        connection.set_pinger(Arc::<PlayerQueue>::downgrade(&queue));
        let (session, room_id, wants_to_leave) = Default::default();
        let remote = Arc::new(RemotePlayer { connection, queue, session, room_id, wants_to_leave });
        {
            let mut present = self.present.lock();
            if let Some(former) = present.insert(player, Arc::clone(&remote)) {
                former.connection.close();
            }
            self.queue.set_players(present.len());
        }
        let manager = self.host.manager.clone();
        let queue = Arc::clone(&self.queue);
        spawn(async move {
            // Box the join future, so that its memory is freed as soon as the join completes.
            let entered = Box::pin(enter(&manager, entry, call, &remote)).await;
            let session = if let Ok(Entered::Seated(_, session)) = &entered { Some(Arc::clone(session)) } else { None };
            // Cannot fail: only this task sets the session.
            let _ = remote.session.set(session);
            let last = match entered {
                Ok(Entered::Seated(joined, session)) => {
                    remote.room_id.get_or_init(|| joined.room_id);
                    remote.play(session.as_ref()).await
                }
                Ok(Entered::Redirected(redirect)) => ToGateway::Elsewhere { player, redirect },
                Err(error) => ToGateway::Refused { player, error },
            };
            queue.add(last);
        });
    }

    async fn say(&self, player: u32, number: u64, message: &[u8], send: Option<u64>) {
        let Some(remote) = self.remote(player) else { return };
        // Wait for the session: the room sends `Entered` just before the session is set, so a player's message can
        // arrive first.
        let Some(session) = remote.session.wait().await else { return };
        // Skip a malformed message instead of failing the stream, which other players share.
        let Some(content) = PlayerInput::parse(message) else { return remote.queue.report_handled(number) };
        let mut message = PlayerMessage::new(content, None).numbered(send);
        message.number = number;
        if let Some(message) = session.try_send(message) {
            // Ignore the error: the player's task reports the end of the session to the gateway.
            let _ = session.send(message).await;
        }
    }

    /// Disconnects all players of a stream that has ended. Returns their room, if one was seated.
    fn disconnect(&self) -> Option<RoomId> {
        self.queue.close();
        let present = self.present.lock();
        for remote in present.values() {
            remote.connection.close_for(DisconnectCause::GatewayLost);
        }
        present.values().find_map(|remote| remote.room_id.get().cloned())
    }
}

impl RemotePlayer {
    /// Returns a callback that queues the join response and the `Entered` frame together. If the two were sent
    /// separately, the stream could fail after the response. The client would then see a successful join, but the
    /// gateway would see a failed one.
    fn responder(&self, call: Option<CallId>) -> Responder {
        let connection = self.connection.clone();
        let queue = Arc::clone(&self.queue);
        Box::new(move |joined| {
            if let Some(call) = call {
                connection.send(joined_response(call, joined, &connection));
            }
            if let Some(send) = connection.acknowledgement().handled.filter(|_| queue.version < ACKNOWLEDGES_FROM) {
                queue.queue.add(ToGateway::HandledSends { player: queue.player, send });
            }
            if connection.arrival().has_returned && queue.version >= ACKNOWLEDGES_FROM {
                queue.queue.add(ToGateway::Returned { player: queue.player });
            }
            queue.queue.add(ToGateway::Entered { player: queue.player, joined: joined.clone() });
            None
        })
    }

    /// Waits for the end of the player's session, and returns the frame that reports it.
    async fn play(&self, session: &dyn Session) -> ToGateway {
        let ended = async {
            tokio::select! {
                biased;
                end = session.ended() => end,
                () = self.connection.closed() => SeatEnd::Replaced,
            }
        };
        let mut ended = pin!(ended);
        let end = tokio::select! {
            biased;
            end = &mut ended => end,
            () = self.wants_to_leave.notified() => {
                session.leave("left").await;
                ended.await
            }
        };
        let PlayerQueue { player, ref handled, .. } = *self.queue;
        match end {
            SeatEnd::Left => ToGateway::Left { player },
            SeatEnd::Replaced => ToGateway::Replaced { player },
            SeatEnd::RoomMoved | SeatEnd::Lost => {
                ToGateway::RoomMoved { player, handled: handled.load(Ordering::Acquire) }
            }
        }
    }
}

async fn enter(
    manager: &DistributedRoomManager,
    entry: Entry,
    call: Option<String>,
    remote: &RemotePlayer,
) -> Result<Entered, JoinError> {
    let malformed = |error: serde_json::Error| JoinError::Internal(format!("a gateway sent no JSON: {error}"));
    let call: Option<CallId> = call.map(|call| serde_json::from_str(&call)).transpose().map_err(malformed)?;
    let connection = &remote.connection;
    let respond = remote.responder(call);
    let request = match entry {
        Entry::Return { session_token } => EntryRequest::reconnect(session_token, None, connection.clone(), respond),
        Entry::Watch { room_id, player_id } => {
            let request = JoinRequest::new(JoinTarget::Room(room_id), player_id, connection.clone());
            let player_data = connection.arrival().parsed_player_data();
            EntryRequest::join(Join::parse(JoinRequest { respond, watches: true, player_data, ..request })?)
        }
        Entry::Join { room_id, reservation, player_id, player_data, address_hash } => {
            let player_data = serde_json::from_str(&player_data).map_err(malformed)?;
            let request = JoinRequest::new(JoinTarget::Room(room_id), player_id, connection.clone());
            let request = JoinRequest { reservation, player_data, respond, address_hash, ..request };
            EntryRequest::join(Join::parse(request)?)
        }
    };
    manager.enter(request, &mut NoGateway).await
}
