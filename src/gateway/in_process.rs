//! A player's connection without a socket, for tests of scripts. It has no limits of bytes or rate.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};

use tokio::sync::{Semaphore, mpsc};

use super::{
    User,
    calls::Caller,
    connection::execute_calls,
    shared::{ConnectionInfo, GatewayState, OpenConnection, Visitor},
    socket::{
        packets::{Action, Sorter},
        state::{ConnectionState, Waiting, send},
    },
};
use crate::{
    model::PlayerId,
    protocol::check_message,
    room::{Connection, DisconnectCause, SendQueue},
    util::task::spawn,
};

/// The player's end of a connection. Dropping `packets` breaks the connection.
pub(crate) struct InProcess {
    pub(crate) packets: mpsc::UnboundedSender<String>,
    pub(crate) received: SendQueue,
}

pub(super) fn connect(shared: &Arc<GatewayState>, player_id: PlayerId, user: Option<User>) -> InProcess {
    let (packets, sent) = mpsc::unbounded_channel();
    let (connection, received) = Connection::with_memory(shared.config.send_queue, shared.config.send_queue_bytes);
    let remote = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let visitor = Visitor { remote, client_hash: 0, address_hash: 0, token_refusal: None };
    spawn(
        shared.tasks.track_future(serve(Caller::new(Arc::clone(shared), connection, visitor, user, player_id), sent)),
    );
    InProcess { packets, received }
}

async fn serve(mut caller: Caller, packets: mpsc::UnboundedReceiver<String>) {
    let connection = caller.connection.clone();
    let state = Arc::clone(&caller.state);
    // It never counts as silent.
    *state.heard.lock() = None;
    let info = ConnectionInfo { id: connection.id(), remote: caller.visitor.remote };
    caller.shared.connected(info, OpenConnection { connection: connection.clone(), state: Arc::clone(&state) });
    let (calls, queued) = mpsc::channel(1);
    tokio::join!(read(packets, &connection, &state, calls), execute_calls(&mut caller, queued));
    caller.report_disconnect();
    caller.shared.disconnected(info);
}

async fn read(
    mut packets: mpsc::UnboundedReceiver<String>,
    connection: &Connection,
    state: &ConnectionState,
    calls: mpsc::Sender<Waiting>,
) {
    let mut sorter = Sorter::new(u32::MAX);
    let memory = Arc::new(Semaphore::new(Semaphore::MAX_PERMITS));
    loop {
        let packet = tokio::select! {
            () = connection.closed() => return,
            _ = state.asked() => {
                state.answered.notify_waiters();
                continue;
            }
            packet = packets.recv() => packet,
        };
        let Some(packet) = packet else { return connection.close_for(DisconnectCause::Broken) };
        let action = match check_message(packet.as_bytes()) {
            Ok(_) => sorter.sort(packet.as_bytes()),
            Err(problem) => sorter.refuse(packet.as_bytes(), &problem),
        };
        match action {
            Action::Call(call) => {
                let Ok(memory) = Arc::clone(&memory).try_acquire_owned() else { return };
                _ = calls.send(Box::new((call, memory))).await;
            }
            Action::Reply(packet) => send(connection, &packet),
            Action::Ignore(_) | Action::GiveUp(_) => {}
        }
    }
}
