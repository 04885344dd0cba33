//! A server with a protocol of its own: shared pads, over lines of TCP. A socket's first line names a pad. Each further
//! line is saved, and all who have that pad open get it with its number.
//!
//! A socket stays open while its pad's server is stopped with Ctrl-C or killed, unless it is connected to that server.
//! It may then get the whole pad again. On Raft and Redis, each server needs the file `secret` of
//! `roomraft cert secret`.
//!
//! ```text
//! $ all=127.0.0.1:4001,127.0.0.1:4002,127.0.0.1:4003
//! $ cargo run --example own_protocol -- s1 127.0.0.1:4001 raft $all  # and s2, s3; or `redis URL`, or `memory`
//! $ nc 127.0.0.1 4001
//! shopping
//! opened
//! milk
//! 1 milk
//! ```

use std::{error::Error, net::SocketAddr, sync::Arc, time::Duration};

use roomraft::{
    client::{Client, ClientConfig, Event, Events, JoinOptions},
    gateway::{GatewayConfig, RedirectPolicy},
    prelude::*,
    relay::RelayOptions,
};
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream, tcp::WriteHalf},
    time::{sleep, timeout},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

type Result<T = (), E = Box<dyn Error + Send + Sync>> = std::result::Result<T, E>;

const USAGE: &str = "usage: own_protocol NAME IP:PORT (memory | redis URL | raft ADDRESSES)";
const PATIENCE: Duration = Duration::from_secs(10);
const LINE_BYTES_MAX: usize = 1024;
/// A snapshot may have 1 MiB, and JSON takes up to six bytes for one.
const PAD_BYTES_MAX: usize = 150_000;

#[derive(Deserialize)]
enum Input {
    Add(String),
    /// Does nothing, but is answered only after the room's earlier output.
    Flush,
}

#[derive(Default, Serialize, Deserialize)]
struct Pad {
    text: String,
}

