//! What an operator does to `examples/ranked`: restarts, `dispose`, and the recipes of its page in the manual.

use std::{fs, process::Command};

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use test_support::{
    command::ended,
    manual::snippet,
    player::{Place, Player},
    process::Cluster,
    queues::Seeker,
    wait::until,
    web_backend::BACKEND_KEY,
};

use crate::fixture::{MEMORY, ask_room, log_in, nodes, operate, require_logins, signed, until_backlog};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const GUIDE: &str = "src/guide/ranked.md";
const BOARD: &str = "board:main";
const RAFT: [&str; 2] = ["--bootstrap-expect", "1"];

#[tokio::test]
#[ignore = "needs npm"]
async fn a_forfeit_pays_once_and_is_shown_after_a_kill() {
    let mut game = Game::start(&RAFT).await;
    let [(ada, place), (mut bob, _)] = game.duel().await;
    ada.cut();
    bob.call("LeaveRoom", json!({})).await.expect("a response");
    game.until_ratings(&[("ada", 1016), ("bob", 984)]).await;
    let mut ada = game.reconnect(&place).await;
    until_state(&mut ada, |state| state["result"]["winner"] == "ada").await;

    game.restart(Signal::SIGKILL).await;
    let mut ada = game.reconnect(&place).await;
    until_state(&mut ada, |state| state["result"]["winner"] == "ada").await;
    game.until_ratings(&[("ada", 1016), ("bob", 984)]).await;
}

#[tokio::test]
#[ignore = "needs npm"]
async fn a_disposed_duel_costs_no_points() {
    let game = Game::start(&MEMORY).await;
    let [(mut ada, place), _bob] = game.duel().await;
    assert_eq!(operate(&game.cluster, &["dispose", &place.room_id]).code, Some(0));
    ada.heard("$left").await.expect("the end");
    game.until_ratings(&[("ada", 1000), ("bob", 1000)]).await;
}

#[tokio::test]
#[ignore = "needs npm"]
async fn seats_in_the_menu_outlive_their_connection() {
    let game = Game::start(&MEMORY).await;
    for room in ["profile:ada", BOARD] {
        let (ada, place) = game.join("ada", room).await;
        ada.cut();
        until("a kept seat", async || {
            let seats = ask_room(&game.cluster, room, "connected", Value::Null).await;
            if seats == json!([false]) { Ok(()) } else { Err(seats) }
        })
        .await;
        game.reconnect(&place).await;
    }
}

#[tokio::test]
#[ignore = "needs curl and npm"]
async fn a_repeated_repair_counts_once() {
    let game = Game::with_a_result(&MEMORY).await;
    for _ in 0..2 {
        game.follow("Repair a profile", "PLAYER=bob");
    }
    game.until_ratings(&[("ada", 1016), ("bob", 1000)]).await;
}

#[tokio::test]
#[ignore = "needs curl and npm"]
async fn a_deleted_player_leaves_profile_and_board() {
    let game = Game::with_a_result(&MEMORY).await;
    game.follow("Delete a player", "PLAYER=ada");
    game.until_ratings(&[("ada", 1000), ("bob", 984)]).await;
    game.until_best(&["bob"]).await;
}

#[tokio::test]
#[ignore = "needs curl and npm"]
async fn a_profile_moves_to_one_login_unless_that_has_as_many_duels() {
    let game = Game::with_a_result(&MEMORY).await;
    game.follow("Move a guest to a login", "PLAYER=ada LOGIN='auth0|ada'");
    ask_room(&game.cluster, "profile:ada", "move", json!("eve")).await;
    game.until_ratings(&[("auth0|ada", 1016), ("ada", 1000), ("eve", 1000)]).await;
    game.until_best(&["bob"]).await;

    game.follow("Move a guest to a login", "PLAYER=bob LOGIN='auth0|ada'");
    game.until_ratings(&[("auth0|ada", 1016)]).await;
}

#[tokio::test]
#[ignore = "needs npm"]
async fn a_season_resets_each_room_once() {
    let mut game = Game::with_a_result(&RAFT).await;
    for file in ["profile.ts", "board.ts"] {
        game.edit(file, "state: () => ({", "onCreate: startSeason, onRestore: startSeason, state: () => ({ season: 1,");
        game.edit(file, "export default", &(recipes(file, "function") + "export default"));
    }
    game.bundle();
    game.restart(Signal::SIGTERM).await;
    game.until_ratings(&[("ada", 1000), ("bob", 1000)]).await;
    game.until_best(&[]).await;

    for profile in ["profile:ada", "profile:new"] {
        ask_room(&game.cluster, profile, "adjust", json!(5)).await;
    }
    game.restart(Signal::SIGTERM).await;
    game.until_ratings(&[("ada", 1005), ("new", 1005)]).await;
}

/// One node with a copy of the example, which also has the requests of the manual's recipes.
struct Game {
    cluster: Cluster,
}

