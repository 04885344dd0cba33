//! `--guests`. The suite `sdk` has the other clients.

use roomraft::client::{Client, ClientConfig};
use serde_json::{Value, json};
use test_support::{
    guest::{GUEST_ID, GUEST_TOKEN},
    manual::snippet,
    player::Player,
    process::Cluster,
    tokens::{now_seconds, signed_with_secret},
};

use crate::fixture::{LOGIN_KEY, MEMORY, PROBE, log_in, logged, new_room, nodes, require_logins, signed};

async fn server(has_guests: bool, has_accounts: bool) -> Cluster {
    let mut cluster = nodes(1, PROBE, "", &[&MEMORY[..], has_guests.then_some("--guests").as_slice()].concat());
    if has_accounts {
        require_logins(&mut cluster);
    }
    cluster.nodes[0].set_variable("RUST_LOG", "trace");
    cluster.start().await;
    cluster
}

/// Returns the player's id, or the refusal.
async fn join(player: Result<Player, String>) -> Result<String, String> {
    let joined = player?.join_with(json!({ "roomType": "game" })).await;
    joined.map(|(_, place)| place.player_id).map_err(|error| format!("{error:?}"))
}

#[tokio::test]
async fn a_secret_gives_its_id_and_reaches_neither_script_nor_log() {
    let cluster = server(true, false).await;
    let (client, _events) = Client::connect(cluster.gateways(), ClientConfig::default()).await.expect("a connection");
    client.authenticate(GUEST_TOKEN).await.expect("a login");
    client.join(new_room()).await.expect("a seat");
    let code = "console.log('has joined'); [{ ...player }, player.login]";
    let seen: Value = client.request("run", json!(code)).await.expect("an answer");
    assert_eq!(seen, json!([{ "id": GUEST_ID, "data": {} }, { "guest": true }]));
    logged(cluster.any(), "has joined").await;
    assert!(!cluster.any().log().contains(&GUEST_TOKEN["guest:".len()..]));
    assert_ne!(join(log_in(&cluster, &format!("{GUEST_TOKEN}0")).await).await.expect("a seat"), GUEST_ID);
}

#[tokio::test]
async fn short_missing_and_visible_secrets_are_refused() {
    for has_accounts in [false, true] {
        let cluster = server(true, has_accounts).await;
        let short = log_in(&cluster, &GUEST_TOKEN[..GUEST_TOKEN.len() - 1]).await;
        assert!(join(short).await.expect_err("a refusal").contains("at least 32"));
        for (query, reason) in [
            (String::new(), "needs a login"),
            (format!("token={GUEST_TOKEN}"), "never expires"),
            (format!("a=1&token={}", GUEST_TOKEN.replace(':', "%3A")), "never expires"),
        ] {
            let player = Player::connect(&format!("ws://{}/?{query}", cluster.any().gateway)).await;
            let refusal = join(Ok(player.expect("a connection"))).await.expect_err("a refusal");
            assert!(refusal.contains("UNAUTHORIZED") && refusal.contains(reason), "{refusal}");
        }
    }
}

#[tokio::test]
async fn an_account_cannot_take_the_id_of_a_guest() {
    let cluster = server(true, true).await;
    assert_eq!(join(log_in(&cluster, GUEST_TOKEN).await).await.as_deref(), Ok(GUEST_ID));
    assert_eq!(join(log_in(&cluster, &signed("guest-17")).await).await.as_deref(), Ok("guest-17"));
    assert!(join(log_in(&cluster, &signed(GUEST_ID)).await).await.expect_err("a refusal").contains("guest's id"));
}

#[tokio::test]
async fn there_are_no_guests_by_default() {
    assert!(log_in(&server(false, false).await, GUEST_TOKEN).await.is_err());
    let cluster = server(false, true).await;
    assert!(log_in(&cluster, GUEST_TOKEN).await.is_err());
    assert_eq!(join(log_in(&cluster, &signed(GUEST_ID)).await).await.as_deref(), Ok(GUEST_ID));
}

#[tokio::test]
async fn the_manuals_room_admits_only_the_crew() {
    let script = snippet("src/guide/logins.md", "The login in a room", "js");
    let mut cluster = nodes(1, &script, "", &["--adapter", "memory", "--guests"]);
    require_logins(&mut cluster);
    cluster.start().await;
    for token in [GUEST_TOKEN.to_owned(), signed("bob")] {
        assert!(join(log_in(&cluster, &token).await).await.expect_err("a refusal").contains("crew only"));
    }
    let crew = signed_with_secret(LOGIN_KEY, json!({ "sub": "ada", "exp": now_seconds() + 600, "roles": ["crew"] }));
    assert_eq!(join(log_in(&cluster, &crew).await).await.as_deref(), Ok("ada"));
}
