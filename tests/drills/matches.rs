//! Matches that change only when the drill says so, and the two rules about them: no match ends whose player keeps
//! trying, and each has a copy within [`COPY_TIME`] of its server having a standby.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::future::join_all;
use serde_json::Value;
use test_support::process::Node;

use crate::{
    players::{Seat, new_room},
    servers::Servers,
    wait::until,
    world::World,
};

const MATCHES: usize = 14;
const COPY_TIME: Duration = Duration::from_secs(5);
/// A room saves within this time after a join or a takeover. That snapshot would hide the lack of a copy.
const EARLY_SAVE_TIME: Duration = Duration::from_secs(2);

type ByRoom = BTreeMap<String, u64>;

pub struct Matches {
    world: Arc<World>,
    seats: Vec<Seat>,
    /// How often a match had to survive a kill with its last move.
    pub copies_checked: usize,
}

impl Matches {
    pub fn new(world: &Arc<World>) -> Self {
        Self { world: Arc::clone(world), seats: Vec::new(), copies_checked: 0 }
    }

    /// Starts the missing matches, and makes a move in each. Returns how many moves they have. The backend must work.
    pub async fn play(&mut self) -> ByRoom {
        let (world, seats) = (&self.world, &mut self.seats);
        let turn = async {
            let join = |gateway| Seat::take(world, gateway, new_room("chess", &mut rand::rng()).1);
            let joined = join_all((seats.len()..MATCHES).map(join)).await;
            seats.extend(joined.into_iter().map(|seat| seat.expect("a new match")));
            join_all(seats.iter().map(|seat| seat.ask::<u64>("move", Value::Null))).await
        };
        let answers = world.within_patience(turn).await.expect("the backend works, but a match does not answer");
        let mut moves = ByRoom::new();
        for (Seat { room, .. }, answer) in seats.iter().zip(answers) {
            match answer {
                Ok(count) => moves.extend([(room.clone(), count)]),
                Err(problem) => world.violation(format!("{room} has ended for a player who kept trying: {problem}")),
            }
        }
        world.note(format!("moves: {moves:?}"));
        seats.retain(|seat| moves.contains_key(&seat.room));
        moves
    }

    /// Makes a move in each match, and kills a server once it has had a standby for [`COPY_TIME`].
    pub async fn check_copies(&mut self, servers: &mut Servers, standby_is_late: bool) {
        self.play().await;
        let owner = servers.owner(&self.seats[0].room).await;
        let drained: Vec<usize> = servers.all().filter(|server| standby_is_late && *server != owner).collect();
        for server in &drained {
            servers.drain(*server).await;
        }
        self.play().await;
        self.world.ready_for(EARLY_SAVE_TIME).await;
        let epochs_at_move = epochs(&servers.cluster.nodes[owner]).await;
        let before = self.play().await;
        for server in drained {
            servers.restart(server).await;
        }
        servers.tolerate_a_failure().await;
        self.world.ready_for(COPY_TIME).await;
        let epochs_at_kill = epochs(&servers.cluster.nodes[owner]).await;
        servers.kill(owner);
        for (room, moves) in self.play().await {
            // A starved server may have lost its lease, and so the move, before it had a standby.
            let has_stayed = epochs_at_move.get(&room).is_some_and(|epoch| epochs_at_kill.get(&room) == Some(epoch));
            self.copies_checked += usize::from(has_stayed);
            if has_stayed && before.get(&room).is_some_and(|before| moves <= *before) {
                self.world.violation(format!("{room} has lost a move, although it had a standby for {COPY_TIME:?}"));
            }
        }
    }
}

/// The epochs of the rooms that a server owns.
async fn epochs(node: &Node) -> ByRoom {
    let rooms = until("the list of rooms", async || node.rooms().await).await;
    let own = rooms.iter().filter(|room| room["serverId"] == node.server_id);
    own.map(|room| (room["roomId"].as_str().unwrap().to_owned(), room["epoch"].as_u64().unwrap())).collect()
}
