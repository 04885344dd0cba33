//! Tests how a queue's owner handles dead servers and lost messages, using virtual time.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use super::{matches::Seat, seating::party_key, state::State};
use crate::{
    matchmaking::{
        Party, Queue,
        resume::ResumeKey,
        wire::{Batch, MatchLabel, MatchReport, Order, PlayerTicket, Refusal, TicketId, Update, member_key},
    },
    model::{Epoch, Metadata, RoomRegistration, RoundTrips, SeatId},
    room::JoinError,
};

/// A queue owner for two teams of one or two players. New rooms are placed on the server `source`.
struct Rig {
    state: State,
    queue: Queue,
    now: Instant,
    serials: BTreeMap<&'static str, u64>,
    refuses_seats: bool,
}

impl Rig {
    fn new(is_restored: bool) -> Self {
        let queue = Queue::new("arena").teams(2, 1..=2);
        let now = Instant::now();
        let state = State::new(&queue, ResumeKey::random(), is_restored, now);
        Self { state, queue, now, serials: BTreeMap::new(), refuses_seats: false }
    }

    fn send(&mut self, server: &'static str, updates: Vec<Update>) {
        let serial = *self.serials.entry(server).and_modify(|serial| *serial += 1).or_default();
        self.state.on_batch(Batch { server_id: server.parse().unwrap(), session: 1, serial, updates }, self.now);
    }

    /// Advances time, with heartbeats from all live servers, and returns each [`Order`] that the owner sends.
    fn run(&mut self, seconds: u64) -> Vec<Order> {
        for _ in 0..seconds * 2 {
            self.now += Duration::from_millis(500);
            for server in self.serials.clone().into_keys() {
                self.send(server, Vec::new());
            }
            self.tick();
        }
        self.orders().filter(|order| !matches!(order, Order::PartyWaits(..))).collect()
    }

    fn orders(&mut self) -> impl Iterator<Item = Order> {
        self.state.take_replies().into_iter().flat_map(|(_, replies)| replies).flat_map(|reply| reply.orders)
    }

    fn tick(&mut self) {
        self.state.expire(self.now);
        let mut seatings = self.state.reunite_parties(self.now);
        if let Some((pool, rooms)) = self.state.pool(self.now) {
            for found in self.queue.matcher.find_matches(&pool) {
                seatings.push(self.state.begin_seating(&pool, &found, found.running.map(|at| rooms[at].clone())));
            }
        }
        for seating in seatings {
            if self.refuses_seats {
                self.state.on_seats_refused(&seating, &JoinError::Unavailable("no quorum".to_owned()), self.now);
            } else {
                let room = RoomRegistration::sample(seating.room_id.as_ref().map_or("new", |id| id.as_str()), 1);
                self.state.on_seats_taken(&seating, &room, self.now);
            }
        }
    }
}

fn id(name: &str) -> TicketId {
    TicketId { player_id: name.parse().unwrap(), entered_us: 5 }
}

/// A resent ticket that has waited long enough to accept a small match.
fn entered(name: &str, party: Option<&Party>) -> Update {
    Update::Entered(Box::new(PlayerTicket {
        id: id(name),
        waited_ms: 6_000,
        is_repeated: true,
        is_resumed: true,
        account: None,
        skill: 0.0,
        region: None,
        round_trips: RoundTrips::default(),
        attributes: Metadata::default(),
        party: party.cloned(),
        former_rooms: Vec::new(),
    }))
}

/// A match report. `ben` is listed as an initial member of every party in `seats`.
fn running(room: &str, seats: &[(&str, SeatId)], free_seats: usize) -> Update {
    let party_members =
        seats.iter().filter_map(|(_, seat)| Some(member_key(seat.party()?, &id("ben").player_id))).collect();
    Update::Running(Box::new(MatchReport {
        room_id: room.parse().unwrap(),
        server_address: String::new(),
        label: MatchLabel {
            queue: "q".to_owned(),
            skill: 0.0,
            region: None,
            attributes: Metadata::default(),
            party_members,
        },
        seats: seats.iter().map(|(name, seat_id)| (name.parse().unwrap(), *seat_id)).collect(),
        free_seats,
        former: Vec::new(),
        is_filling: false,
        epoch: Epoch(0),
    }))
}

/// Each matched player with its room and team.
fn matched(orders: &[Order]) -> BTreeMap<&str, (&str, Option<usize>)> {
    let seats = orders.iter().filter_map(|order| match order {
        Order::Matched(id, room_id, seat_id) => Some((id.player_id.as_str(), (room_id.as_str(), seat_id.team()))),
        _ => None,
    });
    seats.collect()
}

