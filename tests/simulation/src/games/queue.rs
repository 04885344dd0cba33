//! The matchmaking game: parties and solo players queue for a two-versus-two match, play briefly, and queue again.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, future::join_all, stream::FuturesUnordered};
use rand::RngExt;
use roomraft::{
    game::hosted,
    internals::QueueEntrance,
    matchmaking::Party,
    model::SeatId,
    prelude::*,
    room::{JoinTarget, RoomHandle},
};
use tokio::time::timeout;

use super::{
    Shared,
    client::{Client, Seat},
    observer::acts,
};
use crate::{
    node::Node,
    rules::matches::{TWO_SEATS_MS, one_seat_each},
};

const ARENA: &str = "arena";
/// Player numbers, grouped by party.
const GROUPS: [&[usize]; 6] = [&[0, 1], &[2, 3], &[4], &[5], &[6], &[7]];
const SEAT_HOLD: Duration = Duration::from_secs(3);
/// How long a party waits for its second member. The wait starts when the first member gets a seat or is refused.
const PARTY_PATIENCE: Duration = Duration::from_secs(8);
/// Interval between checks that no player has two seats.
const LOOK_EVERY_MS: u64 = 50;

#[derive(Default, Serialize, Deserialize)]
struct Arena {
    moves: u64,
}

#[derive(Deserialize)]
enum Input {
    Move,
}

impl Room for Arena {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(4).reconnect_grace(Duration::from_secs(5));

    fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        acts(ctx, "on_join");
        player.team().ok_or("find a match through the queue")?;
        if ctx.is_full() {
            ctx.lock();
        }
        Ok(())
    }

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, _: Input) -> Result<(), RoomError> {
        acts(ctx, "on_input");
        self.moves += 1;
        Ok(())
    }

    fn on_leave(&mut self, ctx: &mut RoomContext, _: &Player, _: &str) {
        acts(ctx, "on_leave");
    }
}

pub(super) fn define(manager: &DistributedRoomManager) -> QueueEntrance {
    manager.define(ARENA, Arena::CONFIG, hosted::<Arena>).expect("a valid type");
    QueueEntrance::new(manager, Queue::new(ARENA).teams(2, 2).seat_hold(SEAT_HOLD)).expect("a valid queue")
}

pub(super) fn start(shared: &Arc<Shared>) {
    for group in GROUPS {
        let member = |number: &usize| Member { client: Client::new(*number, shared), seat: None, former_seat: None };
        tokio::spawn(play(group.iter().map(member).collect()));
    }
}

async fn play(mut group: Vec<Member>) {
    for round in 1.. {
        let code = format!("party {round} of {}", group[0].client.id);
        let party = Party::new(code, group.len());
        let mut searches: FuturesUnordered<_> = group.iter_mut().map(|member| member.search(&party)).collect();
        searches.next().await;
        // The party continues without a member who times out.
        let _ = timeout(PARTY_PATIENCE, searches.count()).await;
        join_all(group.iter_mut().map(Member::play)).await;
    }
}

struct Member {
    client: Client,
    seat: Option<Seat>,
    /// The player's seat in the previous match, if still connected (like a forgotten browser tab). The queue must free
    /// this seat.
    former_seat: Option<Seat>,
}

/// Payload of the `$match` message, which assigns a queued player to a room.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Found {
    room_id: RoomId,
    reservation: SeatId,
    team: usize,
}

impl Member {
    /// Queues repeatedly until the player has joined a match or is refused by the queue.
    async fn search(&mut self, party: &Party) {
        let mut resume = None;
        loop {
            self.client.pause(10..300).await;
            let Some(outcome) = self.wait(party.clone(), &mut resume).await else { continue };
            let Ok(Found { room_id, reservation, team }) = outcome else { return };
            self.seat = self.client.join(JoinTarget::Room(room_id), Some(reservation)).await;
            if let Some(Seat { room, .. }) = &self.seat {
                self.client.shared.world.check(|rules, _| rules.games.matches.joined(&party.code, room.as_str(), team));
                return self.client.served();
            }
        }
    }

    /// Waits in the queue for a match or a refusal. `None` if the connection is lost.
    async fn wait(&mut self, party: Party, resume: &mut Option<String>) -> Option<Result<Found, Value>> {
        let (mut socket, id, token) = (self.client.connect(), self.client.id.clone(), resume.clone());
        let entered = socket.call(|server, connection| async move {
            let queue = server.queue.as_ref()?;
            let ticket = queue.enter(id, Some(party), token.as_deref(), &connection).await.ok()?;
            tokio::spawn(async move {
                connection.closed().await;
                drop(ticket);
            });
            Some(())
        });
        entered.await??;
        loop {
            let (message_type, data) = socket.receive().await?;
            match message_type.as_str() {
                "$match" => return Some(Ok(serde_json::from_value(data).expect("a match"))),
                "$unmatched" => return Some(Err(data)),
                _ => *resume = data["resume"].as_str().map(str::to_owned).or(resume.take()),
            }
        }
    }

    async fn play(&mut self) {
        let Some(mut seat) = self.seat.take() else { return };
        self.client.pause(200..2_000).await;
        if self.client.request(&mut seat, "move", Value::Null).await.is_none() {
            return;
        }
        if self.client.dice.random_bool(0.3) {
            self.former_seat = Some(seat);
        } else {
            self.client.leave(seat).await;
        }
    }
}

/// Checks that no player has two seats. Skipped during and shortly after faults.
pub(super) fn check_seats(shared: &Shared, nodes: &[Node]) {
    let now_ms = shared.world.now_ms();
    let is_disturbed = shared.faults.iter().any(|fault| (fault.from_ms..fault.to_ms + TWO_SEATS_MS).contains(&now_ms));
    if is_disturbed || !now_ms.is_multiple_of(LOOK_EVERY_MS) {
        return;
    }
    let rooms = nodes.iter().filter_map(Node::server).flat_map(|server| server.manager.rooms());
    let players = rooms.flat_map(|room: RoomHandle| room.players());
    let seats: Vec<_> = players.map(|player| (player.id().to_string(), player.room_id().to_string())).collect();
    shared.world.check(|_, _| one_seat_each(seats));
}
