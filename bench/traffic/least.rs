//! A minimal single-threaded Rust relay without registry or cluster, in its own process. It forwards messages
//! unchanged, either immediately or in batches every few milliseconds.

use std::{
    cell::{Cell, RefCell},
    io::Write,
    net::TcpStream,
    process,
    rc::Rc,
    thread,
    time::Duration,
};

use bench_support::child::{self, Child};
use futures_util::{SinkExt, StreamExt};
use serde_json::{Value, json};
use tokio::{
    runtime::Builder,
    task::{LocalSet, spawn_local},
};
use tokio_tungstenite::{
    accept_async,
    tungstenite::{
        Message,
        protocol::frame::{
            FrameHeader,
            coding::{Data, OpCode},
        },
    },
};

/// The prefix of a call packet. All other packets are messages.
const CALL: &[u8] = b"[0,";

pub struct Least {
    process: Child,
    /// The address that players connect to.
    pub address: String,
}

impl Least {
    /// Starts the relay process. `flush_ms` is the batching delay, or 0 to write immediately.
    pub fn start(seats: usize, flush_ms: u64) -> Self {
        let mut process = Child::start(&json!({ "seats": seats, "flush_ms": flush_ms }));
        let port = process.ask("port");
        Self { process, address: format!("127.0.0.1:{port}") }
    }

    /// The process id.
    pub fn id(&self) -> String {
        self.process.id()
    }
}

#[derive(Default)]
struct Room {
    members: RefCell<Vec<Rc<Member>>>,
    /// Whether a flush is scheduled.
    is_due: Cell<bool>,
}

struct Member {
    socket: TcpStream,
    waiting: RefCell<Vec<u8>>,
}

/// Child process entry point. Runs until the parent exits.
pub fn serve(role: &Value) {
    let seats = role["seats"].as_u64().expect("a number");
    let flush = Duration::from_millis(role["flush_ms"].as_u64().expect("a number"));
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    LocalSet::new().block_on(&runtime, async {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let port = listener.local_addr().expect("bound").port();
        thread::spawn(move || {
            child::serve(|_| port.into());
            process::exit(0);
        });
        let open: Rc<RefCell<Rc<Room>>> = Rc::default();
        loop {
            let (stream, _) = listener.accept().await.expect("a connection");
            stream.set_nodelay(true).expect("an option of TCP");
            spawn_local(play(stream, Rc::clone(&open), seats, flush));
        }
    });
}

async fn play(stream: tokio::net::TcpStream, open: Rc<RefCell<Rc<Room>>>, seats: u64, flush: Duration) {
    let stream = stream.into_std().expect("a socket");
    let own = Rc::new(Member { socket: stream.try_clone().expect("a second handle"), waiting: RefCell::default() });
    let mut stream =
        accept_async(tokio::net::TcpStream::from_std(stream).expect("a socket")).await.expect("a handshake");
    let mut room = Rc::default();
    let mut frame = Vec::new();
    while let Some(Ok(Message::Text(text))) = stream.next().await {
        if text.as_bytes().starts_with(CALL) {
            room = enter(&open, &own, seats);
            let call: Value = serde_json::from_str(&text).expect("JSON");
            let answer = json!([1, call[1], { "playerId": "player" }]).to_string();
            stream.send(Message::text(answer)).await.expect("a connection");
            continue;
        }
        frame.clear();
        let head = FrameHeader { opcode: OpCode::Data(Data::Text), ..FrameHeader::default() };
        head.format(text.len() as u64, &mut frame).expect("memory");
        frame.extend_from_slice(text.as_bytes());
        tell_others(&room, &own, &frame, flush);
    }
}

/// Adds the player to the room that is currently being filled, and returns the room.
fn enter(open: &RefCell<Rc<Room>>, own: &Rc<Member>, seats: u64) -> Rc<Room> {
    let room = Rc::clone(&open.borrow());
    room.members.borrow_mut().push(Rc::clone(own));
    if room.members.borrow().len() as u64 == seats {
        open.take();
    }
    room
}

fn tell_others(room: &Rc<Room>, own: &Rc<Member>, frame: &[u8], flush: Duration) {
    for other in room.members.borrow().iter().filter(|other| !Rc::ptr_eq(other, own)) {
        if flush.is_zero() {
            write(other, frame);
        } else {
            other.waiting.borrow_mut().extend_from_slice(frame);
        }
    }
    if !flush.is_zero() && !room.is_due.replace(true) {
        let room = Rc::clone(room);
        spawn_local(async move {
            tokio::time::sleep(flush).await;
            room.is_due.set(false);
            for member in room.members.borrow().iter() {
                write(member, &member.waiting.take());
            }
        });
    }
}

/// Writes `frames` to a player's socket. Assumes that the send buffer never fills, because players read continuously.
fn write(member: &Member, frames: &[u8]) {
    (&member.socket).write_all(frames).expect("a connection with space");
}
