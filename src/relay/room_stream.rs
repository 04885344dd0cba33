//! The gateway's side of a stream: reads what the room's server sends, and hands it to the players at once.

use std::{
    collections::{HashMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use quinn::{RecvStream, SendStream};
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, SetOnce, mpsc, oneshot},
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use super::{
    backlog::Backlog,
    frame::{Opening, ToGateway, ToHost, append},
    timing::Timing,
};
use crate::{
    model::ServerId,
    protocol::message::{LEFT, REQUEST, ROOM_MESSAGE, STEP, UNCERTAIN},
    quic::{Peer, read_message},
    room::{Connection, JoinError, JoinOutcome, Outgoing, SeatEnd},
};

/// Roughly how many bytes are written at once.
const BATCH_BYTES: usize = 64 * 1024;
/// How long to wait for a stream to a server that has as many as it takes.
const STREAM_MAX: Duration = Duration::from_secs(2);

/// What the room's server answers to a player who wants to come in.
pub(super) type Answer = Result<JoinOutcome, JoinError>;

/// A message to the room, as JSON text, with the part of its sender's memory that it takes until it is handled.
pub(super) type SentMessage = (Bytes, Option<OwnedSemaphorePermit>);

/// A player on a stream.
#[derive(Debug)]
pub(super) struct RelayedPlayer {
    pub(super) connection: Connection,
    pub(super) backlog: Mutex<Backlog<SentMessage>>,
    /// Notified when the backlog shrinks.
    pub(super) handled: Notify,
    /// Set while the same socket enters the room again. To the room's server that is another connection, which takes the
    /// seat from this one: the client must not get that `$left`.
    pub(super) is_reentering: AtomicBool,
    pub(super) timing: Timing,
    pub(super) reply: Mutex<Option<oneshot::Sender<Answer>>>,
    pub(super) end: SetOnce<SeatEnd>,
}

impl RelayedPlayer {
    pub(super) fn new(connection: Connection) -> Self {
        Self {
            connection,
            backlog: Mutex::new(Backlog::new()),
            handled: Notify::new(),
            is_reentering: AtomicBool::new(false),
            timing: Timing::default(),
            reply: Mutex::default(),
            end: SetOnce::new(),
        }
    }
}

/// One stream to the server of a room, for all players of this gateway in that room. It ends with the last of them.
#[derive(Debug)]
pub(super) struct RoomStream {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// `None` once it is over.
    frames: Option<mpsc::UnboundedSender<ToHost>>,
    players: HashMap<u32, Arc<RelayedPlayer>>,
    last: u32,
}

impl RoomStream {
    /// A stream, and what is to be sent on it.
    pub(super) fn new() -> (Arc<Self>, mpsc::UnboundedReceiver<ToHost>) {
        // Not limited here: each player's messages are, by its memory at the gateway.
        let (frames, to_send) = mpsc::unbounded_channel();
        let state = State { frames: Some(frames), players: HashMap::new(), last: 0 };
        (Arc::new(Self { state: Mutex::new(state) }), to_send)
    }

    /// Adds a player, and gives it a number; `None` if the stream is over.
    pub(super) fn add_player(&self, relayed: Arc<RelayedPlayer>) -> Option<u32> {
        let mut state = self.state.lock();
        state.frames.as_ref()?;
        state.last += 1;
        let number = state.last;
        state.players.insert(number, relayed);
        Some(number)
    }

    /// Removes a player: it gets nothing more from here.
    pub(super) fn leave(&self, player: u32) {
        self.send(ToHost::Gone { player });
        let mut state = self.state.lock();
        state.players.remove(&player);
        if state.players.is_empty() {
            state.frames = None;
        }
    }

    /// Sends a frame, if the stream is not over.
    pub(super) fn send(&self, frame: ToHost) {
        if let Some(frames) = &self.state.lock().frames {
            // The stream may have ended just now: then everybody on it is told.
            let _ = frames.send(frame);
        }
    }

    /// How many players it has.
    pub(super) fn players(&self) -> usize {
        self.state.lock().players.len()
    }

    /// Opens the stream and serves it until it ends. `version`: that of the frames which the host reads.
    pub(super) async fn run(
        &self,
        peer: &Peer,
        host: &ServerId,
        version: u32,
        to_send: mpsc::UnboundedReceiver<ToHost>,
        host_ended: &CancellationToken,
    ) {
        if let Some(Err(error)) = host_ended.run_until_cancelled(self.serve(peer, host, version, to_send)).await {
            tracing::debug!(%host, %error, "a stream for relayed players was lost");
        }
        let players = {
            let mut state = self.state.lock();
            state.frames = None;
            std::mem::take(&mut state.players)
        };
        for relayed in players.values() {
            let mut uncertain = relayed.backlog.lock().lost();
            // The client sends these again.
            for repeated in [REQUEST, STEP] {
                uncertain.retain(|(text, _)| !text.starts_with(format!(r#"{{"type":"{repeated}""#).as_bytes()));
            }
            if !uncertain.is_empty() {
                relayed.connection.send(uncertain_message(&uncertain));
            }
            // Only the first end counts.
            let _ = relayed.end.set(SeatEnd::Lost);
        }
    }

    async fn serve(
        &self,
        peer: &Peer,
        host: &ServerId,
        version: u32,
        to_send: mpsc::UnboundedReceiver<ToHost>,
    ) -> Result<(), String> {
        let found = peer.hello().await.map_err(|error| error.to_string())?.server_id;
        if found != *host {
            return Err(format!("server {found} is at its address"));
        }
        let opened = timeout(STREAM_MAX, peer.stream()).await.map_err(|_| "it takes no more streams".to_owned())?;
        let (send, receive) = opened.map_err(|error| error.to_string())?;
        tokio::select! {
            ended = write(send, version, to_send) => ended,
            ended = self.read(receive) => ended,
        }
    }

    async fn read(&self, mut stream: RecvStream) -> Result<(), String> {
        while let Some(frame) = read_message(&mut stream).await.map_err(|error| error.to_string())? {
            self.receive(frame);
        }
        Err("the other server has ended it".to_owned())
    }

    fn receive(&self, frame: ToGateway) {
        match frame {
            ToGateway::Message { players, message } => {
                let state = self.state.lock();
                for relayed in players.iter().filter_map(|player| state.players.get(player)) {
                    if relayed.is_reentering.load(Ordering::Acquire) && is_left_message(&message) {
                        continue;
                    }
                    // A player whose queue is full is disconnected: the others go on.
                    relayed.connection.send(message.clone());
                }
            }
            ToGateway::Handled { counts } => {
                for (player, number) in counts {
                    if let Some(relayed) = self.relayed(player) {
                        relayed.backlog.lock().handled(number);
                        relayed.timing.handled(number);
                        relayed.handled.notify_one();
                    }
                }
            }
            ToGateway::RoomMoved { player, handled } => {
                if let Some(relayed) = self.relayed(player) {
                    relayed.backlog.lock().room_moved(handled);
                }
                self.end(player, SeatEnd::RoomMoved);
            }
            ToGateway::Left { player } => self.end(player, SeatEnd::Left),
            ToGateway::Replaced { player } => self.end(player, SeatEnd::Replaced),
            ToGateway::Entered { player, joined } => self.answer(player, Ok(JoinOutcome::Joined(joined))),
            ToGateway::Elsewhere { player, redirect } => self.answer(player, Ok(JoinOutcome::Redirect(redirect))),
            ToGateway::Refused { player, error } => self.answer(player, Err(error)),
        }
    }

    fn answer(&self, player: u32, answer: Answer) {
        if let Some(reply) = self.relayed(player).and_then(|relayed| relayed.reply.lock().take()) {
            // Nobody listens if the player has just left.
            let _ = reply.send(answer);
        }
    }

    fn end(&self, player: u32, end: SeatEnd) {
        if let Some(relayed) = self.relayed(player) {
            let _ = relayed.end.set(end);
        }
    }

    fn relayed(&self, player: u32) -> Option<Arc<RelayedPlayer>> {
        self.state.lock().players.get(&player).cloned()
    }
}

fn is_left_message(message: &Outgoing) -> bool {
    matches!(message, Outgoing::Text(text) if text.starts_with(&format!(r#"[3,"{ROOM_MESSAGE}",{{"type":"{LEFT}""#)))
}

/// Tells a player what its room may or may not have handled.
fn uncertain_message(messages: &VecDeque<SentMessage>) -> Outgoing {
    let texts: Vec<_> = messages.iter().map(|(text, _)| String::from_utf8_lossy(text)).collect();
    Outgoing::Text(format!(r#"[3,"{UNCERTAIN}",{{"messages":[{}]}}]"#, texts.join(",")).into())
}

/// Writes what is sent, until the stream is over.
async fn write(
    mut stream: SendStream,
    version: u32,
    mut to_send: mpsc::UnboundedReceiver<ToHost>,
) -> Result<(), String> {
    let mut buffer = Vec::new();
    append(&Opening { version }, &mut buffer);
    loop {
        while buffer.len() < BATCH_BYTES
            && let Ok(frame) = to_send.try_recv()
        {
            append(&frame, &mut buffer);
        }
        stream.write_all(&buffer).await.map_err(|error| error.to_string())?;
        buffer.clear();
        buffer.shrink_to(BATCH_BYTES);
        let Some(frame) = to_send.recv().await else { break };
        append(&frame, &mut buffer);
    }
    // The other server has read everything before this returns, unless the stream is lost.
    let _ = stream.finish();
    let _ = stream.stopped().await;
    Ok(())
}
