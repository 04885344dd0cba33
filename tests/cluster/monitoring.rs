//! Tests the alerts and the Grafana dashboard in `examples/deploy` against a real Prometheus.

use std::{
    collections::BTreeSet,
    fs,
    process::{Child, Command, Stdio},
    time::Duration,
};

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::{player::Player, ports::free_address, process::Cluster, wait::until};

use crate::{
    recovery::{command, done},
    relay::seated,
};

const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/deploy");

/// A Prometheus process that uses the example configuration with test addresses and shorter intervals.
struct Prometheus {
    process: Child,
    address: String,
    _folder: TempDir,
}

impl Prometheus {
    fn watching(cluster: &Cluster) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let example = fs::read_to_string(format!("{FILES}/prometheus.yaml")).expect("the example");
        let nodes: Vec<_> = cluster.nodes.iter().map(|node| format!("{:?}", node.ops)).collect();
        let config = example.replace(r#""s1:9400", "s2:9400", "s3:9400""#, &nodes.join(", ")).replace("5s", "1s");
        assert!(config.contains(&cluster.nodes[0].ops), "{config}");
        fs::write(folder.path().join("prometheus.yaml"), config).expect("written");
        fs::copy(format!("{FILES}/alerts.yaml"), folder.path().join("alerts.yaml")).expect("copied");
        let address = free_address().to_string();
        let process = Command::new("prometheus")
            .current_dir(folder.path())
            .args(["--config.file=prometheus.yaml", "--storage.tsdb.path=data"])
            .arg(format!("--web.listen-address={address}"))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("prometheus is installed");
        Self { process, address, _folder: folder }
    }

    async fn ask(&self, path: &str, query: &str) -> Result<Value, String> {
        let (url, query) = (format!("http://{}/api/v1/{path}", self.address), query.to_owned());
        let asked = tokio::task::spawn_blocking(move || {
            let answer = ureq::get(&url).query("query", &query).call().map_err(|error| format!("{query}: {error}"))?;
            answer.into_body().read_json::<Value>().map_err(|error| error.to_string())
        });
        asked.await.expect("the request does not panic").map(|answer| answer["data"].clone())
    }

    /// Whether `expression` evaluates to at least one number.
    async fn shows(&self, expression: &str) -> Result<bool, String> {
        let found = self.ask("query", expression).await?;
        let series = found["result"].as_array().ok_or_else(|| found.to_string())?;
        Ok(series.iter().any(|series| series["value"][1].as_str().is_some_and(|value| value != "NaN")))
    }

    async fn alerts(&self) -> Result<Vec<Value>, String> {
        let rules = self.ask("rules", "").await?;
        rules["groups"][0]["rules"].as_array().cloned().ok_or_else(|| rules.to_string())
    }

