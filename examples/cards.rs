//! A turn-based game with hidden hands. Each player plays a card within 30 s, and the highest card wins the trick.
//!
//! ```text
//! $ cargo run --example cards
//! ready server=… gateway=127.0.0.1:3000 ops=127.0.0.1:9400
//! ```
//!
//! The messages of one of two players:
//!
//! ```text
//! > [0,1,"JoinRoom",{"roomType":"cards"}]
//! < [1,1,{"playerId":"p-1","roomId":"cards-…","sessionToken":"…","state":true}]
//! < [3,"$timers",{}]
//! < [3,"RoomMessage",{"type":"$state","data":{"table":[],"tricks":{"p-1":0}},"whole":true}]
//! < [3,"RoomMessage",{"type":"$own","data":[2,7,9],"whole":true}]
//! > [3,"RoomMessage",{"type":"play","data":9}]
//! < [3,"RoomMessage",{"type":"$error","data":{"message":"wait for another player"}}]
//! ```

use std::{collections::BTreeMap, time::Duration};

use rand::seq::SliceRandom;
use roomraft::prelude::*;

/// Time limit of a trick, counted from its first card.
const TURN: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
enum Input {
    Play(u8),
}

/// The room's state. All fields are saved; `view` and `view_for` select the parts that players see.
#[derive(Default, Serialize, Deserialize)]
struct Cards {
    deck: Vec<u8>,
    hands: BTreeMap<PlayerId, Vec<u8>>,
    table: Vec<(PlayerId, u8)>,
    tricks: BTreeMap<PlayerId, u32>,
}

impl Room for Cards {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(4);
    const SHOWN_TIMERS: &[&str] = &["turn"];

    fn on_create(&mut self, _: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.deck = (1..=52).collect();
        self.deck.shuffle(&mut rand::rng());
        Ok(())
    }

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        let mut hand = self.deck.split_off(self.deck.len().saturating_sub(3));
        hand.sort_unstable();
        self.hands.insert(player.id().clone(), hand);
        self.tricks.insert(player.id().clone(), 0);
        Ok(())
    }

    fn on_leave(&mut self, _: &mut RoomContext, player: &Player, _: &str) {
        self.hands.remove(player.id());
        self.tricks.remove(player.id());
        self.table.retain(|(owner, _)| owner != player.id());
    }

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, Input::Play(card): Input) -> Result<(), RoomError> {
        if self.hands.len() < 2 {
            return Err("wait for another player".into());
        }
        if self.table.iter().any(|(owner, _)| owner == player.id()) {
            return Err("it is not your turn".into());
        }
        let hand = self.hands.entry(player.id().clone()).or_default();
        let place = hand.iter().position(|own| *own == card).ok_or("you do not have this card")?;
        hand.remove(place);
        self.table.push((player.id().clone(), card));
        if self.table.len() == self.hands.len() {
            self.end_trick(ctx);
        } else if self.table.len() == 1 {
            ctx.set_timer("turn", TURN, &());
        }
        Ok(())
    }

    /// Ends the trick when its time limit expires, even if some players have not played a card.
    fn on_timer(&mut self, ctx: &mut RoomContext, _: &str, _: Value) {
        self.end_trick(ctx);
    }

    fn view(&self) -> impl Serialize {
        json!({ "table": self.table, "tricks": self.tricks })
    }

    fn view_for(&self, player: &PlayerId) -> impl Serialize {
        self.hands.get(player)
    }
}

impl Cards {
    fn end_trick(&mut self, ctx: &mut RoomContext) {
        ctx.cancel_timer("turn");
        let Some((winner, _)) = self.table.drain(..).max_by_key(|(_, card)| *card) else { return };
        *self.tricks.entry(winner.clone()).or_default() += 1;
        ctx.broadcast("trick", &winner, None);
        // Save the trick before the broadcast goes out, so that a crash cannot undo an announced win.
        ctx.save();
    }
}

fn main() -> Result<(), GameError> {
    Game::from_args().room::<Cards>("cards").run()
}

#[cfg(test)]
mod tests {
    use roomraft::game::TestRoom;

    use super::*;

    #[test]
    fn highest_card_wins_and_hands_stay_hidden() {
        let mut room = TestRoom::<Cards>::new().strict();
        let ada = room.join("ada");
        let ben = room.join("ben");
        room.hands = BTreeMap::from([(ada.clone(), vec![3, 5]), (ben.clone(), vec![4, 6])]);
        room.say(&ada, Input::Play(5));
        assert_eq!(room.sees_alone(&ada), &json!([3]));
        assert!(!room.sees(&ben).to_string().contains('3'));
        room.say(&ada, Input::Play(3));
        assert_eq!(room.heard(&ada)[0].1["message"], "it is not your turn");
        room.say(&ben, Input::Play(6));
        assert_eq!(room.tricks[&ben], 1);
        room.restart();
        assert_eq!(room.sees_alone(&ben), &json!([4]));
    }

    #[test]
    fn turn_timer_survives_a_room_restart() {
        let mut room = TestRoom::<Cards>::new().strict();
        let ada = room.join("ada");
        let _ben = room.join("ben");
        let card = room.hands[&ada][0];
        room.say(&ada, Input::Play(card));
        room.advance(TURN / 2);
        room.restart();
        assert_eq!((room.tricks[&ada], room.context().time_left("turn")), (0, Some(TURN / 2)));
        room.advance(TURN / 2);
        assert_eq!(room.tricks[&ada], 1);
    }
}
