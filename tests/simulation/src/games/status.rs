//! Polls each server's status, as a monitoring system does.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;

use super::{Shared, socket::Socket};
use crate::{rules::statuses::Status, server::Server, world::Rules};

const PERIOD: Duration = Duration::from_secs(1);

pub(super) fn start(shared: &Arc<Shared>) {
    for node in 0..shared.nodes {
        tokio::spawn(poll(Arc::clone(shared), node));
    }
}

async fn poll(shared: Arc<Shared>, node: usize) {
    let nodes = shared.nodes;
    loop {
        sleep(PERIOD).await;
        let at_ms = shared.world.now_ms();
        let Some(problems) = Socket::connect(&shared, node).call(move |server, _| problems(server, nodes)).await else {
            continue;
        };
        for problem in &problems {
            shared.world.print_once(&format!("the status says: {problem}"));
        }
        shared.world.rules(|rules| rules.games.statuses.seen(node, Status { at_ms, problems }));
    }
}

/// Lists each kind of problem once for each room that it names.
async fn problems(server: Arc<Server>, nodes: usize) -> Vec<String> {
    let mut problems = Vec::new();
    for finding in server.manager.health().await {
        problems.extend(finding.rooms.is_empty().then(|| format!("{:?}", finding.kind)));
        problems.extend(finding.rooms.iter().map(|room| format!("{:?} {room}", finding.kind)));
    }
    // A stop without a majority leaves files, which only an operator removes.
    problems.retain(|problem| problem != "LostRooms");
    if server.world.rules(|rules| lacks_witnesses_for_good(rules, nodes)) {
        problems.retain(|problem| problem != "NoWitnesses");
    }
    problems
}

/// Whether a watched node has no partners, or fewer than two other nodes could watch it.
fn lacks_witnesses_for_good(rules: &Rules, nodes: usize) -> bool {
    let loners = &rules.timelines.loners;
    rules.witnesses.watched.iter().any(|node| loners.contains(node) || nodes - loners.len() < 3)
}
