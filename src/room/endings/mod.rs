//! Keeps the end of a seat for a player who has missed it. An *ending* is the last state, the player's own view,
//! `$recent` and `$left`.
//!
//! ```text
//! dispose or kick ─► take the endings ─► gate ─► `$left` ─► has the player read it? ─ no ─► registry
//!                                                                                             │
//! a reconnect finds no session ─► wait while endings may still come ─► read ◄─────────────────┘
//! ```
//!
//! A silent connection looks open, so the room takes an ending for every player, and does not wait for the proofs.
//! Until they are in, a reconnect waits: in the room after a kick, and for the registry's mark once the room is gone.

mod records;

use std::{
    collections::HashSet,
    sync::{Arc, LazyLock},
    time::Duration,
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::{
    SessionToken,
    core::RoomCore,
    environment::Environment,
    output::{
        outbox::Outbox,
        packets::state_message,
        recent::{RecentPacket, without_sent},
    },
};
use crate::{
    adapter::{AdapterError, AdapterResult, DistributedAdapter, retry_for},
    clock::millis,
    model::{PlayerId, RoomId, SeatId, TokenHash},
    protocol::message::MISSED,
    registry::{ENDING_MARK, ENDING_MARK_MS, EndingRank, NewEndings, Rejection},
    room::{Connection, Outgoing},
    util::{log_limit::log_limited, task::spawn},
};

/// How long a connected player has to prove that it has read `$left`.
pub(crate) const PROOF_MAX: Duration = Duration::from_secs(1);
/// How long a reconnect waits for an ending that may still come.
pub(crate) const WAIT_MAX: Duration = Duration::from_millis(ENDING_MARK_MS);
/// How long an ending is kept, unless the room's grace period is longer.
const KEPT: Duration = Duration::from_mins(10);
/// How long a write is repeated while the registry is unavailable. Clients try to return for as long.
const STORE_MAX: Duration = Duration::from_mins(1);
const OUTBOX_INTERVAL: Duration = Duration::from_millis(5);
const LOOKUP_INTERVAL: Duration = Duration::from_millis(100);

/// A whole view for a player who is removed. Not exported.
#[derive(Debug, Default)]
pub(crate) struct LastView {
    /// Written only when it is needed, since most players have the view already.
    packet: Option<LazyLock<Outgoing, Box<dyn FnOnce() -> Outgoing + Send>>>,
    pub(crate) received: Received,
}

/// What a player's connection has of a view.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Received {
    #[default]
    Latest,
    Older,
    /// The player has just joined, and has not been sent any state.
    Nothing,
}

/// The endings of players who are removed together, and share a state.
#[derive(Debug)]
pub(crate) struct Endings {
    pub(crate) state: LastView,
    pub(crate) players: Vec<PlayerEnding>,
    /// Makes reconnects to the room wait.
    _pending: TaskTrackerToken,
}

#[derive(Debug)]
pub(crate) struct PlayerEnding {
    pub(crate) player_id: PlayerId,
    pub(crate) seat_id: SeatId,
    pub(crate) token: TokenHash,
    pub(crate) connection: Option<Connection>,
    /// `None` if the player gets no state either.
    pub(crate) own: Option<LastView>,
    /// `None` if a failed save has lost the messages.
    pub(crate) recent: Option<RecentPacket>,
    /// The id of the seat's latest rollback.
    pub(crate) rollback: Option<u64>,
    pub(crate) left: Outgoing,
}

/// What a player gets who returns after the end of its seat.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Ending {
    pub(crate) room_id: RoomId,
    pub(crate) player_id: PlayerId,
    /// The last one is `$left`.
    pub(crate) packets: Vec<Outgoing>,
}

impl LastView {
    pub(crate) fn new(message_type: &'static str, json: impl FnOnce() -> String + Send + 'static) -> Self {
        let packet: Box<dyn FnOnce() -> Outgoing + Send> = Box::new(move || state_message(message_type, &json()));
        Self { packet: Some(LazyLock::new(packet)), received: Received::Latest }
    }

    pub(crate) fn with_received(self, received: Received) -> Self {
        Self { received, ..self }
    }

    pub(crate) fn packet(&self) -> Option<&Outgoing> {
        self.packet.as_deref()
    }
}

impl Endings {
    pub(crate) fn new(core: &RoomCore, state: LastView) -> Self {
        Self { state, players: Vec::new(), _pending: core.pending_endings.token() }
    }

