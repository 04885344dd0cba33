//! Random sequences of player actions against a 2v2 queue, on two servers in virtual time.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use proptest::{prelude::*, test_runner::RngSeed};
use roomraft::{
    adapter::{MemoryAdapter, MemoryOptions},
    clock::Clock,
    game::hosted,
    internals::{QueueEntrance, Search, do_everything_here, internal_registry},
    matchmaking::{Party, Queue},
    model::{PlayerId, RoomId, SeatId},
    room::{
        Connection, DistributedRoomManager, JoinOutcome, JoinRequest, JoinTarget, ManagerOptions, Outgoing, Player,
        RoomConfig, RoomContext, RoomError, RoomHandle, SendQueue,
    },
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

/// Number of simulated players. Players 0 and 1 form one party; players 2 and 3 form another.
const PLAYERS: usize = 9;
const STEP: Duration = Duration::from_millis(50);
/// How long a seat is held for a matched player. Longer than `Action::Rest`, so that a leaked seat is still held when
/// that action checks for leaks.
const SEAT_HOLD: Duration = Duration::from_secs(12);
const FILL_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum time to detect an unresponsive player: ping interval + pong timeout + two heartbeats.
const SILENCE_MAX: Duration = Duration::from_secs(3 + 5 + 1);
/// The time the queue may take to react to an action.
const SOON: Duration = Duration::from_secs(3);

#[derive(Default, Serialize, Deserialize)]
struct Pitch {}

impl roomraft::game::Room for Pitch {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().max_players(4);

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        if player.data() == "rude" { Err("no".into()) } else { Ok(()) }
    }
}

#[derive(Debug, Clone, Copy)]
enum Action {
    /// Enters the queue. Entering twice simulates a double click, a reload or a second tab.
    Enter(usize, usize),
    Cancel(usize),
    Close(usize),
    SetSilent(usize, bool),
    Join(usize),
    BeRefused(usize),
    Leave(usize),
    BeKicked(usize),
    Wait(u32),
    /// All matched players join, and the queue gets time to settle.
    Rest,
}

fn any_action() -> impl Strategy<Value = Action> {
    let player = || 0..PLAYERS;
    prop_oneof![
        10 => (player(), 0..2_usize).prop_map(|(player, server)| Action::Enter(player, server)),
        2 => player().prop_map(Action::Cancel),
        1 => player().prop_map(Action::Close),
        2 => (player(), prop::bool::weighted(0.7)).prop_map(|(player, is_silent)| Action::SetSilent(player, is_silent)),
        5 => player().prop_map(Action::Join),
        2 => player().prop_map(Action::BeRefused),
        2 => player().prop_map(Action::Leave),
        2 => player().prop_map(Action::BeKicked),
        5 => prop_oneof![4 => 1..6_u32, 1 => 6..250_u32].prop_map(Action::Wait),
        1 => Just(Action::Rest),
    ]
}

struct Ticket {
    search: Search,
    inbox: SendQueue,
    silent_since: Option<Instant>,
    /// Number of waiting party members in the last `$waiting`.
    party_waits: Option<u64>,
    announced: Option<(RoomId, SeatId)>,
}

struct Seeker {
    id: PlayerId,
    ticket: Option<Ticket>,
    /// The match rooms that this player has tried to join, successfully or not.
    visited: BTreeSet<RoomId>,
    /// Keeps the connection to the match open.
    seat: Option<SendQueue>,
    /// The time until which a seat may stay held after this player has disconnected.
    absent_until: Instant,
}

struct World {
    servers: Vec<(DistributedRoomManager, QueueEntrance)>,
    seekers: Vec<Seeker>,
    /// For each match that has had players: its room, when it was first seen, and whether it was ever full.
    matches: Vec<(RoomHandle, Instant, bool)>,
}

fn friend(player: usize) -> Option<usize> {
    (player < 4).then_some(player ^ 1)
}

