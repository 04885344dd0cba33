//! `roomraft backlog`, and the reports of a game's failing calls.

use std::collections::BTreeSet;

use roomraft::prelude::*;
use test_support::{
    command::run_in,
    player::Player,
    process::{ARGUMENTS, Cluster},
    redis::RedisServer,
    wait::until,
    web_backend::{BACKEND_KEY, call},
};

use crate::health::until_check_gives;

const EACH: usize = 150;

#[derive(Default, Serialize, Deserialize)]
struct Match;

impl Room for Match {
    type Input = ();

    async fn admit(_: Applicant) -> Result<Value, AdmissionError> {
        Err(AdmissionError::unavailable("the database is down"))
    }

    fn on_remote_request(&mut self, ctx: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        let service = request.data().as_str().unwrap_or_default();
        (0..EACH).for_each(|_| ctx.send_to_service(service, request.request_type(), &()));
        Ok(Value::Null)
    }
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        let shop = async |request: ServiceRequest| match (request.request_type(), request.attempt()) {
            ("gift", 1) | ("spam", _) => Err(ServiceError::permanent("no table")),
            _ => Ok(()),
        };
        Game::from_env().unwrap().single::<Match>("lobby").service("shop", shop).run().unwrap();
    }
}

async fn start(arguments: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(1, arguments);
    cluster.nodes[0].serve_by("backlog::serve");
    cluster.nodes[0].set_variable("ROOMRAFT_BACKEND_KEY", BACKEND_KEY);
    cluster.nodes[0].set_flags_as_variables();
    cluster.start().await;
    cluster
}

#[tokio::test]
async fn backlog_is_listed_retried_and_discarded_by_type() {
    operate(&start(&["--bootstrap-expect", "1"]).await).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn backlog_is_listed_retried_and_discarded_by_type_on_redis() {
    let redis = RedisServer::start(&[]);
    operate(&start(&["--adapter", "redis", "--redis-url", &redis.url()]).await).await;
}

async fn operate(cluster: &Cluster) {
    let backlog = |line: &str| -> Value {
        let line = format!("backlog {line} --json --secret-file secret --ops {}", cluster.any().ops);
        let told = run_in(cluster.folder.path(), &line.split_whitespace().collect::<Vec<_>>());
        serde_json::from_str(&told.stdout).expect(&told.stderr)
    };
    let until_failed = async |count: usize| {
        let is_settled = |shop: &Value| shop["failed"] == count && shop["waiting"] == 0;
        until("the failures", async || {
            Some(backlog("")).filter(|all| is_settled(&all["services"]["shop"])).ok_or("others")
        })
        .await;
    };
    for kind in ["gift", "spam"] {
        let body = json!({ "roomId": "lobby", "type": kind, "data": "shop" });
        assert_eq!(call(&cluster.any().ops, "request", None, &body).await.0, 200);
    }
    until_failed(2 * EACH).await;
    let (mut ids, mut after, mut pages) = (BTreeSet::new(), Some(String::new()), 0);
    while let Some(position) = after {
        let page = backlog(&format!("shop {position}"));
        ids.extend(page["requests"].as_array().expect("a list").iter().map(|request| request["id"].to_string()));
        (after, pages) = (page["next"].as_str().map(|next| format!("--after {next}")), pages + 1);
    }
    assert!(ids.len() == 2 * EACH && pages > 1, "{} requests on {pages} pages", ids.len());
    for mistake in [["--only", "Failed"], ["--after", "junk"]] {
        let words =
            [&["backlog", "shop", "--secret-file", "secret", "--ops", &cluster.any().ops], &mistake[..]].concat();
        assert_eq!(run_in(cluster.folder.path(), &words).code, Some(1), "{mistake:?}");
    }
    assert_eq!(backlog("shop --type gift --retry")["retried"], EACH);
    until_failed(EACH).await;
    assert_eq!(backlog("shop --type gift --only failed --discard")["discarded"], 0);
    assert_eq!(backlog("shop --type spam --only failed --discard")["discarded"], EACH);
    assert_eq!(backlog("")["services"], json!({}));
}

#[tokio::test]
async fn failing_admit_and_misspelled_service_are_problems() {
    let cluster = start(&["--adapter", "memory"]).await;
    let node = cluster.any();
    for failures in 0..5 {
        if failures == 4 {
            until_check_gives(node, 0, "").await;
        }
        let player = Player::connect(&node.gateway).await.unwrap();
        assert!(player.join_with(json!({ "roomId": "lobby" })).await.is_err());
    }
    until_check_gives(node, 3, "`admit` of type lobby keeps failing").await;
    call(&node.ops, "request", None, &json!({ "roomId": "lobby", "type": "gift", "data": "shpo" })).await;
    assert!(node.log().contains(r#"no such service service="shpo""#), "{}", node.log());
    until_check_gives(node, 3, "writes to service shpo are lost").await;
}
