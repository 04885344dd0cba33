//! A player of an `arena` relay room, who moves ten times a second through a `Lobby` with default settings.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use roomraft::client::{JoinOptions, Lobby, Seat, SeatEvent, Status};
use serde_json::{Value, json};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::{
    player::Player,
    process::{Cluster, Node},
    wait::{until, until_promptly},
};

const FRAME: Duration = Duration::from_millis(20);
const FRAMES_PER_MOVE: u32 = 5;

pub struct SteadyPlayer {
    record: Arc<Mutex<Record>>,
    _playing: AbortOnDropHandle<()>,
}

#[derive(Default)]
struct Record {
    /// When the player sent the move that the room's state shows.
    shown_move: Option<Instant>,
    /// When the state last showed another move.
    changed_at: Option<Instant>,
    longest_freeze: Duration,
    interruptions: Vec<SeatEvent>,
}

impl Record {
    fn show(&mut self, shown_move: Option<Instant>) {
        if shown_move != self.shown_move {
            self.longest_freeze = self.longest_freeze();
            self.changed_at = Some(Instant::now());
            self.shown_move = shown_move;
        }
    }

    fn longest_freeze(&self) -> Duration {
        self.longest_freeze.max(self.changed_at.map_or(Duration::ZERO, |time| time.elapsed()))
    }
}

impl SteadyPlayer {
    /// Opens a room on the node `owner`, and seats a player through each of `gateways`. They know all addresses.
    pub async fn in_new_room<const N: usize>(cluster: &Cluster, owner: usize, gateways: [usize; N]) -> [Self; N] {
        let (mut creator, room_id) = open_room(&cluster.nodes[owner]).await;
        let players = gateways.map(|gateway| {
            let gateway = &cluster.nodes[gateway];
            Self::join(&lobby_through(cluster, gateway), &gateway.server_id, &room_id)
        });
        for player in &players {
            player.plays_after(Instant::now()).await;
        }
        creator.call("LeaveRoom", json!({})).await.expect("it leaves");
        players
    }

    /// `name` must be unique in the room.
    pub fn join(lobby: &Lobby, name: &str, room_id: &str) -> Self {
        let seat = lobby.join(JoinOptions::room_id(room_id.parse().expect("a room id")));
        let record = Arc::default();
        let playing = tokio::spawn(play(seat, name.to_owned(), Arc::clone(&record)));
        Self { record, _playing: AbortOnDropHandle::new(playing) }
    }

    /// Waits until the room shows a move that was sent after `moment`, and returns the time since that moment.
    pub async fn plays_after(&self, moment: Instant) -> Duration {
        until_promptly("a new move in the state", async || {
            let is_shown = self.record.lock().shown_move > Some(moment);
            is_shown.then(|| moment.elapsed()).ok_or_else(|| self.interruptions())
        })
        .await
    }

    /// The longest time in which the state showed no other move.
    pub fn longest_freeze(&self) -> Duration {
        self.record.lock().longest_freeze()
    }

    pub fn forget_freezes(&self) {
        self.record.lock().longest_freeze = Duration::ZERO;
    }

    /// Its reconnects, rollbacks and errors so far.
    pub fn interruptions(&self) -> Vec<SeatEvent> {
        self.record.lock().interruptions.clone()
    }
}

/// Returns a lobby that knows all addresses, and tries that of `first` first.
pub fn lobby_through(cluster: &Cluster, first: &Node) -> Lobby {
    // A lobby shuffles its addresses.
    let mut lobbies = std::iter::repeat_with(|| Lobby::new(cluster.gateways()).expect("addresses"));
    lobbies.find(|lobby| lobby.addresses()[0].contains(&first.gateway)).expect("a lobby")
}

/// Each move writes its own time to `key`.
async fn play(mut seat: Seat<Value>, key: String, record: Arc<Mutex<Record>>) {
    let began = Instant::now();
    for frame in (0..FRAMES_PER_MOVE).cycle() {
        sleep(FRAME).await;
        let mut events = seat.update();
        events.retain(|event| !matches!(event, SeatEvent::Joined | SeatEvent::StateChanged | SeatEvent::Message(_)));
        let mut record = record.lock();
        record.interruptions.extend(events);
        record.show(seat.state().and_then(|state| Some(began + Duration::from_millis(state[&key].as_u64()?))));
        if frame == 0 && seat.status() == Status::Playing {
            // A lost seat shows as an event.
            let _ = seat.send(&json!({ "$set": { "key": key, "value": began.elapsed().as_millis() } }));
        }
    }
}

/// Opens a new room of the type `arena` on a node, with a player who is connected to that node.
pub async fn open_room(node: &Node) -> (Player, String) {
    // Retry, because the node may not see its own registration yet.
    until(&format!("a room on {}", node.server_id), async || {
        let query = json!({ "metadata": { "match": rand::random::<u32>() } });
        let join = json!({ "roomType": "arena", "query": query, "preferredServerId": node.server_id });
        let mut player = Player::connect(&node.gateway).await.expect("a connection");
        let seat = player.call("JoinRoom", join).await.expect("a seat");
        if seat["relayed"] == true {
            player.call("LeaveRoom", json!({})).await.expect("it leaves");
            return Err(seat);
        }
        Ok((player, seat["roomId"].as_str().expect("a room").to_owned()))
    })
    .await
}
