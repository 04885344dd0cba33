//! Classes, collections, constants and counters in a state.

mod edits;
mod graphs;
mod new_releases;
mod refused;
mod shown;

use roomraft::client::JoinOptions;
use test_support::process::Cluster;

use crate::fixture::{Guest, game, nodes};

const NAMED: &str = ",named=true";

/// A script with this `module`, and these `parts` in its definition. Its input `run` sees the module and `state`.
fn script(module: &str, parts: &str) -> String {
    format!(
        "{module}\nexport default {{ view: () => ({{}}), inputs: {{ run: ({{ state }}, _, code) => eval(code) }}, {parts} }}"
    )
}

/// Starts a node that keeps its named rooms through restarts.
async fn lasting_node(script: &str) -> Cluster {
    let mut cluster = nodes(1, script, NAMED, &["--bootstrap-expect", "1"]);
    cluster.start().await;
    cluster
}

async fn join(cluster: &Cluster, key: &str) -> Guest {
    Guest::join(cluster, "ada", JoinOptions::named(game(), key)).await
}
