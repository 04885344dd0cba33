//! Replays the example exchanges in the protocol guide against real servers.

use roomraft::{game::Step, internals::Tape, matchmaking::Queue, prelude::*};

use super::{
    cluster::{RELAY, address, alone, pair},
    requests::{announced, with_shops},
};

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../examples/exchanges.rs"]
mod page;

#[derive(Deserialize)]
enum Move {
    Draw,
    Cheat,
}

#[derive(Default, Serialize, Deserialize)]
struct Duel {
    hand: Vec<usize>,
}

impl Duel {
    fn deck(&self) -> usize {
        9 - self.hand.len()
    }
}

impl Room for Duel {
    type Input = Move;

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, input: Move) -> Result<(), RoomError> {
        match input {
            Move::Draw => self.hand.push(self.deck()),
            Move::Cheat => ctx.kick(player.id(), "no cheating"),
        }
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        json!({ "deck": self.deck(), "target": self.hand.is_empty().then_some("bob") })
    }

    fn view_for(&self, _: &PlayerId) -> impl Serialize {
        json!({ "hand": self.hand })
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Race {
    x: u32,
}

impl Room for Race {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(20);
    const STEPS: bool = true;

    fn on_step(&mut self, _: &mut RoomContext, _: &Player, step: Step) -> Result<(), RoomError> {
        self.x += step.read::<u32>()?;
        Ok(())
    }
}

#[derive(Deserialize)]
enum Line {
    Say(String),
}

#[derive(Default, Serialize, Deserialize)]
struct Chat {}

impl Room for Chat {
    type Input = Line;

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, Line::Say(text): Line) -> Result<(), RoomError> {
        ctx.broadcast("said", &text, None);
        Ok(())
    }
}

#[tokio::test]
async fn documented_exchanges_match_the_server() {
    let (a, b) = pair().await;
    for server in [&a, &b] {
        server.queue(RELAY, Queue::new(RELAY)).expect("a valid queue");
    }
    let lines = page::play(&[address(&a), address(&b)], "text").await.unwrap_or_else(|problem| panic!("{problem}"));
    assert!(lines > 50, "{lines}");
}

#[tokio::test]
async fn documented_exchanges_match_the_rooms_of_a_game() {
    let server = alone().await;
    with_shops(&server).await;
    server.room::<Duel>("duel").expect("a valid type");
    server.room::<Race>("race").expect("a valid type");
    server.room::<Chat>("chat").expect("a valid type");
    for room_type in ["duel", "race", "chat"] {
        announced(&server, room_type).await;
    }
    let lines = page::play(&[address(&server)], "json").await.unwrap_or_else(|problem| panic!("{problem}"));
    assert!(lines > 30, "{lines}");
}

#[test]
fn documented_bytes_match_the_compact_format() {
    /// A struct, because only the names of fields go into the table of names.
    #[derive(Serialize, Deserialize)]
    struct Field {
        units: Vec<Unit>,
        round: u8,
    }
    #[derive(Serialize, Deserialize)]
    struct Unit {
        x: f32,
    }
    let tables = include_str!("../../src/protocol/README.md").split("| Bytes | ").skip(1);
    let samples = tables.map(|table| {
        let mut quoted = table.lines().take_while(|row| !row.is_empty()).filter_map(|row| row.split('`').nth(1));
        let (state, mut tape) = (quoted.next().expect("a state"), Tape::default());
        tape.write(&serde_json::from_str::<Field>(state).expect("a field")).expect("it is JSON");
        let bytes = quoted.flat_map(str::split_whitespace).map(|byte| u8::from_str_radix(byte, 16).expect("a byte"));
        (tape, bytes.collect::<Vec<_>>())
    });
    let [(before, whole), (after, patch), (last, codes)] = &samples.collect::<Vec<_>>()[..] else {
        panic!("not three samples")
    };
    assert_eq!(&before.to_compact(false), whole);
    assert_eq!(after.compact_changes(before, false).as_ref(), Some(patch));
    let mut motion = roomraft::internals::Motion::default();
    for (old, new, bytes) in [(before, after, patch), (after, last, codes)] {
        assert_eq!(new.compact_changes_with_motion(old, false, &mut motion, false), Some((bytes.clone(), None)));
    }
}
