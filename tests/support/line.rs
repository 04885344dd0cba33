//! A player's line to a gateway, which a test can break or silence.

use serde::{Deserialize, Serialize};
use tokio::{
    io::{copy, copy_bidirectional},
    net::{TcpListener, TcpStream},
    sync::watch,
};
use tokio_util::task::AbortOnDropHandle;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Line {
    Up,
    /// Both ends learn of it, and new connections fail.
    Broken,
    /// Nothing passes. The client learns of it when the line is up again, and the server never does.
    Silent,
    /// Like `Silent`, but what the client sends on an open connection still arrives.
    Deaf,
}

/// A TCP proxy, which stops when this is dropped.
pub struct Wire {
    pub address: String,
    line: watch::Sender<Line>,
    _accepting: AbortOnDropHandle<()>,
}

impl Wire {
    pub async fn to(server: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let (line, watched) = watch::channel(Line::Up);
        let accepting = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                if *watched.borrow() == Line::Up {
                    tokio::spawn(carry(client, server.clone(), watched.clone()));
                }
            }
        });
        Self { address, line, _accepting: AbortOnDropHandle::new(accepting) }
    }

    pub fn line(&self) -> Line {
        *self.line.borrow()
    }

    pub fn set_line(&self, line: Line) {
        self.line.send_replace(line);
    }
}

async fn carry(mut client: TcpStream, server: String, mut line: watch::Receiver<Line>) {
    let Ok(mut server) = TcpStream::connect(server).await else { return };
    tokio::select! {
        biased;
        _ = line.wait_for(|line| *line != Line::Up) => {}
        _ = copy_bidirectional(&mut client, &mut server) => return,
    }
    let outage = *line.borrow();
    if outage == Line::Broken {
        return;
    }
    if outage == Line::Deaf {
        tokio::select! {
            biased;
            _ = line.wait_for(|line| *line != Line::Deaf) => {}
            _ = copy(&mut client, &mut server) => {}
        }
    }
    drop(line.wait_for(|line| matches!(line, Line::Up | Line::Broken)).await);
    drop(client);
    // Only the end of the test closes the server's side.
    drop(line.wait_for(|_| false).await);
}