    /// Keeps only the reasons, since the rest shows what a failed save has lost. Sends them again: the outbox has
    /// dropped them with the rest.
    pub(in crate::room) fn drop_unsaved(&mut self, outbox: &Outbox) {
        let missed = missed_message();
        for player in &mut self.players {
            player.own = None;
            player.recent = None;
            for packet in [&missed, &player.left] {
                outbox.send_all(player.connection.clone(), packet);
            }
        }
    }

    /// Stores, in the background, the endings of the players who do not prove that they have read `$left`. Call once
    /// the gate has released it.
    pub(crate) fn keep(mut self, env: &Environment, core: &RoomCore) {
        let adapter = Arc::clone(&env.host.adapter);
        let outbox = Arc::clone(&core.outbox);
        let room_id = core.room_id.clone();
        let kept_ms = millis(KEPT.max(core.config.reconnect_grace));
        spawn(env.work.track(Box::pin(async move {
            let mut proven = HashSet::new();
            let _ = timeout(PROOF_MAX, self.collect_proofs(&outbox, &mut proven)).await;
            self.players.retain(|player| !proven.contains(&player.seat_id));
            if !self.players.is_empty()
                && let Err(error) = self.store(&*adapter, &room_id, kept_ms).await
            {
                let players = self.players.len();
                log_limited!(warn, room = %room_id, players, %error, "players who are away will miss their room's end or their kick");
            }
        })));
    }

    async fn collect_proofs(&self, outbox: &Outbox, proven: &mut HashSet<SeatId>) {
        let connected = || self.players.iter().filter_map(|player| Some((player.seat_id, player.connection.as_ref()?)));
        // `$left` may wait for a patch or a flush, and a ping would overtake it.
        let pinged: HashSet<_> = connected().filter(|(_, to)| to.has_pings()).map(|(_, to)| to.id()).collect();
        while outbox.has_messages_for(&pinged) {
            sleep(OUTBOX_INTERVAL).await;
        }
        let mut proofs = FuturesUnordered::new();
        for (seat_id, connection) in connected() {
            proofs.push(async move { connection.reads_all().await.then_some(seat_id) });
        }
        while let Some(proof) = proofs.next().await {
            proven.extend(proof);
        }
    }

    async fn store(&self, adapter: &dyn DistributedAdapter, room_id: &RoomId, kept_ms: u64) -> AdapterResult<()> {
        let write = |least| async move {
            for records in records::write(self, least) {
                let new = NewEndings { room_id: room_id.clone(), records, kept_ms };
                retry_for(STORE_MAX, || adapter.store_endings(new.clone())).await?;
            }
            AdapterResult::Ok(())
        };
        match write(EndingRank::Whole).await {
            Err(AdapterError::Rejected(Rejection::StoreFull)) => {
                write(EndingRank::Reason).await?;
                log_limited!(warn, room = %room_id, "players who are away will miss their room's last state: the store is full");
            }
            written => written?,
        }
        metrics::counter!("roomraft_endings_stored_total").increment(self.players.len() as u64);
        Ok(())
    }
}

fn missed_message() -> Outgoing {
    Outgoing::message("RoomMessage", json!({ "type": MISSED, "data": {} }))
}

/// Tells the gateways that endings of this room may still come. Call before the room leaves this server.
pub(in crate::room) async fn mark(adapter: &dyn DistributedAdapter, room_id: &RoomId) {
    let records = vec![(ENDING_MARK.to_owned(), bytes::Bytes::new())];
    let write = async {
        let new = NewEndings { room_id: room_id.clone(), records, kept_ms: ENDING_MARK_MS };
        adapter.store_endings(new).await.ok()
    };
    // Without it, only a player who returns within a second finds nothing.
    let _ = timeout(PROOF_MAX, write).await;
}

impl Ending {
    /// Looks for the ending of a session that is over.
    pub(crate) async fn find(adapter: &dyn DistributedAdapter, session_token: &str) -> AdapterResult<Option<Self>> {
        let Some((room_id, token)) = SessionToken::parse(session_token) else { return Ok(None) };
        let name = records::name(token.seat_id(), token.hash());
        let deadline = Instant::now() + WAIT_MAX;
        loop {
            if let Some(ending) = records::find(adapter, &room_id, &name).await? {
                return Ok(Some(ending));
            }
            if Instant::now() >= deadline || adapter.ending(&room_id, ENDING_MARK).await?.is_none() {
                return Ok(None);
            }
            sleep(LOOKUP_INTERVAL).await;
        }
    }

    pub(crate) fn send_to(self, connection: &Connection) {
        let remembers = connection.arrival().remembers;
        for packet in self.packets {
            connection.send(if remembers { packet } else { without_sent(&packet).unwrap_or(packet) });
        }
    }
}
