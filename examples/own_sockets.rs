//! A game with its own sockets: pairs of players add numbers to a sum, over lines of TCP. Stop a server with Ctrl-C,
//! kill it or switch its machine off, and its players go on at another one. On Raft, each server needs the file `secret`
//! of `roomraft cert secret`.
//!
//! ```text
//! $ all=127.0.0.1:3001,127.0.0.1:3002,127.0.0.1:3003
//! $ cargo run --example own_sockets -- serve s1 127.0.0.1:3001 raft $all  # and s2, s3; or `redis URL`, or `memory`
//! $ cargo run --example own_sockets -- play ada $all
//! playing at 127.0.0.1:3001
//! {"sum":0}
//! 5
//! {"sum":5}
//! ```

use std::{error::Error, net::SocketAddr, sync::Arc, time::Duration};

use roomraft::{
    game,
    prelude::*,
    room::{Connection, JoinError, JoinOutcome, Outgoing, SendQueue},
};
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream, tcp::WriteHalf},
    sync::mpsc,
    time::{Instant, interval, sleep, timeout, timeout_at},
};

type Result<T = (), E = Box<dyn Error + Send + Sync>> = std::result::Result<T, E>;

const USAGE: &str = "usage: serve NAME IP:PORT (memory | redis URL | raft ADDRESSES), or play NAME ADDRESSES";
const PATIENCE: Duration = Duration::from_secs(10);
/// A machine that dies closes no socket. So the client sends `ping` this often, and so does an idle server.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// A socket is given up after this long without a line. The room's grace of 60 s must allow for several such waits.
const SILENCE_MAX: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
enum Input {
    Add(i32),
}

#[derive(Default, Serialize, Deserialize)]
struct Table {
    sum: i32,
}

impl Room for Table {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(2);

    fn on_join(&mut self, ctx: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        ctx.save(); // without a standby, only what is saved survives a kill
        Ok(())
    }

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, Input::Add(number): Input) -> Result<(), RoomError> {
        self.sum = self.sum.saturating_add(number);
        ctx.save();
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<(), String> {
    run(&std::env::args().skip(1).collect::<Vec<_>>()).await.map_err(|error| error.to_string())
}

pub(crate) async fn run(arguments: &[String]) -> Result {
    match &arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["serve", name, address, backend @ ..] => serve(name, address.parse()?, backend).await,
        ["play", name, servers] => play(name, servers).await,
        _ => Err(USAGE.into()),
    }
}

async fn serve(name: &str, address: SocketAddr, backend: &[&str]) -> Result {
    let data_dir = format!("data/{name}");
    let adapter: Arc<dyn DistributedAdapter> = match *backend {
        ["memory"] => Arc::new(MemoryAdapter::default()),
        ["redis", url] => {
            let options = RedisOptions { server_ttl: Duration::from_secs(5), ..RedisOptions::new([url]) };
            Arc::new(RedisAdapter::with_data_dir(options, data_dir)?)
        }
        ["raft", peers] => {
            let security = ClusterSecurity::Secret(ClusterSecret::read("secret".as_ref())?);
            let mut config = RaftConfig::new(name.parse()?, data_dir.into(), security);
            config.listen = address; // the same port, for UDP
            config.peers = peers.split(',').map(String::from).collect();
            Arc::new(RaftAdapter::new(RaftOptions::new(config)))
        }
        _ => return Err(USAGE.into()),
    };
    let listener = TcpListener::bind(address).await?;
    let options = ManagerOptions::new(name, &address.ip().to_string(), address.port())?;
    let manager = DistributedRoomManager::new(adapter, options);
    game::define::<Table>(&manager, "table")?;
    manager.start().await?;
    // It goes on during the stop, and redirects the players of the rooms that move.
    tokio::spawn(accept(listener, manager.clone()));
    println!("serving at {address}");
    tokio::signal::ctrl_c().await?;
    let stopped = manager.stop(true).await;
    manager.adapter().disconnect().await?;
    Ok(stopped?)
}

async fn accept(listener: TcpListener, manager: DistributedRoomManager) {
    loop {
        let Ok((socket, _)) = listener.accept().await else {
            sleep(Duration::from_millis(100)).await;
            continue;
        };
        let manager = manager.clone();
        tokio::spawn(async move {
            let (connection, queue) = Connection::new(1024);
            let _ = serve_socket(&manager, socket, &connection, queue).await;
            connection.close(); // the room keeps the seat for its `reconnect_grace`
        });
    }
}

