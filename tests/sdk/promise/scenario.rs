//! Reads the plays, gives their orders to an actor, and checks what Ada gets.
//!
//! Each play has a new room, in which Ben is already. His connection is only lost in a crash.

use std::mem;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use test_support::{line::Line, wait::until};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Play {
    rule: u8,
    name: String,
    #[serde(skip)]
    pub(super) has_login: bool,
    #[serde(default)]
    skip: Skip,
    steps: Vec<Step>,
}

/// The actors that cannot express a play or a step.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Skip {
    #[serde(rename = "in")]
    actors: Vec<String>,
    because: String,
}

impl Skip {
    fn holds_for(&self, actor: &str) -> bool {
        let holds = self.actors.iter().any(|name| name == actor);
        if holds {
            eprintln!("  skipped: {}", self.because);
        }
        holds
    }
}

#[derive(Deserialize)]
struct Step {
    #[serde(default)]
    skip: Skip,
    /// What an `ask` must return.
    #[serde(default)]
    answer: Value,
    /// Whether it is repeated until it does.
    #[serde(default)]
    repeats: bool,
    #[serde(flatten)]
    order: Order,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub(super) enum Order {
    /// Ada joins, by the room's id or by its type.
    Join {
        player_data: Value,
        #[serde(default)]
        by_type: bool,
    },
    /// Ada leaves, and does not wait.
    Leave,
    /// Ada turns to this device, with a line of its own. She begins at number 0.
    Device { number: usize },
    /// A message, which the client must accept.
    Send(Input),
    /// A request. The reply is its answer.
    Ask(Input),
    /// Sets Ada's line. In a kit, any outage is a disconnect.
    Line { line: Line },
    /// Waits for the snapshot that follows a join.
    Snapshot { players: usize },
    /// Ada's line breaks. The room's server is killed, and the room continues from its snapshot.
    Crash,
    /// Repeated until it holds. The reply is a [`View`].
    Expect(Expected),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Input {
    pub(super) who: Who,
    #[serde(rename = "type")]
    pub(super) name: String,
    #[serde(default)]
    pub(super) data: Value,
    /// The scripts' kit fails such a call.
    #[serde(default)]
    panics: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Who {
    Ada,
    Ben,
}

/// A program is not told what is expected.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Expected {
    /// All that Ada gets since the last expectation, with any `$missed`.
    #[serde(default, skip_serializing)]
    pub(super) heard: Vec<(String, Value)>,
    #[serde(skip_serializing)]
    state: Option<Value>,
    /// Why her seat ends. Without it, she must keep the seat.
    #[serde(skip_serializing)]
    pub(super) reason: Option<String>,
}

/// What Ada has. The lists have only what is new since the last view.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct View {
    pub(super) heard: Vec<(String, Value)>,
    /// The types of the sends that were reported as uncertain or unsent.
    pub(super) given_back: Vec<String>,
    pub(super) state: Value,
    pub(super) reason: Option<String>,
}

impl View {
    pub(super) fn hear(&mut self, name: String, data: Value) {
        if name == "$left" && data["canReconnect"] != true {
            self.reason = data["reason"].as_str().map(str::to_owned);
        }
        self.heard.push((name, data));
    }

    /// Returns it as a reply, and empties its lists.
    pub(super) fn take(&mut self) -> Value {
        let reply = json!(self);
        self.heard.clear();
        self.given_back.clear();
        reply
    }
}

/// A client or a kit.
pub(super) trait Actor {
    /// Returns null unless the order has a reply.
    async fn obey(&mut self, order: &Order) -> Value;
}

/// The plays that this actor can express.
pub(super) fn plays(actor: &str) -> impl Iterator<Item = Play> {
    let read = |json| serde_json::from_str::<Vec<Play>>(json).expect("plays").into_iter();
    let of_seats = read(include_str!("seats.json")).map(|play| Play { has_login: true, ..play });
    read(include_str!("scenario.json")).chain(of_seats).filter(move |play| {
        eprintln!("rule {}: {}", play.rule, play.name);
        !play.skip.holds_for(actor)
    })
}

impl Play {
    pub(super) async fn run(&self, name: &str, mut actor: impl Actor) {
        for (number, step) in (1..).zip(&self.steps).filter(|(_, step)| !step.skip.holds_for(name)) {
            let place = format!("step {number} of \"{}\"", self.name);
            if let Order::Expect(expected) = &step.order {
                expect(&mut actor, expected.clone(), &place).await;
            } else if step.repeats {
                until(&place, async || {
                    let answer = actor.obey(&step.order).await;
                    if answer == step.answer { Ok(()) } else { Err(answer) }
                })
                .await;
            } else {
                assert_eq!(actor.obey(&step.order).await, step.answer, "{place}");
            }
        }
    }
}

async fn expect(actor: &mut impl Actor, mut rest: Expected, place: &str) {
    until(place, async || {
        let mut view: View = serde_json::from_value(actor.obey(&Order::Expect(rest.clone())).await).expect("a view");
        let mut heard = mem::take(&mut view.heard);
        // Clients differ in whether they also deliver these as messages.
        heard.retain(|(name, _)| !["$state", "$own", "$left"].contains(&name.as_str()));
        assert!(rest.heard.starts_with(&heard), "{place}: got {}, not {}", json!(heard), json!(rest.heard));
        rest.heard.drain(..heard.len());
        assert!(view.given_back.is_empty(), "{place}: {view:?}");
        let has_all = rest.heard.is_empty() && rest.state.as_ref().is_none_or(|state| *state == view.state);
        let holds = has_all && view.reason == rest.reason;
        assert!(holds || view.reason.is_none(), "{place}: the seat has ended with {view:?}, not {rest:?}");
        if holds { Ok(()) } else { Err(format!("{view:?}, not {rest:?}")) }
    })
    .await;
}