fn seat_of(name: &str, orders: &[Order]) -> SeatId {
    let seat = orders.iter().find_map(|order| match order {
        Order::Matched(ticket, _, seat_id) if *ticket == id(name) => Some(*seat_id),
        _ => None,
    });
    seat.unwrap()
}

#[test]
fn ticket_that_is_sent_again_gets_the_same_seat() {
    let mut rig = Rig::new(false);
    rig.send("a", vec![entered("ada", None), entered("ben", None)]);
    let lost = rig.run(1);
    rig.send("b", vec![entered("ada", None)]);
    let again = rig.run(1);
    assert!(again.len() == 1 && lost.contains(&again[0]), "{lost:?} {again:?}");
}

#[test]
fn used_ticket_cannot_be_resumed() {
    let mut rig = Rig::new(false);
    rig.send("source", vec![entered("ada", None), entered("ben", None)]);
    let seat = seat_of("ada", &rig.run(1));
    rig.send("source", vec![running("new", &[("ada", seat)], 0), Update::Ended("new".parse().unwrap())]);
    for _ in 0..2 {
        rig.run(100);
        rig.send("source", vec![entered("ada", None)]);
        assert_eq!(rig.run(1), [Order::Restart(id("ada"))]);
    }
    rig.send("source", vec![entered("ben", None)]);
    assert_eq!((rig.run(1), rig.state.players()), (Vec::new(), 1), "he has not come, and keeps his ticket");
}

#[test]
fn server_is_told_of_waiting_members_and_of_a_cancelled_seat() {
    let mut rig = Rig::new(false);
    let party = Party::new("friends", 2);
    rig.send("source", vec![entered("ada", Some(&party)), entered("ben", Some(&party)), entered("cy", None)]);
    let mut orders: Vec<_> = rig.orders().collect();
    rig.run(1);
    rig.send("source", vec![Update::Cancelled(id("cy"))]);
    orders.extend(rig.orders());
    assert_eq!(orders.len(), 3, "{orders:?}");
}

#[test]
fn room_quota_is_charged_even_if_player_leaves_while_being_seated() {
    let mut rig = Rig::new(false);
    let Update::Entered(mut eve) = entered("eve", None) else { unreachable!() };
    eve.account = Some(7);
    rig.send("a", vec![Update::Entered(eve), entered("ben", None)]);
    let (pool, _) = rig.state.pool(rig.now).unwrap();
    let seating = rig.state.begin_seating(&pool, &rig.queue.matcher.find_matches(&pool)[0], None);
    rig.send("a", vec![Update::Left(id("eve"))]);
    rig.state.on_seats_taken(&seating, &RoomRegistration::sample("new", 1), rig.now);
    assert!(rig.run(0).contains(&Order::Charge(7, "new".parse().unwrap())));
}

#[test]
fn lost_batch_forces_a_new_session() {
    let mut rig = Rig::new(false);
    rig.send("a", vec![entered("ada", None)]);
    rig.serials.insert("a", 1);
    rig.send("a", vec![entered("ben", None)]);
    assert_eq!(rig.state.players(), 1);
    assert!(rig.state.take_replies().iter().flat_map(|(_, replies)| replies).any(|reply| reply.status.is_none()));
    rig.serials.clear();
    rig.send("a", vec![entered("ben", None), entered("cy", None)]);
    assert_eq!(matched(&rig.run(1)).into_keys().collect::<Vec<_>>(), ["ben", "cy"]);
}

#[test]
fn tickets_of_an_unresponsive_server_expire_without_being_matched() {
    let mut rig = Rig::new(false);
    rig.send("dead", vec![entered("ghost", None)]);
    rig.serials.clear();
    rig.run(2);
    rig.send("a", vec![entered("ada", None)]);
    assert_eq!((rig.run(3), rig.state.players()), (Vec::new(), 1));
}

#[test]
fn tickets_keep_their_waiting_time_when_seats_are_refused() {
    let mut rig = Rig::new(false);
    rig.refuses_seats = true;
    rig.send("a", vec![entered("ada", None), entered("ben", None)]);
    assert_eq!(rig.run(3), []);
    rig.refuses_seats = false;
    assert_eq!(matched(&rig.run(1)).len(), 2);
    rig.send("a", Vec::new());
    assert_eq!(rig.state.take_replies()[0].1[0].status.as_ref().unwrap().expected_ms, Some(9_500));
}

#[test]
fn new_owner_does_not_match_seated_players() {
    let mut rig = Rig::new(true);
    let seat_id = SeatId::in_match(0, None);
    rig.send("a", vec![entered("ada", None), entered("ben", None)]);
    rig.tick();
    rig.send("b", vec![running("old", &[("ada", seat_id)], 0)]);
    let orders = rig.run(3);
    assert!(
        !orders.is_empty() && orders.iter().all(|order| *order == Order::Withdraw("old".parse().unwrap(), seat_id))
    );
    rig.send("b", vec![running("old", &[], 0)]);
    assert_eq!(matched(&rig.run(1))["ada"].0, "new");
}