impl World {
    async fn start() -> Self {
        do_everything_here();
        let clock = Clock::runtime();
        let memory = MemoryAdapter::new(MemoryOptions { clock: clock.clone(), ..MemoryOptions::default() });
        let mut servers = Vec::new();
        for name in ["a", "b"] {
            let options = ManagerOptions { clock: clock.clone(), ..ManagerOptions::new(name, name, 1).expect("valid") };
            let manager = DistributedRoomManager::new(Arc::new(memory.sibling()), options);
            manager.define("pitch", RoomConfig::new().max_players(4), hosted::<Pitch>).expect("a valid type");
            let queue = Queue::new("pitch").teams(2, 2).seat_hold(SEAT_HOLD).fill_timeout(FILL_TIMEOUT);
            let entrance = QueueEntrance::new(&manager, queue).expect("a valid queue");
            manager.start().await.expect("memory");
            servers.push((manager, entrance));
        }
        let seeker = |number| Seeker {
            id: format!("player-{number}").parse().expect("a valid id"),
            ticket: None,
            visited: BTreeSet::new(),
            seat: None,
            absent_until: Instant::now(),
        };
        Self { servers, seekers: (0..PLAYERS).map(seeker).collect(), matches: Vec::new() }
    }

    fn rooms(&self) -> impl Iterator<Item = RoomHandle> {
        self.servers.iter().flat_map(|(manager, _)| manager.rooms()).filter(|room| room.room_type().as_str() == "pitch")
    }

    async fn act(&mut self, action: Action) {
        match action {
            Action::Enter(player, server) => self.enter(player, server).await,
            Action::Cancel(player) => self.seekers[player].ticket.take().into_iter().for_each(|it| it.search.cancel()),
            Action::Close(player) => self.close(player),
            Action::SetSilent(player, is_silent) => {
                if let Some(ticket) = &mut self.seekers[player].ticket {
                    ticket.search.set_silent(is_silent);
                    ticket.silent_since = is_silent.then(|| ticket.silent_since.unwrap_or_else(Instant::now));
                    self.wait(if is_silent { SILENCE_MAX } else { STEP }).await;
                }
            }
            Action::Join(player) => self.join(player, "polite").await,
            Action::BeRefused(player) => self.join(player, "rude").await,
            Action::Leave(player) => {
                for (manager, _) in &self.servers {
                    manager.leave(&self.seekers[player].id, "left").await;
                }
            }
            Action::BeKicked(player) => self.rooms().for_each(|room| room.kick(&self.seekers[player].id, "voted out")),
            Action::Wait(steps) => self.wait(STEP * steps).await,
            Action::Rest => self.rest().await,
        }
        self.check_invariants();
    }

    async fn enter(&mut self, player: usize, server: usize) {
        let (seeker, (connection, inbox)) = (&mut self.seekers[player], Connection::new(1000));
        let party = friend(player).map(|friend| Party::new(format!("party of {}", friend.min(player)), 2));
        // Cancel the previous ticket, like a client with `singleSearch`.
        if let Some(former) = seeker.ticket.take() {
            former.search.cancel();
        }
        sleep(STEP).await;
        let search = self.servers[server].1.enter(seeker.id.clone(), party, None, &connection).await.expect("a ticket");
        seeker.ticket = Some(Ticket { search, inbox, silent_since: None, party_waits: None, announced: None });
    }

    fn close(&mut self, player: usize) {
        if self.seekers[player].ticket.take().is_some() {
            self.seekers[player].absent_until = Instant::now() + SEAT_HOLD + SOON;
        }
    }

    async fn join(&mut self, player: usize, manners: &str) {
        let seeker = &mut self.seekers[player];
        let announced = seeker.ticket.take_if(|ticket| ticket.announced.is_some());
        let Some((room_id, seat_id)) = announced.and_then(|ticket| ticket.announced) else { return };
        let Some((manager, _)) = self.servers.iter().find(|(manager, _)| manager.room(&room_id).is_some()) else {
            return;
        };
        let (connection, inbox) = Connection::new(1000);
        let request = JoinRequest::new(JoinTarget::Room(room_id.clone()), seeker.id.clone(), connection);
        let request = JoinRequest { reservation: Some(seat_id), player_data: json!(manners), ..request };
        match manager.join(request).await {
            Ok(JoinOutcome::Joined(_)) => seeker.seat = Some(inbox),
            Err(roomraft::room::JoinError::Refused { .. }) => {}
            _ => return,
        }
        seeker.visited.insert(room_id);
    }

    async fn wait(&mut self, length: Duration) {
        let end = Instant::now() + length;
        while Instant::now() < end {
            sleep(STEP).await;
            self.check_invariants();
        }
    }

