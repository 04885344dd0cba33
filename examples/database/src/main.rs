//! A game with a SQL database and a web backend. The backend makes a match with a prize, each player's gold is loaded
//! before the join, and the result is stored although servers die or the database is away.
//!
//! ```text
//! $ export ROOMRAFT_BACKEND_KEY=choose-a-long-one ROOMRAFT_WEBHOOK_SECRET=whsec_$(openssl rand -base64 32)
//! $ cargo run -p database -- --webhook http://127.0.0.1:8000/webhook &
//! $ (cd examples/database && npm install && node backend.js) &
//! $ curl 127.0.0.1:8000/matches -d '{"id": "final", "players": ["ada", "bob"]}'
//! {"players":{"ada":"match-K7QX2M9D.…","bob":"match-K7QX2M9D.…"},"roomId":"match-K7QX2M9D"}
//! ```
//! Each player passes its token to `client.reconnect`, and the first to send `grab` wins. The backend then prints
//! `match.won`. Once the players have left, it prints `room.ended`, and the table `results` has a row. `DATABASE` names
//! the file, `game.sqlite` by default.
//!
//! `mine` and `inventory` have the recipes for progress, for a profile that must be current, and for a purchase.

mod database;
mod inventory;
mod mine;

use std::time::Duration;

use roomraft::prelude::*;

use self::{database::Database, inventory::Inventory, mine::Mine};

/// How long a finished match waits for its players to leave. One who is away would miss the winner otherwise.
const RESULT_TIME: Duration = Duration::from_mins(1);

#[derive(Deserialize)]
enum Input {
    Grab,
}

/// What the backend can ask of a match.
#[derive(Deserialize)]
enum Order {
    Raise(u32),
}

#[derive(Deserialize)]
enum Write {
    Finished { winner: Option<String>, prize: u32 },
}

#[derive(Default, Serialize, Deserialize)]
struct Match {
    prize: u32,
    winner: Option<PlayerId>,
}

impl Room for Match {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(2);
    // Otherwise a player could choose the prize.
    const CLIENTS_MAY_CREATE: bool = false;

    fn on_create(&mut self, _: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        self.prize = u32::deserialize(&options["prize"])?;
        Ok(())
    }

    async fn admit(applicant: Applicant) -> Result<Value, AdmissionError> {
        // Only to show it: writes may still be on their way.
        Ok(json!(applicant.shared::<Database>().gold_of(applicant.id().to_string()).await?))
    }

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        player.send("gold", &player.admission_as::<i64>()?);
        Ok(())
    }

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, Input::Grab: Input) -> Result<(), RoomError> {
        if self.winner.is_none() {
            self.winner = Some(player.id().clone());
            ctx.set_timer("end", RESULT_TIME, &());
            ctx.send_to_service("webhook", "match.won", self);
        }
        Ok(())
    }

    fn on_leave(&mut self, ctx: &mut RoomContext, _: &Player, _: &str) {
        if self.winner.is_some() && ctx.players().is_empty() {
            ctx.dispose("won");
        }
    }

    fn on_timer(&mut self, ctx: &mut RoomContext, _: &str, _: Value) {
        ctx.dispose("won");
    }

    fn on_remote_request(&mut self, _: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        let Order::Raise(amount) = request.read()?;
        self.prize = self.prize.saturating_add(amount);
        Ok(json!(self.prize))
    }

    fn on_dispose(&mut self, ctx: &mut RoomContext) {
        ctx.send_to_service("results", "finished", self);
    }
}

async fn store_result(database: &Database, request: ServiceRequest) -> Result<(), ServiceError> {
    let Write::Finished { winner, prize } = request.read()?;
    // A repeated call has the same id, and so adds no row.
    let insert = "INSERT INTO results VALUES (?1, ?2, ?3, ?4) ON CONFLICT DO NOTHING";
    database.run(move |db| db.execute(insert, (request.id(), request.sender().as_str(), winner, prize))).await?;
    Ok(())
}

fn main() -> Result<(), GameError> {
    let database = Database(std::env::var_os("DATABASE").unwrap_or_else(|| "game.sqlite".into()).into());
    let [results, earnings, shop] = [(); 3].map(|()| database.clone());
    Game::from_args()
        .room::<Match>("match")
        .room::<Mine>("mine")
        .named::<Inventory>("inventory")
        .share(database)
        .service("results", async move |request| store_result(&results, request).await)
        .service("earnings", async move |request| mine::store_earning(&earnings, request).await)
        .service("shop", async move |request| inventory::pay(&shop, request).await)
        .run()
}
