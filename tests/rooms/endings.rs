//! In the test kit too, a player who is away gets the last state, its messages and the reason.

use std::time::Duration;

use roomraft::{
    game::{TestCluster, TestRoom},
    prelude::*,
};

#[derive(Deserialize)]
enum Input {
    Win,
    Kick(PlayerId),
    WinOnRestore,
    KickOnReturn,
}

#[derive(Default, Serialize, Deserialize)]
struct Duel {
    is_over: bool,
    wins_on_restore: bool,
    kicks_on_return: bool,
    leaves: u32,
}

impl Duel {
    fn finish(&mut self, ctx: &RoomContext) {
        self.is_over = true;
        ctx.broadcast("reward", &10, None);
    }
}

impl Room for Duel {
    type Input = Input;
    const RELIABLE_MESSAGES: &[&str] = &["reward"];

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<(), RoomError> {
        match input {
            Input::Win => {
                self.finish(ctx);
                ctx.dispose("over");
            }
            Input::Kick(id) => {
                self.finish(ctx);
                ctx.kick(&id, "over");
            }
            Input::KickOnReturn => self.kicks_on_return = true,
            Input::WinOnRestore => {
                self.wins_on_restore = true;
                ctx.save();
            }
        }
        Ok(())
    }

    fn on_reconnect(&mut self, ctx: &mut RoomContext, player: &Player) {
        if self.kicks_on_return {
            self.finish(ctx);
            ctx.kick(player.id(), "over");
        }
    }

    fn on_leave(&mut self, _: &mut RoomContext, _: &Player, _: &str) {
        self.leaves += 1;
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        if self.wins_on_restore {
            self.finish(ctx);
            ctx.dispose("over");
        }
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        json!({ "isOver": self.is_over, "leaves": self.leaves })
    }

    fn view_for(&self, id: &PlayerId) -> impl Serialize {
        json!({ "loser": self.is_over.then_some(id) })
    }
}

#[test]
fn test_room_gives_each_player_its_ending() {
    for (kicks, is_away) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut room = TestRoom::<Duel>::new().strict();
        let (ada, bob) = (room.join("ada"), room.join("bob"));
        if is_away {
            room.disconnect(&bob);
        }
        room.say(&ada, if kicks { Input::Kick(bob.clone()) } else { Input::Win });
        if is_away {
            assert_eq!(room.sees(&bob)["isOver"], false);
            if kicks {
                room.restart();
            }
            room.reconnect(&bob);
        }
        assert_eq!(room.sees(&bob), &json!({ "isOver": true, "leaves": 0 }));
        assert_eq!(room.sees_alone(&bob)["loser"], "bob");
        let left = json!({ "roomId": "test-1", "reason": "over", "canReconnect": false });
        assert_eq!(room.heard(&bob), [("reward".to_owned(), json!(10)), ("$left".to_owned(), left)]);
    }
}

#[test]
fn player_who_is_kicked_as_it_returns_gets_the_state() {
    let mut room = TestRoom::<Duel>::new().strict();
    let ada = room.join("ada");
    room.say(&ada, Input::KickOnReturn);
    room.disconnect(&ada);
    room.reconnect(&ada);
    assert_eq!(room.sees(&ada)["isOver"], true);
}

#[tokio::test(start_paused = true)]
async fn test_player_gets_the_end_of_a_room_that_it_has_not_returned_to() {
    let mut cluster = TestCluster::start::<Duel>("duel", 2).await;
    let mut ada = cluster.join("ada").await;
    ada.say("winOnRestore", ()).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    cluster.kill(ada.server()).await;
    assert_eq!(ada.hears("reward").await, 10);
    assert_eq!(ada.hears("$left").await["reason"], "over");
    ada.sees(|state| state["isOver"] == true).await;
}
