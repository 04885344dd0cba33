//! Runs the example exchanges of the protocol documentation against live servers, and prints each line that passes.
//!
//! Client authors can change a line in `src/protocol/README.md` to see how a server responds.
//!
//! ```text
//! $ cargo run -- node --adapter memory --server-id s1
//! $ cargo run --example exchanges -- 127.0.0.1:3000
//! ada> [0, 1, "JoinRoom", {"roomType": "relay", …
//! ```
//! Given two servers of one cluster, it also runs the exchanges with redirects.

use std::{
    collections::{BTreeMap, HashMap},
    error::Error,
    time::Duration,
};

use futures_util::{SinkExt, StreamExt};
use serde_json::{Value, json};
use tokio::{
    net::TcpStream,
    time::{Instant, timeout_at},
};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, connect_async, tungstenite::Message};

const PAGE: &str = include_str!("../src/protocol/README.md");
/// Timeout for the server's next packet.
const PATIENCE: Duration = Duration::from_secs(30);
/// Wildcard that matches any value.
const ANY: &str = "…";

type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;
type Socket = WebSocketStream<MaybeTlsStream<TcpStream>>;

/// Runs every code block for which there are enough servers. Returns the number of lines that passed.
///
/// `fence` selects blocks by language tag: `text`, or `json` for blocks that need a game's room.
///
/// # Errors
/// Returns the first line that failed and the packet that was received instead.
pub(crate) async fn play(servers: &[String], fence: &str) -> Outcome<usize> {
    let fence = format!("```{fence}\n");
    let blocks = PAGE.split(&fence).skip(1).filter_map(|rest| rest.split("```").next());
    let mut lines = 0;
    for block in blocks.filter(|block| servers.len() > 1 || !block.contains("@2")) {
        let mut sockets = HashMap::new();
        let mut known = BTreeMap::new();
        // An indented line continues the packet before it.
        for line in block.replace("\n ", " ").lines() {
            play_line(line, servers, &mut sockets, &mut known).await.map_err(|problem| format!("{line}\n{problem}"))?;
            println!("{line}");
            lines += 1;
        }
        println!();
    }
    Ok(lines)
}

/// Runs one line: `name> packet` sends a packet, and `name< packet` checks the player's next received packet.
async fn play_line(
    line: &str,
    servers: &[String],
    sockets: &mut HashMap<String, Socket>,
    known: &mut BTreeMap<String, Value>,
) -> Outcome<()> {
    let mark = line.find(['>', '<']).ok_or("neither `name> packet` nor `name< packet`")?;
    let name = &line[..mark];
    let packet = line[mark + 1..].trim();
    if !sockets.contains_key(name) {
        let server = servers.get(usize::from(name.ends_with("@2"))).ok_or("no such server")?;
        sockets.insert(name.to_owned(), connect_async(format!("ws://{server}/")).await?.0);
    }
    let socket = sockets.get_mut(name).ok_or("no connection")?;
    if line[mark..].starts_with('>') {
        return Ok(socket.send(Message::text(filled(serde_json::from_str(packet)?, known).to_string())).await?);
    }
    let expected = serde_json::from_str(packet)?;
    let deadline = Instant::now() + PATIENCE;
    loop {
        let got = match timeout_at(deadline, socket.next()).await?.ok_or("the connection has ended")?? {
            Message::Text(text) => serde_json::from_str(&text)?,
            Message::Close(frame) => json!({ "closed": frame.map(|frame| u16::from(frame.code)) }),
            _ => continue,
        };
        if is_like(&expected, &got, known) {
            return Ok(());
        }
        // The server may repeat these at any time.
        if got[1] != "$waiting" && got[1] != "$tick" {
            return Err(format!("but there came\n{got}").into());
        }
    }
}

/// Returns the string in `value` if it is a placeholder such as `"<room>"`.
fn placeholder(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| text.starts_with('<') && text.ends_with('>'))
}

/// Replaces the placeholders in `packet` with their known values.
fn filled(packet: Value, known: &BTreeMap<String, Value>) -> Value {
    if let Some(value) = placeholder(&packet).and_then(|name| known.get(name)) {
        return value.clone();
    }
    match packet {
        Value::Array(items) => items.into_iter().map(|item| filled(item, known)).collect(),
        Value::Object(fields) => fields.into_iter().map(|(name, value)| (name, filled(value, known))).collect(),
        other => other,
    }
}

/// Whether a packet matches the expected one. A placeholder binds to the first value that it matches.
fn is_like(expected: &Value, got: &Value, known: &mut BTreeMap<String, Value>) -> bool {
    if let Some(name) = placeholder(expected) {
        return known.entry(name.to_owned()).or_insert_with(|| got.clone()) == got;
    }
    match (expected, got) {
        (Value::String(any), _) if any == ANY => true,
        (Value::Array(expected), Value::Array(got)) => {
            expected.len() == got.len() && expected.iter().zip(got).all(|(expected, got)| is_like(expected, got, known))
        }
        (Value::Object(expected), Value::Object(got)) => {
            let is_same =
                |(name, value): (&String, &Value)| got.get(name).is_some_and(|got| is_like(value, got, known));
            expected.len() == got.len() && expected.iter().all(is_same)
        }
        _ => expected == got,
    }
}

#[tokio::main]
async fn main() -> Outcome<()> {
    let servers: Vec<String> = std::env::args().skip(1).collect();
    if servers.is_empty() {
        return Err("give the address of a server's players, such as 127.0.0.1:3000".into());
    }
    println!("{} lines came true", play(&servers, "text").await?);
    Ok(())
}
