//! Finds the servers that have a lease, and that this one does not reach.
//!
//! A failed dial does not tell a cut link from a dead server. The difference matters: a dead server's rooms are taken
//! over, so its players should wait, while those behind a cut link must try another gateway. A link counts as cut once
//! the other server has sent a heartbeat after a dial failed, and a dial fails again.

use std::{sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep};

use super::{
    link::{Link, Port},
    local_server::LocalServer,
};
use crate::{
    calls::peers::PeerMessage,
    health::{HealthProblem, ProblemKind},
};

/// Time between two reads of the heartbeat of a server that is not reached.
const HEARTBEAT_CHECK: Duration = Duration::from_millis(500);
/// Time between two looks at the dials of the Raft node.
const MEMBER_CHECK: Duration = Duration::from_secs(1);
/// How long dials must have failed before the status names the link.
const REPORT_AFTER: Duration = Duration::from_secs(10);

/// Completes with whether a dial to the other server fails.
pub(super) type DialFails = Box<dyn Fn() -> BoxFuture<'static, bool> + Send + Sync>;

/// Watches a link whose dial has failed, until a dial succeeds or either server has lost its lease. A link that is
/// watched already costs nothing more.
pub(super) fn watch_link(local: &Arc<LocalServer>, link: Link, address: &str, dial_fails: DialFails) {
    let mut is_new = false;
    local.failing_links.send_if_modified(|links| {
        is_new = links.add(&link);
        false
    });
    if is_new {
        let watcher = Watcher { local: Arc::clone(local), link, address: address.to_owned(), dial_fails };
        local.spawn_until_stopped(async move { _ = watcher.run().await });
    }
}

/// Watches the links on which the Raft node's dials fail. Never returns.
pub(super) async fn watch_members(local: Arc<LocalServer>) {
    loop {
        sleep(MEMBER_CHECK).await;
        for (server, address) in local.adapter.unreached_servers().await.unwrap_or_default() {
            let adapter = Arc::clone(&local.adapter);
            let link = Link { server: server.clone(), port: Port::Raft };
            let dial_fails: DialFails = Box::new(move || {
                let adapter = Arc::clone(&adapter);
                let server = server.clone();
                Box::pin(async move {
                    adapter.unreached_servers().await.unwrap_or_default().iter().any(|(other, _)| *other == server)
                })
            });
            watch_link(&local, link, &address, dial_fails);
        }
    }
}

struct Watcher {
    local: Arc<LocalServer>,
    link: Link,
    address: String,
    dial_fails: DialFails,
}

impl Watcher {
    async fn run(&self) -> Option<()> {
        let began = Instant::now();
        let first = self.last_heartbeat().await?;
        // Its next heartbeat may be seconds away, and players wait meanwhile.
        let to = self.link.server.server_id.clone();
        self.local.env.calls.peers.send_soon(Some(to.clone()), PeerMessage::Heartbeat { to });
        let mut listed = None;
        loop {
            sleep(HEARTBEAT_CHECK).await;
            if self.last_heartbeat().await? <= first {
                continue;
            }
            if !(self.dial_fails)().await {
                return None;
            }
            self.local.failing_links.send_if_modified(|links| links.mark_as_cut(&self.link));
            if listed.is_none() && began.elapsed() >= REPORT_AFTER {
                listed = Some(self.local.env.host.health.report(self.problem()));
            }
        }
    }

    /// The time of the other server's last heartbeat; `None` unless both servers are known to have a lease.
    async fn last_heartbeat(&self) -> Option<u64> {
        let server = &self.link.server;
        self.local.env.host.lease.may_act().then_some(())?;
        let record = self.local.adapter.server(&server.server_id).await.ok()??;
        record.is_registered_as(server).then_some(record.last_heartbeat)
    }

    fn problem(&self) -> HealthProblem {
        let own = &self.local.options.server_id;
        let Link { server, port } = &self.link;
        let message = format!("{own} does not reach {} at {} ({port}, UDP)", server.server_id, self.address);
        HealthProblem::of_server(ProblemKind::UnreachableServer, message)
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.local.failing_links.send_modify(|links| links.remove(&self.link));
    }
}