impl Game {
    async fn start(backend: &[&str]) -> Self {
        let rooms = ["--room", "duel=duel.js;profile=profile.js;board=board.js"];
        let mut game = Self { cluster: nodes(1, "", "", &[&rooms, backend].concat()) };
        game.shell(r#"cp "$0"/examples/ranked/src/*.ts ."#);
        // No time must run out on a slow machine.
        game.edit("duel.ts", "_MS = ", "_MS = 100 * ");
        let probes = "if (type === 'state') return state
            if (type === 'connected') return arguments[0].players.map((player) => player.connected)\n";
        for file in ["profile.ts", "board.ts"] {
            game.edit(file, "reconnectGraceMs: ", "reconnectGraceMs: 100 * ");
            game.edit(file, "if (type !==", &[probes, &recipes(file, "if"), "if (type !=="].concat());
        }
        game.bundle();
        require_logins(&mut game.cluster);
        game.cluster.start().await;
        game
    }

    /// Ada has won 16 points from Bob.
    async fn with_a_result(backend: &[&str]) -> Self {
        let game = Self::start(backend).await;
        let [(mut ada, _), (mut bob, _)] = game.duel().await;
        bob.call("LeaveRoom", json!({})).await.expect("a response");
        until_state(&mut ada, |state| state["result"]["winner"] == "ada").await;
        game.until_best(&["ada", "bob"]).await;
        game
    }

    /// Returns Ada and Bob in their first round, in which he shows a sign.
    async fn duel(&self) -> [(Player, Place); 2] {
        let ada = self.search("ada").await;
        let bob = self.search("bob").await;
        let mut players = [ada.play().await, bob.play().await];
        until_state(&mut players[0].0, |state| state["round"] == 1).await;
        // Only a player who has played can lose points.
        players[1].0.say("show", json!("rock")).await.expect("connected");
        players
    }

    async fn search(&self, id: &str) -> Seeker {
        ask_room(&self.cluster, &format!("profile:{id}"), "state", Value::Null).await;
        let gateway = &self.cluster.any().gateway;
        Seeker::enter(gateway, Some(&signed(id)), json!({ "queue": "duel" })).await.expect("a ticket")
    }

    async fn join(&self, id: &str, room: &str) -> (Player, Place) {
        let player = log_in(&self.cluster, &signed(id)).await.expect("a login");
        Box::pin(player.join_with(json!({ "roomId": room }))).await.expect("a seat")
    }

    async fn reconnect(&self, place: &Place) -> Player {
        let mut player = log_in(&self.cluster, &signed(&place.player_id)).await.expect("a login");
        let session = json!({ "sessionToken": place.session_token });
        until("the seat", async || player.call("ReconnectRoom", session.clone()).await).await;
        player
    }

    async fn restart(&mut self, signal: Signal) {
        self.cluster.nodes[0].signal(signal);
        self.cluster.nodes[0].exit().await;
        self.cluster.start().await;
    }

    async fn until_ratings(&self, ratings: &[(&str, u32)]) {
        for (id, rating) in ratings {
            self.until_settled(&format!("profile:{id}"), |state| state["rating"] == *rating).await;
        }
    }

    async fn until_best(&self, ids: &[&str]) {
        self.until_settled(BOARD, |state| {
            state["best"].as_array().expect("a list").iter().map(|entry| &entry["id"]).eq(ids)
        })
        .await;
    }

    /// Waits until all requests are delivered, and the room's state matches.
    async fn until_settled(&self, room: &str, is_wanted: impl Fn(&Value) -> bool) {
        until_backlog(&self.cluster, 0, 0).await;
        until(room, async || {
            let state = ask_room(&self.cluster, room, "state", Value::Null).await;
            if is_wanted(&state) { Ok(()) } else { Err(state) }
        })
        .await;
    }

    /// Runs the command of a recipe.
    fn follow(&self, heading: &str, variables: &str) {
        let ask = snippet(GUIDE, "The first month", "sh").replace("127.0.0.1:9400", &self.cluster.any().ops);
        self.shell(&format!("ROOMRAFT_BACKEND_KEY={BACKEND_KEY} {variables}\n{ask}{}", snippet(GUIDE, heading, "sh")));
    }

    fn edit(&self, file: &str, old: &str, new: &str) {
        let path = self.cluster.folder.path().join(file);
        let source = fs::read_to_string(&path).expect("a source file");
        assert!(source.contains(old), "{file} lacks {old}");
        fs::write(path, source.replace(old, new)).expect("written");
    }

    fn bundle(&self) {
        self.shell(
            r#"esbuild duel.ts profile.ts board.ts --bundle --format=esm --outdir=. \
                --alias:roomraft/room="$0"/src/gateway/web/roomraft-room.js"#,
        );
    }

    /// In `script`, `$0` is the repository.
    fn shell(&self, script: &str) {
        let mut command = Command::new("bash");
        command.args(["-ec", script, ROOT]).env("no_proxy", "*").current_dir(self.cluster.folder.path());
        let ended = ended(command.output().expect("bash starts"));
        assert_eq!(ended.code, Some(0), "{script}\n{}{}", ended.stdout, ended.stderr);
    }
}

/// Returns the manual's code for `file`, from the blocks that begin with `keyword`.
fn recipes(file: &str, keyword: &str) -> String {
    let page = fs::read_to_string(format!("{ROOT}/{GUIDE}")).expect("the page");
    let blocks = page.split("```").filter_map(|block| block.strip_prefix(&format!("ts\n// {file}\n")));
    blocks.filter(|code| code.starts_with(keyword)).collect()
}

/// Waits for a whole state or a change that matches.
async fn until_state(player: &mut Player, is_wanted: impl Fn(&Value) -> bool) {
    while !is_wanted(&player.message("RoomMessage").await.expect("a state")["data"]) {}
}
