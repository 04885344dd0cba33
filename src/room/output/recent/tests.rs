//! Generated sequences of messages, absences and restores, with a client that follows the protocol's page.

use std::collections::{BTreeMap, VecDeque};

use proptest::prelude::*;
use serde_json::{Value, json};

use super::{Kept, Log, Receivers, Recent, ReliableTypes};
use crate::{
    model::{PlayerId, SeatId},
    room::{Outgoing, output::packets::room_message},
};

const PLAYERS: usize = 3;

#[derive(Debug, Clone)]
enum Step {
    /// `player` is the only receiver, or the one that is left out.
    Post {
        player: Option<usize>,
        is_private: bool,
        bytes: usize,
    },
    /// The room does not notice.
    FallSilent(usize),
    Disconnect(usize),
    Return(usize),
    Restore {
        is_last: bool,
    },
}

fn step() -> impl Strategy<Value = Step> {
    let bytes = prop_oneof![4 => 0..900_usize, 1 => 1000..20_000_usize];
    let post = (prop::option::of(0..PLAYERS), any::<bool>(), bytes);
    prop_oneof![
        30 => post.prop_map(|(player, is_private, bytes)| Step::Post { player, is_private, bytes }),
        1 => (0..PLAYERS).prop_map(Step::FallSilent),
        1 => (0..PLAYERS).prop_map(Step::Disconnect),
        2 => (0..PLAYERS).prop_map(Step::Return),
        1 => any::<bool>().prop_map(|is_last| Step::Restore { is_last }),
    ]
}

#[derive(Default)]
struct Client {
    is_listening: bool,
    highest: BTreeMap<String, u64>,
    /// The numbers of the messages that it has yet to get.
    due: VecDeque<u64>,
}

impl Client {
    fn receive(&mut self, packet: &Outgoing) {
        let Outgoing::Text(text) = packet else { panic!("not a text") };
        let packet = &serde_json::from_str::<Value>(text).unwrap()[2];
        let all = [&packet["dropped"], packet].into_iter().chain(packet["messages"].as_array().into_iter().flatten());
        for message in all {
            let Some((run, n)) = message["run"].as_str().zip(message["n"].as_u64()) else { continue };
            let highest = self.highest.entry(run.to_owned()).or_default();
            if n <= std::mem::replace(highest, n.max(*highest)) {
                continue;
            }
            if message["type"] == "post" {
                assert_eq!(self.due.pop_front(), Some(n), "not the next message");
            } else {
                assert!(self.due.contains(&n), "`$missed` for a message that it does not lack");
                self.due.retain(|due| *due > n);
            }
        }
    }
}

fn id(player: usize) -> PlayerId {
    PlayerId::new(format!("p{player}")).unwrap()
}

fn start(kept: Kept) -> Recent {
    let recent = Recent::default();
    let players = (0..PLAYERS).map(|player| (id(player), SeatId(player as u128))).collect();
    recent.start(ReliableTypes::of(&[ReliableTypes::ALL]), Log::new(kept, players, true));
    recent
}

proptest! {
    #[test]
    fn client_gets_each_message_or_is_told_of_exactly_those_that_it_lacks(steps in prop::collection::vec(step(), 0..200)) {
        let mut recent = start(Kept::default());
        let mut clients: [Client; PLAYERS] = Default::default();
        let mut number = 0;
        let returns = (0..PLAYERS).map(Step::Return);
        for step in returns.clone().chain(steps).chain(returns) {
            match step {
                Step::Post { player, is_private, bytes } => {
                    let only = player.filter(|_| is_private);
                    let to = only.map_or(Receivers::AllBut(player.map(id)), |only| Receivers::Only(id(only)));
                    let packet = recent.lock().unwrap().add(room_message("post", &json!("x".repeat(bytes))), to, false);
                    number += 1;
                    for (index, client) in clients.iter_mut().enumerate() {
                        if (Some(index) == player) == only.is_some() {
                            client.due.push_back(number);
                            if client.is_listening {
                                client.receive(&packet);
                            }
                        }
                    }
                }
                Step::FallSilent(player) => clients[player].is_listening = false,
                Step::Disconnect(player) => {
                    clients[player].is_listening = false;
                    recent.lock().unwrap().disconnect(&id(player));
                }
                Step::Return(player) => {
                    let client = &mut clients[player];
                    client.receive(&recent.lock().unwrap().connect(&id(player), false, true).write());
                    client.is_listening = true;
                    prop_assert!(client.due.is_empty(), "{:?} are lost without `$missed`", client.due);
                }
                Step::Restore { is_last } => {
                    let saved = recent.saved(is_last).map(|saved| serde_json::from_value(json!(saved)).unwrap());
                    recent = start(saved.unwrap_or_default());
                    for client in &mut clients {
                        client.is_listening = false;
                    }
                }
            }
        }
    }
}

#[test]
fn frequent_messages_do_not_push_out_rare_ones() {
    let ada: PlayerId = "ada".parse().unwrap();
    let mut log = Log::new(Kept::default(), vec![(ada.clone(), SeatId::random())], false);
    for number in 0..3_000 {
        let message_type = if number % 1_000 == 5 { "chat" } else { ["shot", "hit"][number % 2] };
        let except = (number % 3 == 0).then(|| "ben".parse().unwrap());
        log.add(room_message(message_type, &json!(number)), Receivers::AllBut(except), false);
    }
    let Outgoing::Text(text) = log.packet(&ada).write() else { panic!("not a text") };
    let packet: Value = serde_json::from_str(&text).unwrap();
    let types = packet[2]["messages"].as_array().unwrap().iter().map(|message| message["type"].as_str().unwrap());
    let types: Vec<_> = types.collect();
    assert_eq!(types[..6], ["chat", "$missed", "chat", "$missed", "chat", "$missed"]);
    assert!(types.len() > 280 && !types[6..].contains(&"$missed"), "the latest 16 KiB follow");
}
