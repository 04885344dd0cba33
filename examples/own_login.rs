//! Custom authentication and a custom HTTP route.
//!
//! ```text
//! $ cargo run --example own_login
//! ready server=… gateway=127.0.0.1:3000 ops=127.0.0.1:9400
//! $ curl 127.0.0.1:3000/rooms
//! 0 rooms are open
//! ```
//!
//! ```text
//! > [0,1,"JoinRoom",{"roomType":"hall"}]
//! < [2,1,"UNAUTHORIZED","this server needs a login: call Authenticate first"]
//! > [0,2,"Authenticate",{"token":"ada's secret"}]
//! < [1,2,{"success":true,"user":{"name":"Ada"}}]
//! > [0,3,"JoinRoom",{"roomType":"hall"}]
//! < [1,3,{"playerId":"ada","roomId":"hall-…","sessionToken":"…","state":true}]
//! < [3,"RoomMessage",{"type":"$state","data":{"guests":["ada"]},"whole":true}]
//! ```

use std::collections::BTreeSet;

use roomraft::{
    async_trait,
    axum::{Router, extract::State, http::StatusCode, routing::get},
    gateway::{AuthError, Authenticator, User},
    model::RoomQuery,
    prelude::*,
};

/// An authenticator with two fixed accounts. A real game would query its account service or verify a signed token.
#[derive(Debug)]
struct Accounts;

#[async_trait]
impl Authenticator for Accounts {
    async fn authenticate(&self, token: &str) -> Result<User, AuthError> {
        let (id, name) = match token {
            "ada's secret" => ("ada", "Ada"),
            "ben's secret" => ("ben", "Ben"),
            _ => return Err(AuthError("no such account".to_owned())),
        };
        let player_id = PlayerId::new(id).map_err(|error| AuthError(error.to_string()))?;
        Ok(User { player_id, profile: json!({ "name": name }) })
    }
}

/// A room whose state is the list of its players.
#[derive(Default, Serialize, Deserialize)]
struct Hall {
    guests: BTreeSet<PlayerId>,
}

impl Room for Hall {
    type Input = ();

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.guests.insert(player.id().clone());
        Ok(())
    }

    fn on_leave(&mut self, _: &mut RoomContext, player: &Player, _: &str) {
        self.guests.remove(player.id());
    }
}

/// A custom route that queries the whole cluster.
async fn rooms(State(manager): State<DistributedRoomManager>) -> Result<String, StatusCode> {
    let rooms = manager.query_distributed_rooms(&RoomQuery::default()).await;
    let rooms = rooms.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    Ok(format!("{} rooms are open\n", rooms.len()))
}

fn main() -> Result<(), GameError> {
    Game::from_args()
        .room::<Hall>("hall")
        .server(|server| server.authentication(Accounts))
        .routes(|manager| Router::new().route("/rooms", get(rooms)).with_state(manager.clone()))
        .run()
}
