//! Friends play in a room that nobody else finds, others watch them, and the game's own backend seats a group.
//!
//! ```text
//! $ ROOMRAFT_BACKEND_KEY=choose-a-long-one cargo run --example friends
//! ready server=… gateway=127.0.0.1:3000 ops=127.0.0.1:9400
//! ```
//!
//! Ada makes the room and tells Ben its id, by which he joins and others watch. To players who only name the type it does
//! not exist.
//!
//! ```text
//! ada> [0,1,"JoinRoom",{"roomType":"duel","private":true}]
//! ada< [1,1,{"playerId":"p-1","roomId":"duel-…","sessionToken":"…","state":true}]
//! ada< [3,"RoomMessage",{"type":"$state","data":{"hits":{}},"whole":true}]
//! ben> [0,1,"JoinRoom",{"roomId":"duel-…"}]
//! cho> [0,1,"JoinRoom",{"roomId":"duel-…","watch":true}]
//! ada> [3,"RoomMessage",{"type":"hit"}]
//! cho< [3,"RoomMessage",{"type":"$state","data":{"hits":{"p-1":1}}}]
//! ```
//!
//! A matchmaker takes seats for a whole group, or none. Each player comes in with its own session token, by `ReconnectRoom`.
//!
//! ```text
//! $ curl 127.0.0.1:9400/roomraft/reserve -H 'authorization: Bearer choose-a-long-one' \
//!     -H 'content-type: application/json' -d '{"roomType":"duel","players":["ada","ben"],"private":true}'
//! {"roomId":"duel-…","players":{"ada":"…","ben":"…"}}
//! ```

use std::collections::BTreeMap;

use roomraft::prelude::*;

#[derive(Deserialize)]
enum Input {
    Hit,
}

/// Who hits more often?
#[derive(Default, Serialize, Deserialize)]
struct Duel {
    hits: BTreeMap<PlayerId, u32>,
}

impl Room for Duel {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(2).spectators(100);

    fn on_input(&mut self, _: &mut RoomContext, player: &Player, Input::Hit: Input) -> Result<(), RoomError> {
        *self.hits.entry(player.id().clone()).or_default() += 1;
        Ok(())
    }
}

fn main() -> Result<(), GameError> {
    Game::from_args().room::<Duel>("duel").run()
}
