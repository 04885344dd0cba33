//! What a quiz, a drawing game and a whiteboard need.

use std::time::Duration;

use futures_util::{
    StreamExt,
    future::{join_all, try_join_all},
    stream,
};
use roomraft::client::{Client, ClientConfig, JoinOptions};
use serde_json::{Value, json};
use test_support::{
    balancer::Balancer,
    player::Player,
    ports::raise_open_file_limit,
    snapshots::until_saved,
    wait::{DEADLINE, until},
};
use tokio::time::sleep;

use crate::fixture::{Guest, MEMORY, PROBE, game, in_memory, logged, new_room, nodes, owner, script_log};

/// Its view outlasts the 50 ms between patches. An input or a timer takes as many milliseconds as its data says.
const SLOW_VIEW: &str = "const spin = (ms) => { for (const end = Date.now() + ms; Date.now() < end; ); }
export default {
  state: () => ({ answers: 0 }),
  view: (state) => (spin(60), state),
  onTimer: ({ state }, name, ms) => void (spin(ms), state.answers++),
  inputs: {
    answer: ({ state }, player, ms) => void (spin(ms), state.answers++),
    timers: (room, player, times) => times.forEach((ms, at) => room.setTimer(`timer ${at}`, 0, ms)),
  },
}";

const QUIZ: &str = "export default {
  settings: { maxPlayers: 1000, named: true },
  state: () => ({ scores: {} }),
  view: () => ({}),
  viewFor({ scores }, id) {
    let rank = 1
    for (const other in scores) if (scores[other] > scores[id]) rank++
    return { rank }
  },
  onJoin: ({ state }, { id }) => void (state.scores[id] = 0),
  inputs: { answer: ({ state }, { id }, points) => (state.scores[id] += points, true) },
}";

#[derive(Clone, Copy)]
enum Burst {
    Inputs,
    Timers,
}

/// Returns how many patches show 200 hooks that are due at once.
async fn patches_of_a_burst(burst: Burst, hook_ms: u32) -> usize {
    let cluster = in_memory(SLOW_VIEW, "").await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.sees(&json!({ "answers": 0 })).await;
    // Neither the save after a join nor the pause after a patch may let the inputs through.
    until_saved(&cluster, ada.seat.room_id.as_str(), 1, |_| true).await;
    let times: Vec<_> = [60].into_iter().chain([hook_ms; 199]).collect();
    match burst {
        Burst::Inputs => {
            for ms in times {
                ada.client.send("answer", json!(ms)).await.expect("sent");
            }
        }
        Burst::Timers => ada.client.send("timers", json!(times)).await.expect("sent"),
    }
    let mut patches = 1;
    while ada.heard("$state").await["answers"] != 200 {
        patches += 1;
    }
    patches
}

#[tokio::test]
async fn inputs_share_a_slow_patch() {
    let patches = patches_of_a_burst(Burst::Inputs, 0).await;
    assert!(patches <= 40, "{patches}");
}

#[tokio::test]
async fn slow_patches_continue_under_a_flood_of_inputs() {
    let patches = patches_of_a_burst(Burst::Inputs, 10).await;
    assert!(patches >= 5, "{patches}");
}

#[tokio::test]
async fn timers_share_a_slow_patch() {
    let patches = patches_of_a_burst(Burst::Timers, 0).await;
    assert!(patches <= 40, "{patches}");
}

#[tokio::test]
async fn slow_patches_continue_under_a_flood_of_timers() {
    let patches = patches_of_a_burst(Burst::Timers, 10).await;
    assert!(patches >= 5, "{patches}");
}

#[tokio::test]
async fn returning_players_share_a_slow_patch() {
    let script = "const spin = (ms) => { for (const end = Date.now() + ms; Date.now() < end; ); }
    let views = 0
    export default {
      settings: { maxPlayers: 60 },
      view: () => (spin(60), views++, {}),
      onReconnect: () => spin(3),
      inputs: { views: () => views, connected: (room) => room.players.filter((player) => player.connected).length },
    }";
    let mut cluster = nodes(1, script, "", &["--bootstrap-expect", "1"]);
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let connect = async || Player::connect(&cluster.any().gateway).await.expect("a connection");
    let joins = (0..59).map(async |_| connect().await.join_with(json!({ "roomId": ada.seat.room_id })).await);
    let seats: Vec<_> = try_join_all(joins).await.expect("the seats").into_iter().map(|(_, place)| place).collect();
    until("their absence", async || {
        ada.ask("connected", Value::Null)
            .await
            .and_then(|count| if count == 1 { Ok(()) } else { Err(count.to_string()) })
    })
    .await;
    let mut lines = join_all(seats.iter().map(|_| connect())).await;
    let views = async || ada.ask("views", Value::Null).await.expect("an answer").as_u64().expect("a count");
    let before = views().await;
    let tokens = seats.iter().map(|place| json!({ "sessionToken": place.session_token }));
    let returns = lines.iter_mut().zip(tokens).map(|(line, token)| line.call("ReconnectRoom", token));
    try_join_all(returns).await.expect("the seats again");
    let views = views().await - before;
    assert!(views <= 25, "{views}");
}

