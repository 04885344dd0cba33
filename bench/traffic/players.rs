//! Load-generating players in a child process. Each message carries its send time.

use std::{
    panic, process,
    sync::Arc,
    time::{Duration, Instant},
};

use bench_support::{
    child::{self, Child},
    figures::{count, percentile},
};
use futures_util::{
    SinkExt, StreamExt,
    stream::{SplitSink, SplitStream},
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use test_support::{
    player::{Player, Socket},
    tls::trust,
};
use tokio::{runtime::Builder, task::JoinSet, time::sleep_until};
use tokio_tungstenite::tungstenite::Message;

/// A measurement ends when no message has arrived for this long.
const REST: Duration = Duration::from_millis(150);

/// How players reach their room's server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Way {
    /// Players connect to the room's server.
    Direct,
    /// Players connect to another server, which relays their packets.
    Relayed,
}

#[derive(Serialize, Deserialize)]
pub struct Seating {
    /// Server addresses. Rooms are assigned round-robin.
    pub servers: Vec<String>,
    pub players: usize,
    pub seats: usize,
    pub way: Way,
    /// The servers' TLS certificate.
    pub certificate: Option<Vec<u8>>,
    /// Number of threads in the players' process.
    pub threads: usize,
}

/// The message rate and pattern of one measurement.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Load {
    /// Messages per second per player.
    pub per_second: usize,
    pub seconds: usize,
    /// If set, all players of a room send within a window of this length. `None` spreads the messages evenly.
    pub burst: Option<Duration>,
    /// Whether a player that falls behind schedule sends the missed messages instead of skipping them. Each message
    /// then carries its scheduled send time.
    pub keeps_rate: bool,
}

impl Load {
    pub fn steady(per_second: usize, seconds: usize) -> Self {
        Self { per_second, seconds, burst: None, keeps_rate: false }
    }

    fn pause(&self) -> Duration {
        Duration::from_secs(1).div_f64(count(self.per_second))
    }

    /// Delay before a player's first message.
    fn offset(&self, player: usize, seating: &Seating) -> Duration {
        let share = |time: Duration, number, all| time.mul_f64(count(number % all) / count(all));
        let Seating { players, seats, .. } = *seating;
        match self.burst {
            None => share(self.pause(), player * 7919, players),
            Some(burst) => share(self.pause(), player / seats, players / seats) + share(burst, player, seats),
        }
    }
}

/// Statistics of the messages received in one turn.
#[derive(Serialize, Deserialize)]
pub struct Heard {
    pub messages: f64,
    /// Delivery rate, measured up to the last received message.
    pub per_second: f64,
    pub p50_ms: f64,
    pub p99_ms: f64,
    /// Number of lost connections.
    pub lost: usize,
}

/// A child process that runs players.
pub struct Players(Child);

impl Players {
    pub fn seat(seating: &Seating) -> Self {
        let mut child = Child::start(&json!({ "seating": seating }));
        child.ask(Value::Null);
        Self(child)
    }

    pub fn talk(&mut self, load: Load) -> Heard {
        serde_json::from_value(self.0.ask(json!(load))).expect("figures")
    }

    /// The process id.
    pub fn id(&self) -> String {
        self.0.id()
    }
}

/// Child process entry point: joins the players, then runs each [`Load`] and returns its statistics.
pub fn serve(role: &Value) {
    let report = panic::take_hook();
    // Exit on any panic, because one failed player invalidates the results.
    panic::set_hook(Box::new(move |failure| {
        report(failure);
        process::exit(1);
    }));
    let seating = Seating::deserialize(&role["seating"]).expect("the parent writes it");
    let runtime = if seating.threads == 1 {
        Builder::new_current_thread().enable_all().build().expect("a runtime")
    } else {
        bench_support::runtime()
    };
    let mut crowd = runtime.block_on(Crowd::seat(seating));
    child::serve(|order| {
        let load: Option<Load> = serde_json::from_str(order).expect("the parent writes JSON");
        json!(load.map(|load| runtime.block_on(crowd.talk(load))))
    });
}

struct Crowd {
    seating: Seating,
    began: Instant,
    speakers: Vec<(usize, SplitSink<Socket, Message>)>,
    log: Arc<Mutex<Log>>,
}

#[derive(Default)]
struct Log {
    /// Message latencies in this turn, in µs.
    delays: Vec<u32>,
    /// Arrival time of the last message.
    last: u64,
    lost: usize,
}

