//! Tests of `TestRoom` itself.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::*;
use crate::{protocol::message::LEFT, room::RoomConfig};

#[derive(Deserialize)]
enum Word {
    Out,
    End,
}

/// A room that records calls of `on_leave` and `on_dispose`.
#[derive(Default, Serialize, Deserialize)]
struct Club {
    said: Vec<String>,
}

impl Room for Club {
    type Input = Word;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(2);

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, word: Word) -> Result<(), RoomError> {
        match word {
            Word::Out => ctx.kick(player.id(), "rude"),
            Word::End => {
                self.said.push("last orders".to_owned());
                ctx.dispose("it is late");
            }
        }
        Ok(())
    }

    fn on_leave(&mut self, _: &mut RoomContext, player: &Player, reason: &str) {
        self.said.push(format!("{} left: {reason}", player.id()));
    }

    fn on_dispose(&mut self, _: &mut RoomContext) {
        self.said.push("over".to_owned());
    }
}

fn left(reason: &str) -> (String, Value) {
    (LEFT.to_owned(), json!({ "roomId": "test-1", "reason": reason, "canReconnect": false }))
}

#[test]
fn kicked_player_gets_reason_and_can_rejoin() {
    let mut club = TestRoom::<Club>::new();
    let ada = club.join("ada");
    assert_ne!(club.sees(&ada), &Value::Null);
    club.say(&ada, Word::Out);
    assert_eq!(club.heard(&ada), [left("rude")]);
    assert_eq!(club.sees(&ada)["said"], json!([]), "its last state is from before `on_leave`");
    assert_eq!(club.said, ["ada left: rude"]);
    let again = club.join("ada");
    assert_eq!(club.sees(&again)["said"], json!(["ada left: rude"]));
}

#[test]
fn all_players_leave_before_the_dispose_hook_runs() {
    let mut club = TestRoom::<Club>::new();
    let ada = club.join("ada");
    let bob = club.join("bob");
    club.say(&ada, Word::End);
    assert_eq!(club.said, ["last orders", "ada left: it is late", "bob left: it is late", "over"]);
    assert_eq!(club.sees(&bob)["said"], json!(["last orders"]), "the final state");
    assert_eq!(club.heard(&bob), [left("it is late")]);
    assert_eq!(club.ended(), Some("it is late"));
}

#[test]
fn restarted_room_stays_locked_and_keeps_its_clock() {
    let mut club = TestRoom::<Club>::new();
    club.advance(Duration::from_secs(5));
    club.stage.context.lock();
    let before = club.context().clock().wall_ms();
    club.restart();
    assert!(club.context().is_locked());
    assert_eq!(club.context().clock().wall_ms(), before);
}

#[test]
fn restart_preserves_player_teams() {
    let mut club = TestRoom::<Club>::new();
    club.try_join_team("ada", Value::Null, 3).unwrap();
    club.join("bob");
    club.restart();
    assert_eq!(club.context().players().iter().map(Player::team).collect::<Vec<_>>(), [Some(3), None]);
}
