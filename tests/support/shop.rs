//! A game for request tests: shops report their purchases to a single `bank` room.

use std::collections::BTreeMap;

use roomraft::{prelude::*, room::Reply};

#[derive(Deserialize)]
pub enum Order {
    /// Saves a purchase and returns the number of purchases.
    Buy {
        id: String,
    },
    /// Saves a purchase, reports it to the bank and returns the bank's answer.
    Pay {
        id: String,
    },
    /// Returns the bank's bookings.
    Accounts,
    Refuse,
    Never,
    Panic,
    /// Reports to the bank and immediately disposes of the shop.
    Close,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Shop {
    pub bought: Vec<String>,
    /// Pending replies to players, keyed by purchase id. Each is sent once the bank has answered.
    pub paying: BTreeMap<String, Reply>,
}

impl Shop {
    fn paid(&mut self, ctx: &RoomContext, id: &str, answer: Result<Value, RequestError>) {
        if let Some(reply) = self.paying.remove(id) {
            ctx.answer(reply, answer.map_err(RoomError::from));
        }
    }
}

impl Room for Shop {
    type Input = Order;

    fn on_request(&mut self, ctx: &mut RoomContext, _: &Player, order: Order) -> Result<Value, RoomError> {
        match order {
            Order::Buy { id } => {
                self.bought.push(id);
                ctx.save();
            }
            Order::Pay { id } => {
                self.bought.push(id.clone());
                self.paying.insert(id.clone(), ctx.answer_later());
                ctx.request("bank", "book", &id.clone(), move |shop: &mut Self, ctx, answer| {
                    shop.paid(ctx, &id, answer);
                });
                ctx.save();
            }
            Order::Accounts => {
                let reply = ctx.answer_later();
                ctx.request("bank", "accounts", &(), |_: &mut Self, ctx, accounts| {
                    ctx.answer(reply, accounts.map_err(RoomError::from));
                });
            }
            Order::Refuse => return Err("not for sale".into()),
            Order::Never => drop(ctx.answer_later()),
            Order::Panic => panic!("the shelf has collapsed"),
            Order::Close => {
                ctx.request("bank", "book", "closed", |_: &mut Self, _, _: Result<Value, _>| {});
                ctx.dispose("closed");
            }
        }
        Ok(json!(self.bought.len()))
    }

    fn on_restored_answer(&mut self, ctx: &mut RoomContext, request: RoomRequest, answer: Result<Value, RequestError>) {
        self.paid(ctx, request.data().as_str().unwrap_or_default(), answer);
    }

    fn view(&self) -> impl Serialize {
        json!({ "bought": self.bought })
    }
}

#[derive(Deserialize)]
enum BankRequest {
    /// Saves a booking and returns the number of bookings.
    Book(String),
    Accounts,
    /// Returns a string of this length.
    Statement(usize),
}

#[derive(Default, Serialize, Deserialize)]
pub struct Bank {
    pub booked: Vec<String>,
}

impl Room for Bank {
    type Input = ();

    fn on_remote_request(&mut self, ctx: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        Ok(match request.read()? {
            BankRequest::Book(id) => {
                self.booked.push(id);
                ctx.save();
                json!(self.booked.len())
            }
            BankRequest::Accounts => json!(self.booked),
            BankRequest::Statement(bytes) => json!("x".repeat(bytes)),
        })
    }
}

/// Runs the game as a node, with the settings in the environment.
pub fn serve() {
    Game::from_env().expect("settings").room::<Shop>("shop").single::<Bank>("bank").run().expect("it serves");
}
