//! What only the Rust client promises: its types, its memory, and what dropping does. On scripted servers.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use proptest::prelude::*;
use roomraft::{
    client::{ClientError, JoinOptions, Lobby, MatchOptions, Seat, SeatEvent, Status},
    game::tenths,
    internals::{Tape, lobby_on},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::world::World;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Input {
    Pass,
    Say(String),
    MoveTo { x: i32 },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Walker {
    #[serde(serialize_with = "tenths")]
    x: f64,
    speed: f32,
    last: Option<Input>,
    bag: Vec<i16>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Town {
    walkers: BTreeMap<u32, Walker>,
    queue: Vec<Walker>,
}

fn town() -> impl Strategy<Value = Town> {
    let walker = || {
        let inputs = [Input::Pass, Input::Say("é".to_owned()), Input::MoveTo { x: -3 }];
        let last = prop::option::of(prop::sample::select(inputs.to_vec()));
        (-2..2, 0..3_u8, last, prop::collection::vec(-2..2_i16, 0..40)).prop_map(|(x, speed, last, bag)| Walker {
            x: f64::from(x) / 10.0,
            speed: f32::from(speed) / 3.0,
            last,
            bag,
        })
    };
    (prop::collection::btree_map(0..12_u32, walker(), 0..12), prop::collection::vec(walker(), 0..4))
        .prop_map(|(walkers, queue)| Town { walkers, queue })
}

/// What a server sends instead of a seat.
fn answer() -> impl Strategy<Value = Value> {
    let redirect = |to| json!([[1, "<id>", { "redirect": to, "roomId": "room" }]]);
    let refusal = |code| json!([[2, "<id>", code, "no"]]);
    let others = [json!([]), json!([{ "close": 1006 }]), json!([[1, "<id>", null]]), json!([{ "bytes": b"$rf\x01" }])];
    let answers = [redirect("a"), redirect("a"), redirect("not valid"), refusal("UNAVAILABLE"), refusal("NOT_FOUND")];
    prop::sample::select([&answers[..], &others].concat())
}

pub(crate) fn tape(value: &impl Serialize) -> Tape {
    let mut tape = Tape::default();
    tape.write(value).expect("writable");
    tape
}

pub(crate) fn show(world: &World, bytes: &[u8]) {
    world.receive(&json!([{ "bytes": bytes }]), None);
}

fn sent(world: &World) -> Vec<Value> {
    world.settle();
    world.state().sent.drain(..).map(|sent| json!([sent["name"], sent["data"]])).collect()
}

pub(crate) fn errors(events: Vec<SeatEvent>) -> Vec<String> {
    events.into_iter().filter_map(|event| if let SeatEvent::Error(text) = event { Some(text) } else { None }).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn compact_patches_give_the_rooms_own_value(towns in prop::collection::vec(town(), 2..5)) {
        let world = World::default();
        let mut seat: Seat<Town> = world.join();
        show(&world, &tape(&towns[0]).to_compact(false));
        for pair in towns.windows(2) {
            // Many walkers that move alike are sent as one step that repeats.
            let mut moved = pair[1].clone();
            moved.walkers.values_mut().for_each(|walker| walker.speed += 1.0);
            for (old, new) in [(&pair[0], &moved), (&moved, &pair[1])] {
                tape(new).compact_changes(&tape(old), false).inspect(|patch| show(&world, patch));
                seat.update();
                prop_assert_eq!(seat.state(), Some(new));
            }
        }
    }

    #[test]
    fn join_ends_in_time_whatever_the_servers_answer(answers in prop::collection::vec(answer(), 1..12)) {
        let world = World::default();
        let rules = answers.iter().cycle().take(100).map(|send| json!({ "on": "JoinRoom", "send": send, "once": true }));
        let last = json!({ "on": "JoinRoom", "send": answers[0] });
        world.state().servers.insert("a".to_owned(), json!({ "rules": rules.chain([last]).collect::<Vec<_>>() }));
        let mut seat: Seat<Value> = world.lobby().join(JoinOptions::room_id("room".parse().expect("an id")));
        world.wait(Duration::from_secs(10), || drop(seat.update()));
        prop_assert_eq!(seat.status(), Status::Left);
        prop_assert!(world.state().sockets.iter().all(|socket| socket.is_closed));
        prop_assert!(world.state().sockets.len() < 400, "it backs off");
    }

    #[test]
    fn damaged_patch_never_panics(old in town(), new in town(), damage: Vec<(prop::sample::Index, u8)>) {
        let world = World::default();
        let mut seat: Seat<Value> = world.join();
        for (place, byte) in damage.into_iter().take(8) {
            let Some(mut patch) = tape(&new).compact_changes(&tape(&old), false) else { break };
            *place.get_mut(&mut patch) = byte;
            show(&world, &tape(&old).to_compact(false));
            show(&world, &patch);
            world.wait(Duration::from_secs(3), || drop(seat.update()));
            prop_assert_eq!(seat.status(), Status::Playing);
        }
    }
}

#[test]
fn predicted_numbers_have_the_bits_of_the_servers() {
    for seed in 1..=4 {
        let worlds = [World::default(), World::default()];
        let mut seats: [Seat<Value>; 2] = worlds.each_ref().map(World::join);
        for update in test_support::motion::updates(seed, 600) {
            show(&worlds[0], &update.message);
            show(&worlds[1], &update.whole);
            let [moving, whole] = seats.each_mut().map(|seat| {
                seat.update();
                seat.state().expect("a state").to_string()
            });
            assert_eq!(moving, whole);
        }
    }
}

#[test]
fn state_that_nests_without_end_is_fetched_again() {
    let world = World::default();
    let mut seat: Seat<Value> = world.join();
    show(&world, &[b"$rf\0".to_vec(), [9, 1].repeat(10_000)].concat());
    assert!(matches!(seat.update()[..], [SeatEvent::Reconnecting(_), SeatEvent::Reconnected]));
}

#[test]
fn state_of_another_type_is_reported_once_with_its_field() {
    let world = World::default();
    let mut seat: Seat<BTreeMap<String, u8>> = world.join();
    let mut reports = Vec::new();
    for state in [json!({ "score": 1 }), json!({ "score": "high" }), json!({ "score": "higher" })] {
        show(&world, &tape(&state).to_compact(false));
        reports.extend(errors(seat.update()));
    }
    assert!(matches!(&reports[..], [text] if text.contains("score: invalid type")), "{reports:?}");
    assert_eq!(seat.state().map(|state| state["score"]), Some(1));
}

#[test]
fn variant_of_an_input_is_its_type() {
    let world = World::default();
    let seat: Seat<Value> = world.join();
    for input in [Input::Pass, Input::Say("hi".to_owned()), Input::MoveTo { x: 1 }] {
        seat.send(&input).expect("sent");
    }
    assert_eq!(sent(&world), [json!(["Pass", null]), json!(["Say", "hi"]), json!(["MoveTo", { "x": 1 }])]);
    assert!(matches!(seat.send(&json!({ "x": 1, "y": 2 })), Err(ClientError::Json { .. })));
}

#[test]
fn uncertain_message_can_be_sent_again() {
    let world = World::default();
    let mut seat: Seat<Value> = world.join();
    seat.send(&Input::MoveTo { x: 1 }).expect("sent");
    world.receive(&json!([{ "close": 1006 }]), None);
    let Some(SeatEvent::Uncertain(messages)) = seat.update().into_iter().nth(1) else { panic!("it is not reported") };
    seat.send(&messages[0]).expect("sent");
    assert_eq!(sent(&world).last(), Some(&json!(["MoveTo", { "x": 1 }])));
}

#[test]
fn seat_without_frames_stays_and_keeps_only_the_latest() {
    let world = World::default();
    let mut seat: Seat<u32> = world.join();
    let _others = seat.interpolate(|seat| seat.state().copied());
    world.receive(&json!([{ "close": 1006 }]), None);
    for round in 0..60 {
        let mut packets = vec![json!([3, "RoomMessage", { "type": "chat", "data": round }]); 200];
        packets.push(json!([3, "RoomMessage", { "type": "$state", "data": round, "whole": true }]));
        packets.push(json!([3, "$tick", [round, 1]]));
        world.receive(&packets.into(), None);
        world.wait(Duration::from_secs(1), || {});
    }
    let events = seat.update();
    assert!(matches!(&events[1], SeatEvent::Message(message) if message.message_type() == "$missed"));
    assert!(matches!(events[2..4], [SeatEvent::Reconnecting(_), SeatEvent::Reconnected]), "statuses are kept");
    assert_eq!((events.len(), seat.status(), seat.state()), (10_003, Status::Playing, Some(&59)));
    assert!(errors(events)[0].contains("dropped the oldest 2002 messages"));

    let drawing = json!([3, "RoomMessage", { "type": "drawing", "data": "<1000000 x>" }]);
    (0..10).for_each(|_| world.receive(&json!([drawing]), None));
    assert!(errors(seat.update())[0].contains("dropped the oldest 2 messages"));
}

#[test]
fn seat_without_frames_reports_a_dropped_reliable_message() {
    let world = World::default();
    let mut seat: Seat<Value> = world.join();
    for n in 1..=9 {
        let drawing = json!({ "n": n, "run": "a", "type": "drawing", "data": "<1000000 x>" });
        world.receive(&json!([[3, "RoomMessage", drawing]]), None);
    }
    let types = seat.update().into_iter().filter_map(|event| match event {
        SeatEvent::Message(message) => Some(message.message_type().to_owned()),
        _ => None,
    });
    assert_eq!(types.collect::<Vec<_>>(), [["$missed"].as_slice(), &["drawing"; 8]].concat());
}

#[test]
fn send_fails_once_the_network_is_far_behind() {
    let world = World::default();
    let (seat, drawing): (Seat<Value>, _) = (world.join(), Input::Say("x".repeat(1 << 20)));
    let refusal = (0..20).find_map(|_| seat.send(&drawing).err());
    assert!(matches!(refusal, Some(ClientError::QueueFull { .. })), "{refusal:?}");
    world.wait(Duration::from_secs(1), || {});
    assert_eq!(seat.send(&Input::Pass), Ok(()));
}

#[test]
fn dropped_seat_is_kept_unless_it_has_left_or_not_joined() {
    let calls = |act: fn(&World, Lobby)| {
        let world = World::default();
        act(&world, world.lobby());
        world.wait(Duration::from_secs(5), || {});
        assert!(world.state().sockets.iter().all(|socket| socket.is_closed));
        sent(&world).into_iter().map(|sent| sent[0].clone()).collect::<Vec<_>>()
    };
    assert_eq!(calls(|world, _| drop(world.join::<Value, Value>())), [""; 0]);
    assert_eq!(calls(|world, _| world.join::<Value, Value>().leave()), ["LeaveRoom"]);
    let unseen = calls(|world, lobby| {
        let _seat: Seat<Value> = lobby.join(JoinOptions::room_id("room".parse().expect("an id")));
        world.settle();
    });
    assert_eq!(unseen, ["JoinRoom", "LeaveRoom"]);
    let resumed = calls(|world, lobby| {
        let _seat: Seat<Value> = lobby.resume("secret");
        world.settle();
    });
    assert_eq!(resumed, ["ReconnectRoom"]);
    let waiting = calls(|world, lobby| {
        let _seat: Seat<Value> = lobby.find_match(MatchOptions::queue("tag"));
        world.settle();
    });
    assert_eq!(waiting, ["FindMatch", "LeaveQueue"]);
}

#[test]
fn restarted_game_resumes_after_its_first_server_has_died() {
    let world = World::default();
    let lobby = world.lobby();
    let _before: Seat<Value> = lobby.resume("secret");
    world.settle();
    world.receive(&json!([[3, "$addresses", { "addresses": ["b"] }]]), None);
    world.state().servers.insert("a".to_owned(), json!({ "down": true }));
    let restarted = lobby_on(Arc::new(world.clone()), lobby.addresses());
    let after: Seat<Value> = restarted.expect("a lobby").resume("secret");
    world.settle();
    assert_eq!(after.address().as_deref(), Some("ws://b/"));
}

#[test]
fn redirect_never_leaves_tls() {
    let world = World::default();
    let redirect = json!({ "on": "ReconnectRoom", "send": [[1, "<id>", { "redirect": "ws://b", "roomId": "room" }]] });
    world.state().servers.insert("a".to_owned(), json!({ "rules": [redirect] }));
    let lobby = lobby_on(Arc::new(world.clone()), ["wss://a"]).expect("a lobby");
    let mut seat: Seat<Value> = lobby.resume("secret");
    world.wait(Duration::from_secs(11), || drop(seat.update()));
    assert!(seat.error().is_some_and(|error| error.to_string().contains("from wss to ws")), "{:?}", seat.error());
    assert!(world.state().sockets.iter().all(|socket| socket.url == "wss://a/"));
}

#[test]
fn whole_numbers_are_smoothed_too() {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    struct Tile {
        x: i32,
    }
    let world = World::default();
    let mut seat: Seat<Tile> = world.join();
    let mut shown = seat.interpolate(|seat| seat.state().cloned());
    for (tick, x, then) in [(1, 0, 100), (2, 9, 25)] {
        show(&world, &tape(&Tile { x }).to_compact(false));
        world.receive(&json!([[3, "$tick", [tick, 10]]]), None);
        world.wait(Duration::from_millis(then), || drop(seat.update()));
    }
    assert_eq!(shown.value(), Some(Tile { x: 2 }));
}

#[test]
fn room_without_steps_is_followed_and_named_once() {
    let world = World::default();
    let mut seat: Seat<u8> = world.join();
    let (mut shown, mut reports) = (seat.interpolate(|seat| seat.state().copied()), Vec::new());
    show(&world, &tape(&7).to_compact(false));
    world.wait(Duration::from_secs(10), || reports.extend(errors(seat.update())));
    assert!(matches!(&reports[..], [text] if text.contains("STEPS")), "{reports:?}");
    assert_eq!(shown.value(), Some(7));
}

#[test]
fn step_is_a_short_packet() {
    let world = World::default();
    let mut seat: Seat<Value> = world.join();
    let mut me = seat.predict(|_| Some(0), |_, _: &[u8; 2]| {});
    world.receive(&json!([[3, "$limits", { "messageBytes": 1000, "steps": true }], [3, "$tick", [1, 10]]]), None);
    seat.update();
    me.value(|_| [1, 0]);
    assert_eq!(sent(&world), [json!(["$step", [1, [1, 0]]])]);
}

#[test]
fn variant_named_type_is_not_taken_for_a_tag() {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    enum Typing {
        Type(&'static str),
    }
    #[derive(Serialize)]
    #[serde(tag = "type", content = "data")]
    enum Tagged {
        Pass,
        Say(&'static str),
    }
    let world = World::default();
    let seat: Seat<Value> = world.join();
    seat.send(&Typing::Type("resign")).expect("sent");
    seat.send(&Tagged::Pass).and(seat.send(&Tagged::Say("hi"))).expect("sent");
    seat.send(&json!({ "type": "wave" })).expect("sent");
    let expected = [json!(["type", "resign"]), json!(["Pass", null]), json!(["Say", "hi"]), json!(["wave", null])];
    assert_eq!(sent(&world), expected);
}

#[test]
fn large_integer_is_read_inside_a_tagged_enum() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Thing {
        Chest { seed: u64, offset: i64, mass: f64 },
    }
    let world = World::default();
    let mut seat: Seat<Thing> = world.join();
    for (seed, offset, mass) in [(1 << 52, -(1 << 53), 1e18), (u64::MAX, i64::MIN, 1e30), (0, i64::MAX / 2 + 1, -1e30)]
    {
        let chest = Thing::Chest { seed, offset, mass };
        show(&world, &tape(&chest).to_compact(false));
        seat.update();
        assert_eq!(seat.state(), Some(&chest));
    }
}

#[test]
fn correction_of_whole_numbers_fades_completely() {
    let world = World::default();
    let mut seat: Seat<BTreeMap<String, i32>> = world.join();
    let (mut me, mut drawn) = (seat.predict(|seat| seat.state().cloned(), |_, _: &u8| {}), Vec::new());
    for tick in 1..20 {
        show(&world, &tape(&json!({ "x": if tick < 3 { 0 } else { 5 } })).to_compact(false));
        world.receive(&json!([[3, "$tick", [tick, 30, tick - 1]]]), None);
        seat.update();
        drawn.extend(me.value(|_| 0).map(|me| me["x"]));
        world.wait(Duration::from_millis(34), || {});
    }
    assert!(drawn.is_sorted() && drawn.contains(&3) && drawn.ends_with(&[5]), "{drawn:?}");
}

#[test]
fn impossible_round_trip_does_not_panic() {
    let world = World::default();
    let mut seat: Seat<Value> = world.join();
    let mut me = seat.predict(|_| Some(0), |_, _: &u8| {});
    for tick in [json!([1, 10]), json!([2, 10, 1, 0, -1e300])] {
        world.receive(&json!([[3, "$tick", tick]]), None);
        seat.update();
        me.value(|_| 0);
    }
    assert_eq!(seat.round_trip(), None);
}
