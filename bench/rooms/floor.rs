//! The floor: the least that a server can do for the same players. It has one thread, and sends patches as long as those
//! of `game` and `table`. It compares no states, checks nothing, and has no failover.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::{SinkExt, StreamExt};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::mpsc::{UnboundedSender, unbounded_channel},
};
use tokio_tungstenite::{
    accept_async_with_config,
    tungstenite::{Message, protocol::WebSocketConfig},
};

use crate::SEATS;

const PATCH_HEADER: &[u8] = b"$rf\x01";
const MOVE_BYTES: usize = 19;
const TICK_BYTES: usize = 60;
const TICK: Duration = Duration::from_millis(50);

type Rooms = Arc<Mutex<Vec<Room>>>;

#[derive(Default)]
struct Room {
    players: Vec<UnboundedSender<Message>>,
    moves: u32,
    /// The place and the direction of each, with the players first.
    things: Vec<[f32; 4]>,
}

/// Serves players until standard input ends.
pub fn main(address: &str) {
    std::thread::spawn(|| {
        bench_support::child::serve(|_| Value::Null);
        std::process::exit(0);
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let (listener, rooms) = (TcpListener::bind(address).await.expect("a free port"), Rooms::default());
        println!("{}", json!("ready"));
        tokio::spawn(tick_all(Arc::clone(&rooms)));
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, Arc::clone(&rooms)));
        }
    });
}

async fn tick_all(rooms: Rooms) {
    let mut ticks = tokio::time::interval_at(Instant::now().into(), TICK);
    loop {
        ticks.tick().await;
        for room in rooms.lock().iter_mut().filter(|room| !room.things.is_empty()) {
            for [x, y, dx, dy] in &mut room.things {
                (*x, *y) = ((*x + *dx * 5.0).rem_euclid(1000.0), (*y + *dy * 5.0).rem_euclid(1000.0));
            }
            room.send(room.things.iter().flat_map(|[x, y, ..]| [x.to_le_bytes(), y.to_le_bytes()]), TICK_BYTES);
        }
    }
}

async fn serve(stream: TcpStream, rooms: Rooms) -> Option<()> {
    stream.set_nodelay(true).ok()?;
    let config = WebSocketConfig::default().read_buffer_size(1024);
    let mut socket = accept_async_with_config(stream, Some(config)).await.ok()?;
    let (outbox, mut outgoing) = unbounded_channel();
    let mut place = (0, 0);
    loop {
        tokio::select! {
            biased;
            message = outgoing.recv() => socket.send(message?).await.ok()?,
            message = socket.next() => {
                let packet = serde_json::from_slice(&message?.ok()?.into_data()).ok()?;
                handle(&packet, &mut rooms.lock(), &mut place, &outbox)?;
            }
        }
    }
}

/// Handles a join, a heartbeat or an input of the player who has this seat in this room.
#[expect(clippy::cast_possible_truncation, reason = "a direction needs no more precision")]
fn handle(
    packet: &Value,
    rooms: &mut Vec<Room>,
    (room, seat): &mut (usize, usize),
    outbox: &UnboundedSender<Message>,
) -> Option<()> {
    match packet[0].as_u64()? {
        0 => {
            *room = packet[3]["roomId"].as_str().map_or(Some(rooms.len()), |id| id.parse().ok())?;
            if *room == rooms.len() {
                let things = packet[3]["options"]["things"].as_u64().map_or(0, |things| things as usize + SEATS);
                rooms.push(Room { things: vec![[0.0, 0.0, 0.6, 0.8]; things], ..Room::default() });
            }
            *seat = rooms[*room].players.len();
            rooms[*room].players.push(outbox.clone());
            outbox.send(Message::text(json!([1, 1, { "roomId": room.to_string() }]).to_string())).ok()?;
        }
        9 => outbox.send(Message::text(packet.to_string())).ok()?,
        _ if packet[2]["type"] == "steer" => {
            let [dx, dy] = ["dx", "dy"].map(|name| packet[2]["data"][name].as_f64().unwrap_or_default() as f32);
            rooms[*room].things[*seat][2..].copy_from_slice(&[dx, dy]);
        }
        _ => {
            let room = &mut rooms[*room];
            room.moves += 1;
            room.send([room.moves.to_le_bytes()], MOVE_BYTES);
        }
    }
    Some(())
}

impl Room {
    fn send(&self, values: impl IntoIterator<Item = [u8; 4]>, bytes: usize) {
        let mut patch = Vec::with_capacity(bytes);
        patch.extend(PATCH_HEADER);
        values.into_iter().for_each(|value| patch.extend(value));
        patch.resize(bytes, 0);
        let patch = Message::binary(patch);
        for player in &self.players {
            // The player may have gone.
            let _ = player.send(patch.clone());
        }
    }
}
