//! [Steps](crate::guide::action) in a [`TestRoom`].

use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    game::{Room, TestRoom, stepping},
    model::PlayerId,
};

impl<R: Room> TestRoom<R> {
    /// Sends a player's next [step](crate::guide::action), which is applied when [time advances](Self::advance). `seen`
    /// is the tick that the player's screen showed. Within a tick, players act in the order of their ids; a server
    /// shuffles them.
    ///
    /// # Panics
    /// If the room has no `STEPS`, or the input cannot be written as JSON.
    pub fn step(&mut self, player: &PlayerId, input: &impl Serialize, seen: Option<f64>) {
        assert!(R::STEPS, "the room has no `STEPS`");
        let number = self.context().steps.as_ref().map_or(1, |steps| steps.next_number(player));
        let player = self.player(player);
        self.call(|_, ctx| stepping::receive(ctx, &player, json!([number, input, seen])));
    }

    /// Applies one input per tick, and returns a trace of the player's view before the first input and after each one.
    /// Write the trace to a file: `checkSteps` in JavaScript and `Prediction.Check` in C# use it to
    /// [check the client's step function](crate::guide::action#test-that-both-steps-agree).
    ///
    /// # Panics
    /// As [`step`](Self::step).
    pub fn trace(&mut self, player: &PlayerId, inputs: impl IntoIterator<Item = impl Serialize>) -> Value {
        let seen = |room: &mut Self, input: Value| {
            let state = room.sees(player).clone();
            json!({ "input": input, "playerId": player, "state": state, "own": room.sees_alone(player) })
        };
        let mut trace = vec![seen(self, Value::Null)];
        for input in inputs {
            self.step(player, &input, None);
            self.advance(Duration::from_secs(1) / R::CONFIG.tick_rate);
            trace.push(seen(self, json!(input)));
        }
        trace.into()
    }
}
