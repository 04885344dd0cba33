//! The manual's recipe for transfers loses no coin.

use std::time::Duration;

use serde_json::{Value, json};
use test_support::{
    manual::snippet,
    process::Cluster,
    wait::{DEADLINE, poll},
};

use crate::fixture::{ask_room, in_memory, nodes, owner, until_backlog};

/// Fills every third member's purse, counts each room's outcomes, and runs the code of a request `run`.
const ADDITIONS: &str = "export default {
    ...recipe,
    onCreate(room) {
        room.state.heard = {}
        if (room.key % 3 === 0) room.state.coins = COINS_MAX
    },
    onRemoteRequest: (room, type, data, sender) =>
        type === 'run' ? eval(data) : recipe.onRemoteRequest(room, type, data, sender),
    onAnswer(room, outcome) {
        const code = outcome.error?.code ?? 'answer'
        room.state.heard[code] = (room.state.heard[code] ?? 0) + 1
        recipe.onAnswer(room, outcome)
    },
}";
const GUILD: &str = "game:guild";

fn script() -> String {
    snippet("src/guide/messages.md", "Transfers", "js").replace("export default", "const recipe =") + ADDITIONS
}

async fn run(cluster: &Cluster, room: &str, code: &str) -> Value {
    ask_room(cluster, room, "run", json!(code)).await
}

async fn until_coins(cluster: &Cluster, room: &str, coins_min: u64) {
    poll("the coins", 4 * DEADLINE, Duration::from_millis(200), async || {
        let coins = run(cluster, room, "room.state.coins").await;
        if coins.as_u64() >= Some(coins_min) { Ok(()) } else { Err(coins) }
    })
    .await;
}

#[tokio::test]
async fn a_payout_gets_all_its_refunds_through_a_kill() {
    let members: u64 = std::env::var("MEMBERS").map_or(90, |count| count.parse().expect("a number"));
    let refunded = members / 3 * 10;
    let mut cluster = nodes(3, &script(), "", &["--capacity", "1000"]);
    cluster.start().await;
    run(&cluster, GUILD, &format!("room.state.coins = {members} * 10")).await;
    let server = owner(&cluster, &GUILD.parse().expect("an id")).await;
    run(&cluster, GUILD, &format!("for (let n = 1; n <= {members}; n++) pay(room, 'game:' + n, 10)")).await;
    until_coins(&cluster, GUILD, 10).await;
    cluster.nodes[server].kill();

    until_coins(&cluster, GUILD, refunded).await;
    until_backlog(&cluster, 0, 0).await;
    assert_eq!(run(&cluster, GUILD, "[room.state.coins, room.state.unsent]").await, json!([refunded, []]));
    for member in 1..=members {
        let coins = run(&cluster, &format!("game:{member}"), "room.state.coins").await;
        assert_eq!(coins, if member % 3 == 0 { 1000 } else { 10 }, "member {member}");
    }
}

#[tokio::test]
async fn what_was_not_handled_is_sent_later() {
    let cluster = in_memory(&script(), "").await;
    run(&cluster, GUILD, "for (let n = 0; n < 900; n++) room.request('game:1', 'pay', 1)").await;
    until_coins(&cluster, "game:1", 900).await;
    until_backlog(&cluster, 0, 0).await;
    assert_eq!(run(&cluster, GUILD, "[room.state.heard.NOT_HANDLED > 0, room.state.unsent]").await, json!([true, []]));
    assert_eq!(run(&cluster, "game:1", "room.state.coins").await, 900);
}
