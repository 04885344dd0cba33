//! Waits until a room's snapshot has specific content. Waiting for any snapshot is not enough, because a new room is
//! saved while still empty.

use serde_json::Value;

use super::{command::run, process::Cluster, wait::until};

/// Waits until a room's snapshot has `players` players and a state that matches `is_wanted`.
pub async fn until_saved(cluster: &Cluster, room_id: &str, players: usize, is_wanted: impl Fn(&Value) -> bool) {
    let token = operators_token(cluster);
    until(&format!("the wanted snapshot of {room_id}"), async || {
        let snapshot = read(&cluster.any().ops, &token, room_id).await.map_err(|error| error.to_string())?;
        let has_players = snapshot["players"].as_array().is_some_and(|saved| saved.len() == players);
        if has_players && is_wanted(&snapshot["state"]) { Ok(()) } else { Err(snapshot.to_string()) }
    })
    .await;
}

/// The token that the cluster's `/admin` routes need.
pub fn operators_token(cluster: &Cluster) -> String {
    let derived = || {
        let secret = cluster.folder.path().join("secret").display().to_string();
        run(&["cert", "token", "--secret-file", &secret]).stdout.trim().to_owned()
    };
    cluster.any().variable("ROOMRAFT_OPS_TOKEN").map_or_else(derived, str::to_owned)
}

async fn read(ops: &str, token: &str, room_id: &str) -> Result<Value, ureq::Error> {
    let request = ureq::post(format!("http://{ops}/admin/state/{}", room_id.replace('#', "%23")));
    let request = request.header("authorization", format!("Bearer {token}"));
    let answer = tokio::task::spawn_blocking(move || request.send_empty()?.body_mut().read_json());
    answer.await.expect("the request does not panic")
}
