//! Progress as increments. They add up in any order, so a second tab or a late write loses nothing.

use roomraft::prelude::*;

use crate::database::Database;

#[derive(Deserialize)]
pub(crate) enum Input {
    Dig,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Mine {
    depth: u64,
}

impl Room for Mine {
    type Input = Input;

    fn on_request(&mut self, ctx: &mut RoomContext, player: &Player, Input::Dig: Input) -> Result<Value, RoomError> {
        self.depth += 1;
        // What was gained, never the new total. Each write saves the room, so a faster game sends a sum now and then.
        ctx.send_to_service("earnings", "earned", &json!({ "player": player.id(), "gold": 1 }));
        Ok(Value::Null)
    }
}

#[derive(Deserialize)]
enum Write {
    Earned { player: String, gold: u32 },
}

pub(crate) async fn store_earning(database: &Database, request: ServiceRequest) -> Result<(), ServiceError> {
    let Write::Earned { player, gold } = request.read()?;
    // A repeated call has the same id, and so adds no row.
    let insert = "INSERT INTO earnings VALUES (?1, ?2, ?3) ON CONFLICT DO NOTHING";
    database.run(move |db| db.execute(insert, (request.id(), player, gold))).await?;
    Ok(())
}
