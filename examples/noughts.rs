//! Noughts and crosses, shared by link, with one day per move. Between moves the room sleeps and runs on no server.
//!
//! ```text
//! $ cargo run --example noughts -- dev
//! ready server=dev gateway=127.0.0.1:3000 ops=127.0.0.1:9400
//! ```
//! Open <http://127.0.0.1:3000/>, make a move, and open the page's link in a private window. `MOVE_SECONDS=60` shortens
//! the time limit. A late player loses even if both windows are closed and the server restarts.

use std::{collections::BTreeMap, time::Duration};

use roomraft::{
    axum::{Router, response::Html, routing::get},
    prelude::*,
};

const LINES: [[usize; 3]; 8] = [[0, 1, 2], [3, 4, 5], [6, 7, 8], [0, 3, 6], [1, 4, 7], [2, 5, 8], [0, 4, 8], [2, 4, 6]];
const MARKS: [char; 2] = ['X', 'O'];

#[derive(Deserialize)]
enum Input {
    Mark(usize),
}

#[derive(Default, Serialize, Deserialize)]
struct Noughts {
    board: [Option<char>; 9],
    /// Browser-held secrets that identify X and O. A game with logins would use player ids.
    secrets: Vec<String>,
    /// The secret of each player in the room.
    #[serde(default)]
    present: BTreeMap<PlayerId, String>,
    result: Option<String>,
}

impl Noughts {
    /// Returns whose turn it is: 0 for X, 1 for O.
    fn side(&self) -> usize {
        self.board.iter().flatten().count() % 2
    }
}

impl Room for Noughts {
    type Input = Input;
    const SHOWN_TIMERS: &[&str] = &["move"];
    const SAVING: SaveConfig =
        SaveConfig::new().sleep_after(Duration::from_secs(2)).expire_after(Duration::from_hours(30 * 24));

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.present.insert(player.id().clone(), player.data_as().unwrap_or_default());
        Ok(())
    }

    fn on_leave(&mut self, _: &mut RoomContext, player: &Player, _: &str) {
        self.present.remove(player.id());
    }

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, input: Input) -> Result<(), RoomError> {
        let Input::Mark(cell) = input;
        let side = self.side();
        let secret = player.data_as::<String>()?;
        if self.result.is_some() || self.board.get(cell) != Some(&None) {
            return Err("you cannot mark this cell".into());
        }
        // The first player to move for a side claims that side.
        if self.secrets.len() == side && !self.secrets.contains(&secret) {
            self.secrets.push(secret.clone());
        }
        if self.secrets.get(side) != Some(&secret) {
            return Err("it is not your move".into());
        }
        let mark = MARKS[side];
        self.board[cell] = Some(mark);
        ctx.cancel_timer("move");
        if LINES.iter().any(|line| line.iter().all(|cell| self.board[*cell] == Some(mark))) {
            self.result = Some(format!("{mark} wins"));
        } else if self.board.contains(&None) {
            ctx.set_timer("move", ctx.shared::<MoveTime>().0, &());
        } else {
            self.result = Some("a draw".to_owned());
        }
        ctx.save();
        Ok(())
    }

    fn on_timer(&mut self, ctx: &mut RoomContext, _: &str, _: Value) {
        self.result = Some(format!("{} was late, and loses", MARKS[self.side()]));
        ctx.save();
    }

    fn view(&self) -> impl Serialize {
        json!({ "board": self.board, "next": MARKS[self.side()], "result": self.result })
    }

    fn view_for(&self, player: &PlayerId) -> impl Serialize {
        let side = self.secrets.iter().position(|secret| self.present.get(player) == Some(secret));
        json!({ "mark": side.map(|side| MARKS[side]), "free": MARKS.get(self.secrets.len()) })
    }
}

struct MoveTime(Duration);

pub(crate) fn with_room_and_page(game: Game) -> Game {
    let seconds = std::env::var("MOVE_SECONDS").ok().and_then(|text| text.parse().ok());
    let move_time = MoveTime(seconds.map_or(Duration::from_hours(24), Duration::from_secs));
    let page = || Router::new().route("/", get(Html(include_str!("noughts.html"))));
    game.share(move_time).named::<Noughts>("noughts").routes(move |_| page())
}

fn main() -> Result<(), GameError> {
    with_room_and_page(Game::from_args()).run()
}