impl Room for Pad {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(100);
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::from_secs(10));

    fn view(&self) -> impl Serialize {}

    fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        ctx.send_binary(player.id(), format!("opened\n{}", self.text).into());
        ctx.save();
        Ok(())
    }

    // A crash can lose the last messages.
    fn on_reconnect(&mut self, ctx: &mut RoomContext, player: &Player) {
        ctx.send_binary(player.id(), self.text.clone().into());
    }

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<(), RoomError> {
        let Input::Add(line) = input else { return Ok(()) };
        let line = format!("{} {line}\n", self.text.lines().count() + 1);
        if self.text.len() + line.len() > PAD_BYTES_MAX {
            return Err("the pad is full".into());
        }
        self.text += &line;
        ctx.broadcast_binary(line.into(), None);
        ctx.save(); // nobody gets the line before it is stored
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<(), String> {
    run(&std::env::args().skip(1).collect::<Vec<_>>()).await.map_err(|error| error.to_string())
}

pub(crate) async fn run(arguments: &[String]) -> Result {
    let words: Vec<_> = arguments.iter().map(String::as_str).collect();
    let [name, address, backend @ ..] = &words[..] else { return Err(USAGE.into()) };
    let address: SocketAddr = address.parse()?;
    let listener = TcpListener::bind(address).await?;
    let server = build(name, address, backend).await?;
    server.named::<Pad>("pad")?;
    server.start().await?;
    println!("serving at {address}");

    let sockets = TaskTracker::new();
    let stopping = CancellationToken::new();
    let ended = tokio::select! {
        () = accept(listener, server.address(), &sockets, &stopping) => Ok(()),
        ended = server.ended() => ended,
        _ = tokio::signal::ctrl_c() => Ok(()),
    };
    // The sockets end first, because a client needs the gateway to give up its seat.
    stopping.cancel();
    sockets.close();
    let _ = timeout(PATIENCE, sockets.wait()).await;
    let stopped = server.stop(true).await;
    server.manager().adapter().disconnect().await?;
    Ok(ended.and(stopped)?)
}

/// Builds a server whose gateway listens only on loopback, and relays to the rooms of other servers.
async fn build(name: &str, address: SocketAddr, backend: &[&str]) -> Result<Server> {
    let builder = Server::builder()
        .gateway(GatewayConfig { redirect: RedirectPolicy::Never, ..GatewayConfig::default() })
        .bind_address([127, 0, 0, 1].into())
        .port(0)
        .distributed(ManagerOptions::new(name, "", 0)?)
        .wait_for_cluster(true);
    let security = || ClusterSecret::read("secret".as_ref()).map(ClusterSecurity::Secret);
    let data_dir = format!("data/{name}");
    let adapter: Arc<dyn DistributedAdapter> = match *backend {
        ["memory"] => return Ok(builder.build().await?),
        ["redis", url] => {
            // Pads sleep, so this Redis needs `appendonly yes`.
            // Shorter than the clients' `call_timeout`, so that their requests outlast a crash.
            let options = RedisOptions { server_ttl: Duration::from_secs(3), ..RedisOptions::new([url]) };
            Arc::new(RedisAdapter::with_data_dir(options, data_dir)?)
        }
        ["raft", peers] => {
            let mut config = RaftConfig::new(name.parse()?, data_dir.into(), security()?);
            config.listen = address; // the same port, for UDP
            config.peers = peers.split(',').map(String::from).collect();
            Arc::new(RaftAdapter::new(RaftOptions::new(config)))
        }
        _ => return Err(USAGE.into()),
    };
    Ok(builder.adapter(adapter).relay(RelayOptions::new((address.ip(), 0).into(), security()?)).build().await?)
}

async fn accept(listener: TcpListener, gateway: SocketAddr, sockets: &TaskTracker, stopping: &CancellationToken) {
    loop {
        let Ok((mut socket, _)) = listener.accept().await else {
            sleep(Duration::from_millis(100)).await;
            continue;
        };
        let ending = stopping.child_token();
        sockets.spawn(async move {
            if let Err(error) = serve_socket(&mut socket, gateway, ending).await {
                let _ = write(&mut socket.split().1, format!("error: {error}\n").as_bytes()).await;
            }
        });
    }
}

async fn serve_socket(socket: &mut TcpStream, gateway: SocketAddr, ending: CancellationToken) -> Result {
    socket.set_nodelay(true)?;
    let (reader, writer) = socket.split();
    let mut reader = BufReader::new(reader);
    let first = ending.run_until_cancelled(read_line(&mut reader)).await;
    let Some(key) = first.transpose()?.flatten() else { return Ok(()) };
    let config = ClientConfig { call_timeout: Duration::from_secs(20), ..ClientConfig::default() };
    let (client, events) = Client::connect([gateway.to_string()], config).await?;
    client.join(JoinOptions::named("pad".parse()?, key)).await?;
    let input = async {
        let ended = ending.run_until_cancelled(send_input(reader, &client)).await;
        let _ = client.leave().await;
        drop(client); // ends the events, after those that are queued
        ended.unwrap_or(Ok(()))
    };
    let output = async {
        let ended = send_output(events, writer).await;
        ending.cancel();
        ended
    };
    let (read, written) = tokio::join!(input, output);
    read.and(written)
}

async fn send_input(mut reader: impl AsyncBufRead + Unpin, client: &Client) -> Result {
    // A client that leaves misses the output that still waits for a save, such as that of `on_join`.
    client.request::<()>("flush", Value::Null).await?;
    while let Some(line) = read_line(&mut reader).await? {
        // Unlike a message, a request is handled exactly once, even across a crash.
        client.request::<()>("add", line.into()).await?;
    }
    Ok(())
}

async fn send_output(mut events: Events, mut writer: WriteHalf<'_>) -> Result {
    while let Some(event) = events.next().await {
        match event {
            Event::Binary(bytes) => write(&mut writer, &bytes).await?,
            Event::Message { message_type, .. } if message_type == "$left" => break,
            _ => {}
        }
    }
    Ok(())
}

/// Returns `None` at the end of the input.
async fn read_line(reader: impl AsyncBufRead + Unpin) -> Result<Option<String>> {
    let mut line = Vec::new();
    if reader.take(LINE_BYTES_MAX as u64 + 1).read_until(b'\n', &mut line).await? > LINE_BYTES_MAX {
        return Err(format!("a line has at most {LINE_BYTES_MAX} bytes").into());
    }
    Ok(str::from_utf8(&line)?.lines().next().map(String::from))
}

async fn write(writer: &mut WriteHalf<'_>, bytes: &[u8]) -> Result {
    Ok(timeout(PATIENCE, writer.write_all(bytes)).await??)
}
