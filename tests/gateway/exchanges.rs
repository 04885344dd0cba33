//! Replays the example exchanges in the protocol guide against real servers.

use roomraft::matchmaking::Queue;

use super::{
    cluster::{RELAY, address, alone, pair},
    requests::with_shops,
};

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../examples/exchanges.rs"]
mod page;

#[tokio::test]
async fn documented_exchanges_match_the_server() {
    let (a, b) = pair().await;
    for server in [&a, &b] {
        server.queue(RELAY, Queue::new(RELAY)).expect("a valid queue");
    }
    let lines = page::play(&[address(&a), address(&b)], "text").await.unwrap_or_else(|problem| panic!("{problem}"));
    assert!(lines > 50, "{lines}");
}

#[tokio::test]
async fn server_answers_room_requests_as_documented() {
    let server = alone().await;
    with_shops(&server).await;
    let lines = page::play(&[address(&server)], "json").await.unwrap_or_else(|problem| panic!("{problem}"));
    assert!(lines > 10, "{lines}");
}