    async fn state_of(&self, alert: &str) -> Result<Value, String> {
        let alerts = self.alerts().await?;
        alerts.iter().find(|found| found["name"] == alert).map(|found| found["state"].clone()).ok_or(alert.to_owned())
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Generates data for every panel: a join, messages, a save, a migration, a refusal and a process pause.
async fn generate_metrics(cluster: &Cluster) {
    let (_player, place) = seated(&cluster.nodes[0], 1).await;
    for node in &cluster.nodes[..2] {
        // At least one of the two players is relayed. The latency metric samples only one message in 64.
        let player = Player::connect(&node.gateway).await.expect("a connection");
        let (mut player, _) = player.join_with(json!({ "roomId": place.room_id })).await.expect("a seat");
        for number in 0..65 {
            player.say("hi", json!(number)).await.expect("its socket is open");
        }
        player.call("LeaveRoom", json!({})).await.expect("it has left");
    }
    let mut lost = Player::connect(&cluster.nodes[0].gateway).await.expect("a connection");
    lost.call("JoinRoom", json!({ "roomId": "nowhere" })).await.expect_err("there is no such room");
    let rooms = cluster.nodes[0].rooms().await.expect("rooms");
    let owner = rooms.iter().find(|room| room["roomId"] == place.room_id.as_str()).expect("its room");
    let to = if owner["serverId"] == "s1" { "s2" } else { "s1" };
    done(command(cluster, &["move", &place.room_id, to, "--ops", &cluster.nodes[0].ops]).await);
    for node in &cluster.nodes {
        node.signal(Signal::SIGSTOP);
        tokio::time::sleep(Duration::from_millis(150)).await;
        node.signal(Signal::SIGCONT);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs prometheus"]
async fn prometheus_evaluates_every_alert_and_panel() {
    let rooms = concat!("arena=relay,max_players=1000;probe=", env!("CARGO_MANIFEST_DIR"), "/tests/scripts/probe.js");
    let arguments = ["--snapshot-interval-ms", "100", "--room", rooms, "--fast-failover"];
    let mut cluster = Cluster::started(3, &arguments).await;
    let prometheus = Prometheus::watching(&cluster);
    let dashboard = fs::read(format!("{FILES}/dashboard.json")).expect("the example");
    let dashboard: Value = serde_json::from_slice(&dashboard).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels").iter();
    let expressions = panels.flat_map(|panel| panel["targets"].as_array().expect("targets"));
    let expressions: Vec<_> = expressions.map(|target| target["expr"].as_str().expect("a text")).collect();
    assert!(expressions.len() > 10);
    until("every panel to show something", || async {
        Box::pin(generate_metrics(&cluster)).await;
        for expression in &expressions {
            if !prometheus.shows(expression).await? {
                return Err((*expression).to_owned());
            }
        }
        Ok(())
    })
    .await;

    let alerts = prometheus.alerts().await.expect("rules");
    let text = |alert: &Value, key: &str| alert[key].as_str().unwrap_or_default().to_owned();
    let word = |letter: char| !letter.is_ascii_alphanumeric() && letter != '_';
    let expressions: Vec<_> = alerts.iter().map(|alert| text(alert, "query")).collect();
    let metrics = expressions.iter().flat_map(|expression| expression.split(word));
    let metrics: BTreeSet<_> = metrics.filter(|name| name.starts_with("roomraft_")).collect();
    assert!(metrics.len() > 5, "{metrics:?}");
    // Skip the certificate metrics: these nodes have no certificate files. `tests/cli/pem_files.rs` covers them.
    for metric in metrics.into_iter().filter(|name| !name.starts_with("roomraft_certificate_")) {
        assert_eq!(prometheus.shows(metric).await, Ok(true), "an alert waits for what does not exist: {metric}");
    }
    assert!(alerts.iter().all(|alert| alert["health"] == "ok"), "{alerts:?}");

    let alerts = ["RoomraftNoSpareNode", "RoomraftNodeDown"];
    let script_alert = ["RoomraftScriptExceptions"];
    let until_active = async |alerts: &[&str], active: bool| {
        for alert in alerts {
            until(&format!("{alert} to say {active}"), || async {
                let state = prometheus.state_of(alert).await?;
                if active == (state != "inactive") { Ok(()) } else { Err(state.to_string()) }
            })
            .await;
        }
    };
    until_active(&script_alert, false).await;
    let player = Player::connect(&cluster.nodes[0].gateway).await.expect("a connection");
    let probe = json!({ "roomType": "probe", "playerData": { "name": "ada" } });
    let (mut player, _) = player.join_with(probe).await.expect("a seat");
    player.say("run", json!("state.on.onTimer = 'missing()'; room.setTimer('soon', 0)")).await.expect("sent");
    until_active(&script_alert, true).await;

    until_active(&alerts, false).await;
    cluster.nodes[2].kill();
    until_active(&alerts, true).await;
    until_active(&["RoomraftAllNodesDown"], false).await;
    cluster.nodes.clear();
    until_active(&["RoomraftAllNodesDown"], true).await;
}

/// The suite `repository` checks that these links resolve.
#[test]
fn every_alert_links_to_the_manual() {
    let text = fs::read_to_string(format!("{FILES}/alerts.yaml")).expect("the example");
    for alert in text.split("- alert: ").skip(1) {
        assert!(alert.contains("runbook: \"src/guide/"), "{alert}");
    }
}

#[test]
fn time_ranges_in_metric_queries_are_at_least_four_minutes() {
    for file in ["alerts.yaml", "dashboard.json"] {
        let text = fs::read_to_string(format!("{FILES}/{file}")).expect("the example");
        let ranges = text.split('[').filter_map(|rest| Some(rest.split_once("])")?.0));
        let minutes = ranges.map(|range| range.strip_suffix('m')?.parse::<u32>().ok());
        assert!(minutes.min().flatten() >= Some(4), "{file}");
    }
}
