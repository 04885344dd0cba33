//! Private rooms, spectators, and group reservations by the game's backend.
//!
//! ```text
//! $ ROOMRAFT_BACKEND_KEY=choose-a-long-one cargo run --example friends
//! ready server=… gateway=127.0.0.1:3000 ops=127.0.0.1:9400
//! ```
//!
//! Ada creates the room and shares its id, which lets Ben join and others spectate. A join by room type never finds a
//! private room.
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
//! A matchmaker reserves seats for a whole group, all or nothing. Each player then calls `ReconnectRoom` with their own
//! session token.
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

/// Counts each player's hits.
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