/// The first line is `join NAME`, or `reconnect TOKEN [UNREACHABLE]`. A real game takes the name from a login.
async fn serve_socket(
    manager: &DistributedRoomManager,
    mut socket: TcpStream,
    connection: &Connection,
    queue: SendQueue,
) -> Result {
    socket.set_nodelay(true)?;
    let (reader, mut writer) = socket.split();
    let mut reader = BufReader::new(reader);
    let first = timeout(PATIENCE, read_line(&mut reader)).await??;
    let outcome = match &first.split(' ').collect::<Vec<_>>()[..] {
        ["join", name] if let Ok(name) = name.parse() => {
            if manager.player_room(&name).and_then(|room| room.player(&name)).is_some_and(|seat| !seat.connected()) {
                manager.leave(&name, "it has come back without its token").await;
            }
            manager.join_or_create(&"table".parse()?, name, connection.clone(), Value::Null).await
        }
        ["reconnect", token, unreachable @ ..] => {
            manager
                .reconnect_avoiding(token, unreachable.first().copied(), connection.clone(), Box::new(|_| None))
                .await
        }
        _ => Err(JoinError::Invalid("join with a name of one word".to_owned())),
    };
    let joined = match outcome {
        Ok(JoinOutcome::Joined(joined)) => joined,
        Ok(JoinOutcome::Redirect(to)) => return write_line(&mut writer, &format!("redirect {}", to.address)).await,
        Err(JoinError::NotFound(why)) => return write_line(&mut writer, &format!("gone {why}")).await,
        Err(JoinError::Unavailable(why)) => return write_line(&mut writer, &format!("later {why}")).await,
        Err(why) => return write_line(&mut writer, &format!("refused {why}")).await,
    };
    write_line(&mut writer, &format!("joined {}", joined.session_token)).await?;
    let input = async {
        loop {
            let line = timeout(SILENCE_MAX, read_line(&mut reader)).await??;
            // After a reconnect, the old socket must not act for the player.
            if line != "ping" && !connection.is_closed() {
                manager.handle_message(&joined.player_id, "add", line.parse().unwrap_or_default()).await?;
            }
        }
    };
    tokio::select! { biased; ended = send_output(queue, &mut writer) => ended, ended = input => ended }
}

async fn send_output(mut queue: SendQueue, writer: &mut WriteHalf<'_>) -> Result {
    loop {
        let packet: Value = match timeout(HEARTBEAT, queue.recv()).await {
            Ok(Some(Outgoing::Text(packet))) => serde_json::from_str(&packet)?,
            Ok(None) => return Ok(()),
            _ => {
                write_line(writer, "ping").await?;
                continue;
            }
        };
        let data = &packet[2]["data"];
        match packet[2]["type"].as_str().or(packet[1].as_str()) {
            Some("$left") if data["canReconnect"] == false => {
                return write_line(writer, &format!("refused {}", data["reason"])).await;
            }
            Some("$left" | "$redirect") => return Ok(()), // the client reconnects, as after a drop
            _ => write_line(writer, &format!("show {data}")).await?,
        }
    }
}

async fn read_line(reader: impl AsyncBufRead + Unpin) -> Result<String> {
    let mut line = String::new();
    reader.take(1024).read_line(&mut line).await?;
    Ok(line.strip_suffix('\n').ok_or("the socket has ended, or the line is too long")?.trim().to_owned())
}

async fn write_line(writer: &mut WriteHalf<'_>, line: &str) -> Result {
    Ok(timeout(PATIENCE, writer.write_all(format!("{line}\n").as_bytes())).await??)
}

/// The client. It tries the servers in turn, until its input ends or it is refused.
async fn play(name: &str, servers: &str) -> Result {
    let (keyboard, mut typed) = mpsc::unbounded_channel();
    std::thread::spawn(move || std::io::stdin().lines().map_while(Result::ok).try_for_each(|line| keyboard.send(line)));
    let mut servers = servers.split(',').map(String::from).cycle();
    let mut redirect = None;
    let mut token = None;
    let mut unreachable = String::new();
    while let Some(address) = redirect.take().or_else(|| servers.next()) {
        sleep(Duration::from_millis(100)).await;
        let Ok(Ok(mut socket)) = timeout(SILENCE_MAX, TcpStream::connect(&address)).await else {
            eprintln!("cannot reach {address}");
            unreachable = address;
            continue;
        };
        let (reader, mut writer) = socket.split();
        let mut lines = BufReader::new(reader).lines();
        let first = token.as_ref().map_or(format!("join {name}"), |token| format!("reconnect {token} {unreachable}"));
        let _ = write_line(&mut writer, &first).await;
        unreachable.clear();
        let mut is_playing = false;
        let mut heartbeat = interval(HEARTBEAT);
        let mut deadline = Instant::now() + PATIENCE;
        loop {
            tokio::select! {
                line = typed.recv(), if is_playing => {
                    let Some(line) = line else { return Ok(()) };
                    let _ = write_line(&mut writer, &line).await; // the next read fails too
                }
                _ = heartbeat.tick(), if is_playing => drop(write_line(&mut writer, "ping").await),
                line = timeout_at(deadline, lines.next_line()) => {
                    let Ok(Ok(Some(line))) = line else { break };
                    deadline = Instant::now() + SILENCE_MAX;
                    match line.split_once(' ') {
                        Some(("joined", new)) => {
                            println!("playing at {address}");
                            token = Some(new.to_owned());
                            is_playing = true;
                        }
                        Some(("redirect", to)) => redirect = Some(to.to_owned()),
                        Some(("gone", _)) => token = None,
                        Some(("refused", why)) => return Err(why.into()),
                        Some((_, text)) => println!("{text}"),
                        None => {} // ping
                    }
                }
            }
        }
    }
    Ok(())
}
