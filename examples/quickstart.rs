//! A first room: a number that everybody in the room can add to.
//!
//! ```text
//! $ cargo run --example quickstart
//! ready server=… gateway=127.0.0.1:3000 ops=127.0.0.1:9400
//! ```
//!
//! Any WebSocket client can play. Each line is one message; `>` is sent, `<` is received:
//!
//! ```text
//! > [0,1,"JoinRoom",{"roomType":"counter"}]
//! < [1,1,{"playerId":"p-…","roomId":"counter-…","sessionToken":"…","state":true}]
//! < [3,"RoomMessage",{"type":"$state","data":{"count":0},"whole":true}]
//! > [3,"RoomMessage",{"type":"add","data":2}]
//! < [3,"RoomMessage",{"type":"$state","data":{"count":2},"patch":true}]
//! > [3,"RoomMessage",{"type":"add","data":"two"}]
//! < [3,"RoomMessage",{"type":"$error","data":{"message":"…"}}]
//! ```

use roomraft::prelude::*;

/// Messages that players can send.
#[derive(Deserialize)]
enum Input {
    Add(i64),
}

/// The room's state, which is saved and sent to the players.
#[derive(Default, Serialize, Deserialize)]
struct Counter {
    count: i64,
}

impl Room for Counter {
    type Input = Input;

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, Input::Add(number): Input) -> Result<(), RoomError> {
        self.count = self.count.checked_add(number).ok_or("the count is full")?;
        Ok(())
    }
}

fn main() -> Result<(), GameError> {
    Game::from_args().room::<Counter>("counter").run()
}