impl Crowd {
    async fn seat(seating: Seating) -> Self {
        let (began, log) = (Instant::now(), Arc::default());
        let mut speakers = Vec::new();
        for (number, socket) in join(&seating).await.into_iter().enumerate() {
            socket.get_ref().get_ref().set_nodelay(true).expect("an option of TCP");
            let (sink, stream) = socket.split();
            tokio::spawn(listen(stream, began, Arc::clone(&log)));
            speakers.push((number, sink));
        }
        Self { seating, began, speakers, log }
    }

    async fn talk(&mut self, load: Load) -> Heard {
        let (began, start) = (self.began, Instant::now() + Duration::from_millis(10));
        let mut speaking = JoinSet::new();
        for (number, mut sink) in self.speakers.drain(..) {
            let first = start + load.offset(number, &self.seating);
            speaking.spawn(async move { speak(&mut sink, load, first, began).await.map(|()| (number, sink)) });
        }
        self.speakers = speaking.join_all().await.into_iter().flatten().collect();
        while self.log.lock().last + micros(REST) > micros(began.elapsed()) {
            tokio::time::sleep(REST / 3).await;
        }
        let mut log = self.log.lock();
        let mut delays = std::mem::take(&mut log.delays);
        delays.sort_unstable();
        let at = |thousandth| f64::from(percentile(&delays, thousandth).expect("messages have come")) / 1000.0;
        let (messages, time) = (count(delays.len()), began + Duration::from_micros(log.last) - start);
        Heard { messages, per_second: messages / time.as_secs_f64(), p50_ms: at(500), p99_ms: at(990), lost: log.lost }
    }
}

async fn join(seating: &Seating) -> Vec<Socket> {
    let Seating { servers, players, seats, way, certificate, .. } = seating;
    let trust = certificate.clone().map(trust);
    let connect = async |server: usize| {
        Player::connect_by(&servers[server % servers.len()], trust.clone(), None).await.expect("a connection")
    };
    let (mut sockets, mut holders) = (Vec::new(), Vec::new());
    for room in 0..players / seats {
        let (mut join, mut gateway) = (json!({ "roomType": "relay" }), room);
        if *way == Way::Relayed {
            // A temporary player creates the room on its server, and leaves once everyone is seated.
            let (holder, place) = connect(room).await.join_with(json!({ "roomType": "far" })).await.expect("a seat");
            holders.push(holder);
            (join, gateway) = (json!({ "roomId": place.room_id }), room + 1);
        }
        for _ in 0..*seats {
            let (player, _) = connect(gateway).await.join_with(join.clone()).await.expect("a seat");
            sockets.push(player.into_socket());
        }
    }
    for mut holder in holders {
        holder.call("LeaveRoom", json!({})).await.expect("an answer");
    }
    sockets
}

/// Sends one player's messages for a turn. Returns `None` if the connection is lost.
async fn speak(sink: &mut SplitSink<Socket, Message>, load: Load, first: Instant, began: Instant) -> Option<()> {
    let (mut due, end) = (first, first + Duration::from_secs(load.seconds as u64));
    while due < end {
        sleep_until(due.into()).await;
        let now = Instant::now();
        let mut times = Vec::new();
        while due <= now && due < end {
            times.push(due);
            due += load.pause();
        }
        for time in if load.keeps_rate { times } else { vec![now] } {
            let text = format!(r#"[3,"RoomMessage",{{"type":"at","data":"{:016}"}}]"#, micros(time - began));
            sink.feed(Message::text(text)).await.ok()?;
        }
        sink.flush().await.ok()?;
    }
    Some(())
}

async fn listen(mut stream: SplitStream<Socket>, began: Instant, log: Arc<Mutex<Log>>) {
    while let Some(Ok(message)) = stream.next().await {
        if let Some(sent) = message.to_text().ok().and_then(sent_at) {
            let (now, mut log) = (micros(began.elapsed()), log.lock());
            log.delays.push(u32::try_from(now.saturating_sub(sent)).unwrap_or(u32::MAX));
            log.last = now;
        }
    }
    log.lock().lost += 1;
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).expect("not that long")
}

/// Extracts a message's send time. The timestamp is zero-padded, so it is the first JSON string starting with `0`.
fn sent_at(text: &str) -> Option<u64> {
    text.split('"').find(|part| part.starts_with('0'))?.parse().ok()
}
