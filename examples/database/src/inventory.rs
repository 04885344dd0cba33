//! A profile that must be current, and a purchase.
//!
//! The profile is the named room `inventory:PLAYER`. It exists once in the cluster, so all tabs and rooms see the same.
//!
//! A purchase is an order in that room's state. The database decides once for each order id, and repeats that decision.
//! The room may therefore ask until it hears it, and delivers only while the order is open.

use std::{collections::BTreeMap, time::Duration};

use roomraft::{model::Login, prelude::*};

use crate::database::Database;

const PRICE: u32 = 3;
const OPEN_ORDERS_MAX: usize = 8;

#[derive(Deserialize)]
pub(crate) enum Input {
    Buy(Item),
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Item {
    Hat,
    Cape,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Inventory {
    items: Vec<Item>,
    open_orders: BTreeMap<String, Item>,
    order_count: u64,
}

impl Inventory {
    fn ask_to_pay(ctx: &RoomContext, order: String) {
        let payment = json!({ "order": order, "player": ctx.key(), "price": PRICE });
        ctx.request("shop", "pay", &payment, move |room: &mut Self, ctx, is_paid| {
            room.settle(ctx, &order, is_paid.ok());
        });
    }

    /// Without a decision the order stays open, since it may still be paid.
    fn settle(&mut self, ctx: &RoomContext, order: &str, is_paid: Option<bool>) {
        if let Some(is_paid) = is_paid {
            self.items.extend(self.open_orders.remove(order).filter(|_| is_paid));
            ctx.save();
        }
    }
}

fn check_owner(key: &str, player: &PlayerId) -> Result<(), RoomError> {
    if key == player.as_str() { Ok(()) } else { Err("this is not your inventory".into()) }
}

impl Room for Inventory {
    type Input = Input;
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::from_secs(30));

    fn check_create(key: &str, player: &PlayerId, _: &Login) -> Result<(), RoomError> {
        check_owner(key, player)
    }

    async fn admit(applicant: Applicant) -> Result<Value, AdmissionError> {
        check_owner(&applicant.room_key().unwrap_or_default(), applicant.id()).map_err(AdmissionError::refused)?;
        Ok(Value::Null)
    }

    fn on_join(&mut self, ctx: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        // An empty room stops waiting for answers.
        self.open_orders.keys().for_each(|order| Self::ask_to_pay(ctx, order.clone()));
        Ok(())
    }

    fn on_request(
        &mut self,
        ctx: &mut RoomContext,
        player: &Player,
        Input::Buy(item): Input,
    ) -> Result<Value, RoomError> {
        if self.open_orders.len() >= OPEN_ORDERS_MAX {
            return Err("wait for your other orders".into());
        }
        self.order_count += 1;
        // The time keeps the id new after a backup has set the count back.
        let order = format!("{}-{}-{}", player.id(), ctx.clock().wall_ms(), self.order_count);
        self.open_orders.insert(order.clone(), item);
        Self::ask_to_pay(ctx, order.clone());
        Ok(order.into())
    }

    fn on_restored_answer(&mut self, ctx: &mut RoomContext, request: RoomRequest, answer: Result<Value, RequestError>) {
        let order = request.data()["order"].as_str().unwrap_or_default();
        self.settle(ctx, order, answer.ok().and_then(|is_paid| is_paid.as_bool()));
    }
}

#[derive(Deserialize)]
enum Write {
    Pay { order: String, player: String, price: u32 },
}

/// A refusal is stored too, or a repeated call could pay for an order that the room has closed.
pub(crate) async fn pay(database: &Database, request: ServiceRequest) -> Result<bool, ServiceError> {
    let Write::Pay { order, player, price } = request.read()?;
    // SQLite runs one write at a time. On a database server, lock the player's row first.
    let decide = "INSERT INTO orders SELECT ?1, ?2, ?3, coalesce(sum(gold), 0) >= ?3 FROM bookings WHERE player = ?2
                  ON CONFLICT DO NOTHING";
    let decided = database.run(move |db| {
        db.execute(decide, (&order, player, price))?;
        db.query_row("SELECT is_paid FROM orders WHERE id = ?1", [order], |row| row.get(0))
    });
    Ok(decided.await?)
}
