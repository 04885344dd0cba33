//! Demo launcher: runs three copies of this program as a local cluster, and restarts any that exits.

use std::{
    env, io,
    net::{SocketAddr, UdpSocket},
    path::Path,
    process::Stdio,
    sync::LazyLock,
};

use futures_util::future::try_join_all;
use roomraft::prelude::*;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
};

/// Environment variable that holds the server's name. Setting the variable lets the web page kill the server.
const NODE: &str = "SHOOTER_NODE";
/// The gateway port of the first server. The other two servers use the next two ports.
const PORT: usize = 3000;

pub(super) fn is_wanted() -> bool {
    env::args_os().len() == 1 && !env::vars_os().any(|(name, _)| name.to_string_lossy().starts_with("ROOMRAFT_"))
}

pub(super) fn node_name() -> Option<&'static str> {
    static NAME: LazyLock<Option<String>> = LazyLock::new(|| env::var(NODE).ok());
    NAME.as_deref()
}

/// Exits when stdin closes, which happens even if the parent is killed.
pub(super) fn end_with_parent() {
    if node_name().is_some() {
        std::thread::spawn(|| {
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            std::process::exit(0)
        });
    }
}

#[tokio::main(flavor = "current_thread")]
pub(super) async fn run() -> io::Result<()> {
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("secret"), ClusterSecret::generate())?;
    let sockets = (0..3).map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<io::Result<Vec<_>>>()?;
    let peers = sockets.into_iter().map(|socket| socket.local_addr()).collect::<io::Result<Vec<_>>>()?;
    tokio::select! {
        biased;
        stopped = tokio::signal::ctrl_c() => stopped,
        failed = try_join_all((0..3).map(|index| keep_running(index, &peers, folder.path()))) => failed.map(drop),
    }
}

/// Runs one server process and restarts it whenever it exits. Returns only if the server fails to start.
async fn keep_running(index: usize, peers: &[SocketAddr], folder: &Path) -> io::Result<()> {
    let name = format!("s{}", index + 1);
    let gateway = format!("127.0.0.1:{}", PORT + index);
    let log = folder.join(format!("{name}.log"));
    let all = peers.iter().map(ToString::to_string).collect::<Vec<_>>();
    let mut news = (index == 0).then(|| format!("Play at http://{gateway}/"));
    loop {
        let mut server = Command::new(env::current_exe()?)
            .args(["--server-id", &name, "--listen", &all[index], "--peers", &all.join(",")])
            .args(["--gateway", &gateway, "--ops", "127.0.0.1:0", "--public-address", "127.0.0.1"])
            .args(["--secret-file", "secret", "--data-dir", &name, "--fast-failover", "true"])
            .env(NODE, &name)
            .current_dir(folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(std::fs::File::create(&log)?)
            .kill_on_drop(true)
            .spawn()?;
        // Keep the child's stdin open: `wait` would close it, which makes the server exit.
        let _pipe = server.stdin.take();
        let mut output = BufReader::new(server.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?).lines();
        if output.next_line().await?.is_none() {
            return Err(io::Error::other(format!("{name} did not start:\n{}", std::fs::read_to_string(log)?)));
        }
        if let Some(news) = news {
            println!("{news}");
        }
        server.wait().await?;
        news = Some(format!("{name} has died, and is back"));
    }
}