#[tokio::test]
async fn only_the_setting_lets_an_input_be_large() {
    let script = |settings| {
        format!("export default {{ settings: {settings}, inputs: {{ upload: (room, player, data) => data.length }} }}")
    };
    let drawing: Value = (0..1800).map(|at| json!({ "x": at, "y": at })).collect();
    let (plain, generous) = (script("{}"), script("{ maxInputBytes: 100000 }"));
    let (plain, generous) = tokio::join!(in_memory(&plain, ""), in_memory(&generous, ""));
    let refusal = Guest::join(&plain, "ada", new_room()).await.ask("upload", drawing.clone()).await;
    assert!(refusal.as_ref().is_err_and(|text| text.contains("maxInputBytes")), "{refusal:?}");

    let ada = Guest::join(&generous, "ada", new_room()).await;
    assert_eq!(ada.ask("upload", drawing).await, Ok(json!(1800)));
    assert_eq!(ada.ask("upload", json!("x".repeat(99_998))).await, Ok(json!(99_998)));
    for beyond in [json!("x".repeat(99_999)), (0..33).fold(Value::Null, |inner, _| json!([inner]))] {
        let refusal = ada.ask("upload", beyond).await.expect_err("a refusal");
        assert!(refusal.contains("100000 bytes (maxInputBytes) and 32 levels"), "{refusal}");
    }
}

#[tokio::test]
async fn board_outgrows_the_default_snapshot_in_memory_and_is_warned_of_its_values() {
    let mut cluster = nodes(1, PROBE, "", &[MEMORY.as_slice(), &["--room-snapshot-bytes-max", "4194304"]].concat());
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    assert_eq!(ada.run("state.board = Array(370_000).fill(1000); room.save(); 'saved'").await, "saved");
    assert!(script_log(&cluster, &ada, "WARN").await.is_empty());
    ada.run("state.board.push(...Array(10_000).fill(0)); room.save()").await;
    logged(cluster.any(), "close to the limit of values").await;
}

#[tokio::test]
async fn memory_backend_starts_with_a_snapshot_limit_of_32_mib() {
    let mut cluster = nodes(1, PROBE, "", &[MEMORY.as_slice(), &["--room-snapshot-bytes-max", "33554432"]].concat());
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    assert_eq!(ada.run("state.board = 'x'.repeat(2_000_000); room.save(); 'saved'").await, "saved");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs both cores for half a minute"]
async fn thousand_players_behind_one_address_answer_within_a_second() {
    raise_open_file_limit();
    let mut cluster = nodes(3, QUIZ, "", &["--redirect", "never", "--trusted-proxies", "127.0.0.1"]);
    cluster.start().await;
    let school = Balancer::with_header(cluster.gateways(), "PROXY TCP4 203.0.113.7 127.0.0.1 4711 3000\r\n").await;
    // A debug build on a busy machine needs more than the usual 10 s. A patch after each input would need minutes.
    let config = ClientConfig { call_timeout: DEADLINE, join_deadline: DEADLINE, ..ClientConfig::default() };
    let joins = stream::iter(0..1000).map(async |_| {
        let (client, _) = Client::connect([school.address.clone()], config.clone()).await.expect("a connection");
        let seat = client.join(JoinOptions::named(game(), "quiz")).await.expect("a seat");
        (client, seat.room_id)
    });
    let players: Vec<_> = joins.buffer_unordered(100).collect().await;
    let all_answer = async |when: &str| {
        let answers = (0..).zip(&players).map(async |(place, (client, _))| {
            sleep(Duration::from_millis(place)).await;
            client.request::<bool>("answer", json!(place)).await
        });
        let failures: Vec<_> = join_all(answers).await.into_iter().filter_map(Result::err).collect();
        assert!(failures.is_empty(), "{when}, {} answers have failed: {}", failures.len(), failures[0]);
    };
    all_answer("before the kill").await;
    let owner = owner(&cluster, &players[0].1).await;
    cluster.nodes[owner].kill();
    all_answer("after the kill").await;
}