    /// Checks the safety invariants.
    fn check_invariants(&mut self) {
        self.seekers.iter_mut().for_each(Seeker::read);
        for room in self.rooms().filter(|room| room.player_count() > 0).collect::<Vec<_>>() {
            if self.matches.iter().all(|(known, ..)| known.id() != room.id()) {
                self.matches.push((room, Instant::now(), false));
            }
        }
        self.matches.retain(|(room, ..)| !room.has_ended());
        for (room, since, was_full) in &mut self.matches {
            *was_full |= room.player_count() == 4;
            assert!(*was_full || since.elapsed() < FILL_TIMEOUT + SOON, "players wait in a match that does not fill");
            let team = |player: usize| room.player(&self.seekers[player].id).and_then(|seated| seated.team());
            assert!(
                [0, 2].iter().all(|it| team(*it).zip(team(it + 1)).is_none_or(|(a, b)| a == b)),
                "a party is split"
            );
            assert!(
                (0..2).all(|it| (0..PLAYERS).filter(|player| team(*player) == Some(it)).count() <= 2),
                "a team of 3"
            );
        }
        for Seeker { id, .. } in &self.seekers {
            assert!(
                self.matches.iter().filter(|(room, ..)| room.player(id).is_some()).count() <= 1,
                "{id} has two seats"
            );
        }
    }

    /// Lets the queue settle, then checks the liveness properties.
    async fn rest(&mut self) {
        for seeker in &mut self.seekers {
            if let Some(ticket) = &mut seeker.ticket {
                ticket.search.set_silent(false);
                ticket.silent_since = None;
            }
        }
        self.wait(SOON).await;
        while self.seekers.iter().any(|it| it.ticket.as_ref().is_some_and(|ticket| ticket.announced.is_some())) {
            for player in 0..PLAYERS {
                self.join(player, "polite").await;
            }
            self.wait(SOON).await;
        }
        let waits = |player: usize| self.seekers[player].ticket.is_some();
        let ready = (0..PLAYERS).filter(|player| waits(*player) && friend(*player).is_none_or(waits));
        assert!(ready.count() < 4, "the waiting tickets allow a match");
        for (player, friend) in (0..PLAYERS).filter_map(|player| Some((player, friend(player)?))) {
            if let Some(ticket) = &self.seekers[player].ticket {
                assert_eq!(ticket.party_waits, Some(1 + u64::from(waits(friend))), "what {player} knows of its party");
            }
        }
        for room in self.rooms() {
            let registry = internal_registry(&**self.servers[0].0.adapter()).expect("built in");
            let seats =
                registry.seats(room.id(), roomraft::adapter::Consistency::Local).await.expect("memory").into_iter();
            for id in seats.filter(|seat| seat.state == roomraft::model::SeatState::Held).map(|seat| seat.player_id) {
                let may_come = |it: &Seeker| it.id == id && it.absent_until > Instant::now();
                assert!(self.seekers.iter().any(may_come), "a seat is held for {id}, who has gone");
            }
        }
    }
}

impl Seeker {
    fn read(&mut self) {
        while let Some(ticket) = &mut self.ticket
            && let Ok(Outgoing::Text(text)) = ticket.inbox.try_recv()
        {
            let (_, name, data): (u8, String, Value) = serde_json::from_str(&text).expect("a message");
            match name.as_str() {
                "$waiting" => ticket.party_waits = data["party"]["waiting"].as_u64(),
                "$match" => {
                    let seat: (RoomId, SeatId) =
                        serde_json::from_value(json!([data["roomId"], data["reservation"]])).expect("a seat");
                    assert!(!self.visited.contains(&seat.0), "{} is sent back", self.id);
                    assert!(ticket.silent_since.is_none_or(|it| it.elapsed() < SILENCE_MAX), "{} is silent", self.id);
                    ticket.announced = Some(seat);
                }
                _ => {
                    assert_eq!(data["reason"], "party", "{data}");
                    self.ticket = None;
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, rng_seed: RngSeed::Fixed(40), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn queue_invariants_hold_under_random_actions(actions in prop::collection::vec(any_action(), 1..120)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().expect("a runtime");
        runtime.block_on(async {
            let mut world = World::start().await;
            for action in actions.into_iter().chain([Action::Rest]) {
                world.act(action).await;
            }
            if world.matches.iter().any(|(.., was_full)| !was_full) {
                world.wait(FILL_TIMEOUT + SOON).await;
            }
        });
    }
}
