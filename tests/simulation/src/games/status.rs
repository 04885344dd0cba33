//! Polls each server's status, as a monitoring system does.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;

use super::{Shared, socket::Socket};
use crate::{rules::statuses::Status, server::Server};

const PERIOD: Duration = Duration::from_secs(1);

pub(super) fn start(shared: &Arc<Shared>) {
    for node in 0..shared.nodes {
        tokio::spawn(poll(Arc::clone(shared), node));
    }
}

async fn poll(shared: Arc<Shared>, node: usize) {
    loop {
        sleep(PERIOD).await;
        let at_ms = shared.world.now_ms();
        let Some(problems) = Socket::connect(&shared, node).call(|server, _| problems(server)).await else { continue };
        for problem in &problems {
            shared.world.print_once(&format!("the status says: {problem}"));
        }
        shared.world.rules(|rules| rules.games.statuses.seen(node, Status { at_ms, problems }));
    }
}

/// Lists each kind of problem once for each room that it names.
async fn problems(server: Arc<Server>) -> Vec<String> {
    let mut problems = Vec::new();
    for finding in server.manager.health().await {
        problems.extend(finding.rooms.is_empty().then(|| format!("{:?}", finding.kind)));
        problems.extend(finding.rooms.iter().map(|room| format!("{:?} {room}", finding.kind)));
    }
    // A stop without a majority leaves files, which only an operator removes.
    problems.retain(|problem| problem != "LostRooms");
    // Beside nodes without partners, too few witnesses may be left for good.
    if server.world.rules(|rules| !rules.timelines.loners.is_empty()) {
        problems.retain(|problem| problem != "NoWitnesses");
    }
    problems
}
