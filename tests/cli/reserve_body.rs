//! `/roomraft/reserve` tolerates the quirks of other languages' JSON encoders.

use test_support::process::Cluster;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

const KEY: &str = "a-backend-key-for-this-test";

#[tokio::test]
async fn body_of_a_seat_reservation_request_is_parsed_leniently() {
    let mut cluster = Cluster::new(1, &["--adapter", "memory", "--room", "arena=relay,clients_may_create=false"]);
    cluster.nodes = cluster.nodes.into_iter().map(|node| node.with_variable("ROOMRAFT_BACKEND_KEY", KEY)).collect();
    cluster.start().await;
    let loose =
        r#"{"roomType":"arena","players":["a"],"holdMs":900.0,"metadata":[],"private":null,"options":"\ud83d"}"#;
    for (content_type, body, expected) in [
        ("application/json; charset=utf-8", format!("\u{feff}{loose}\0").as_str(), "200 OK"),
        ("application/json", r#"{"roomType":"arena","players":[1]}"#, "players[0]"),
        (
            "application/json",
            r#"{"roomType":"arena","players":["b"],"preferences":[{"roundTrips":{"s1":9}}]}"#,
            "200 OK",
        ),
        (
            "application/json",
            r#"{"roomType":"arena","players":["c"],"preferences":[{"place":7}]}"#,
            "preferences[0].place",
        ),
        ("text/plain", loose, "needs `Content-Type"),
    ] {
        let request = format!(
            "POST /roomraft/reserve HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nauthorization: Bearer {KEY}\r\n\
             content-type: {content_type}\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut stream = TcpStream::connect(&cluster.nodes[0].ops).await.expect("connected");
        stream.write_all(request.as_bytes()).await.expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("a response");
        assert!(response.contains(expected), "{response}");
    }
}