#[test]
fn new_owner_matches_a_player_only_after_its_held_seat_is_freed() {
    let mut rig = Rig::new(true);
    let room_id = "old".parse().unwrap();
    let seat_id = SeatId::in_match(0, None);
    let seat = Seat { server_id: "a".parse().unwrap(), room_id, seat_id };
    rig.state.inherit(vec![(id("ada").player_id, seat.clone())], rig.now);
    rig.send("a", vec![entered("ada", None), entered("ben", None)]);
    let orders = rig.run(3);
    assert!(!orders.is_empty() && orders.iter().all(|order| *order == Order::Withdraw(seat.room_id.clone(), seat_id)));
    rig.send("a", vec![Update::Freed(seat.room_id, seat_id)]);
    assert_eq!(matched(&rig.run(1))["ada"].0, "new");
}

#[test]
fn duplicate_seat_is_withdrawn_when_a_match_is_reported_late() {
    let mut rig = Rig::new(true);
    rig.send("source", vec![entered("ada", None), entered("ben", None)]);
    let seat_id = seat_of("ada", &rig.run(2));
    rig.send("b", vec![running("old", &[("ada", SeatId::in_match(0, None))], 0)]);
    assert_eq!(rig.run(1), [Order::Withdraw("new".parse().unwrap(), seat_id)]);
}

#[test]
fn match_is_still_filled_after_a_late_report_of_its_former_server() {
    let report = |epoch| {
        let Update::Running(report) = running("old", &[("ada", SeatId::in_match(0, None))], 3) else { panic!() };
        Update::Running(Box::new(MatchReport { epoch: Epoch(epoch), ..*report }))
    };
    let mut rig = Rig::new(false);
    rig.send("source", vec![report(2)]);
    rig.send("b", vec![report(1), Update::Ended("old".parse().unwrap())]);
    rig.send("source", vec![entered("ben", None)]);
    assert_eq!(matched(&rig.run(30)), [("ben", ("old", Some(1)))].into());
}

#[test]
fn late_party_member_has_priority_for_free_seat() {
    let party = Party::new("friends", 2);
    let seats = [("ada", SeatId::in_match(1, Some(party_key(&party)))), ("cy", SeatId::in_match(0, None))];
    let mut rig = Rig::new(true);
    rig.send("a", vec![entered("ben", Some(&party)), entered("stranger", None), running("old", &seats, 1)]);
    assert_eq!(rig.run(10), [], "seats that the old owner has handed out may still be held");
    assert_eq!(matched(&rig.run(2)), [("ben", ("old", Some(1)))].into());

    let mut rig = Rig::new(true);
    rig.send("a", vec![entered("ben", Some(&party)), running("old", &seats, 0)]);
    assert_eq!(rig.run(12), [Order::Refused(id("ben"), Refusal::PartyHasStarted)]);
}

#[test]
fn outsider_cannot_enter_a_running_match_with_a_party_code() {
    let party = Party::new("friends", 2);
    let seats = [("ada", SeatId::in_match(1, Some(party_key(&party)))), ("cy", SeatId::in_match(0, None))];
    let mut rig = Rig::new(true);
    rig.send("a", vec![entered("expert", Some(&party)), running("old", &seats, 2)]);
    assert_eq!(rig.run(12), []);
}

#[test]
fn member_who_arrives_late_joins_the_running_match_of_its_party() {
    let mut rig = Rig::new(false);
    let party = Party::new("friends", 2);
    let cy = ("cy", SeatId::in_match(0, None));
    rig.send("a", vec![running("old", &[cy], 3), entered("ada", Some(&party)), entered("dan", Some(&party))]);
    let orders = rig.run(12);
    rig.send("a", vec![running("old", &[cy, ("ada", seat_of("ada", &orders))], 2)]);
    rig.run(12);
    rig.send("a", vec![entered("dan", Some(&party))]);
    assert_eq!(matched(&rig.run(1)), [("dan", ("old", Some(1)))].into());
}

#[test]
fn incomplete_party_times_out_after_two_minutes() {
    let mut rig = Rig::new(false);
    let party = Party::new("friends", 2);
    rig.send("a", vec![entered("ada", Some(&party)), entered("ben", Some(&party)), Update::Left(id("ben"))]);
    rig.send("a", vec![entered("cy", None)]);
    assert_eq!(rig.run(119), []);
    assert_eq!(rig.run(3), [Order::Refused(id("ada"), Refusal::PartyIncomplete)]);
}
